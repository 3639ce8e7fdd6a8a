/**
 * Simulates a cluster that runs from a cluster file: its founding, and then wiped disks, moves, clones, partitions and
 * crashes, while a client writes. Once the faults end, it must recover by itself if a majority has kept its data.
 * Otherwise the operator starts over. At the end, it loses a part of its history.
 */

import { Prng } from '../../../src/base/prng.ts';
import { Violation } from '../violation.ts';
import { type Fault, foundingFaults, Operator, runningFaults } from './faults.ts';
import { losses } from './losses.ts';
import { must } from './must.ts';
import { World } from './world.ts';

const foundWithinMs = 15_000;
const faultsMs = 25_000;
const recoveryMs = 40_000;
const writeIntervalMs = 150;

export interface EnrollmentReport {
  readonly simulatedMs: number;
  readonly counts: Readonly<Record<string, number>>;
}

/** Rejects with a `Violation`. */
export function runEnrollment(seed: bigint, print?: (line: string) => void): Promise<EnrollmentReport> {
  const names = new Prng(seed, 'size').chance(0.8) ? ['a', 'b', 'c'] : ['a', 'b', 'c', 'd', 'e'];
  return runScript(seed, names, print, async (operator, world) => {
    const { prng, driver, timeline } = world;
    world.crashChance = prng.pick([0, 0.05, 0.2]);
    operator.isReckless = prng.chance(0.3);
    startOver(operator);
    if (prng.chance(0.2)) foundingFaults.twin(operator, world);
    await driver.advance(prng.below(3_000));
    await injectFaults(operator, foundingFaults, prng.pick([0, 2_000, 6_000]), 800);
    await driver.advance(Math.max(0, world.checks.deadlineMs + 100 - timeline.nowMs));
    await recover(operator);

    world.crashChance = prng.pick([0, 0.05, 0.2]);
    operator.isReckless = prng.chance(0.25);
    await driver.advance(Math.max(0, world.checks.deadlineMs + 100 - timeline.nowMs));
    await injectFaults(operator, runningFaults, faultsMs, prng.pick([1_500, 4_000, 9_000]));
    await recover(operator);

    const [name, lose] = prng.pick(Object.entries(losses));
    world.count(name);
    world.trace?.(`loss: ${name}; ${describe(operator)}`);
    await lose(operator, world);
    await recover(operator);
  });
}

/** Runs `script` on machines with these names, which are down at first, while a client writes. */
export async function runScript(
  seed: bigint,
  names: readonly string[],
  print: ((line: string) => void) | undefined,
  script: (operator: Operator, world: World) => Promise<void>,
): Promise<EnrollmentReport> {
  const world: World = new World(
    seed,
    print && ((line) => print(`${(world.timeline.nowMs / 1_000).toFixed(3)} ${line}`)),
  );
  keepWriting(world);
  try {
    await script(new Operator(world, names), world);
    return { simulatedMs: world.timeline.nowMs, counts: world.counts };
  } finally {
    for (const machine of world.machines) machine.crash();
    world.timeline.clear();
    world.driver.stop();
  }
}

/** Gives all machines empty disks and a file with the right to found. */
export function startOver(operator: Operator): void {
  const { world } = operator;
  world.trace?.('the operator creates a cluster');
  world.checks.deadlineMs = world.timeline.nowMs + foundWithinMs;
  world.checks.removedNames.clear();
  operator.undecidedNames.clear();
  operator.file = { ...operator.file, foundUntilMs: operator.pick().host.wallMs() + foundWithinMs };
  for (const machine of operator.machines.values()) {
    machine.restart(world.prng.below(1_000));
    machine.wipe();
    machine.file = operator.file;
  }
}

async function injectFaults(
  operator: Operator,
  faults: Record<string, Fault>,
  forMs: number,
  gapMsMax: number,
): Promise<void> {
  const { world } = operator;
  for (const endMs = world.timeline.nowMs + forMs; world.timeline.nowMs < endMs;) {
    const name = world.prng.pick(Object.keys(faults));
    if (!must(faults[name])(operator, world)) continue;
    world.count(name);
    world.trace?.(`fault: ${name}; ${describe(operator)}`);
    await world.driver.advance(world.prng.below(gapMsMax));
  }
}

export async function recover(operator: Operator): Promise<void> {
  const { world } = operator;
  await world.driver.advance(world.prng.below(3_000));
  operator.repairAll();
  world.crashChance = 0;
  for (const machine of operator.machines.values()) {
    // A newcomer needs the address of a member, whereas the members find each other.
    machine.file = { ...operator.file, foundUntilMs: machine.file.foundUntilMs };
    if (machine.phase === 'enrolling') machine.crash();
    machine.start();
  }
  world.trace?.(`faults end; ${describe(operator)}`);
  if (!(await becomesComplete(operator))) {
    world.count('lost majorities');
    startOver(operator);
    if (!(await becomesComplete(operator))) throw new Violation('V15', `no cluster was founded: ${describe(operator)}`);
  }
  const { revision } = world.checks;
  for (let waitedMs = 0; world.checks.revision === revision; waitedMs += 100) {
    if (waitedMs > 10_000) throw new Violation('V15', `no write succeeds: ${describe(operator)}`);
    await world.driver.advance(100);
  }
  // A follower can acknowledge a write before the leader has applied it.
  const { writeCount } = world.checks;
  const leader = must(world.leader);
  const context = { timeoutMs: undefined, signal: new AbortController().signal };
  await world.driver.until(must(leader.data?.local).barrier(context), recoveryMs);
  world.checks.checkWrites(leader, writeCount);
}

/** Returns false if no majority has its data. It waits before that, so that a bug has time to found a cluster. */
export async function becomesComplete(operator: Operator): Promise<boolean> {
  const { world } = operator;
  for (let waitedMs = 0; !isComplete(operator); waitedMs += 100) {
    if (waitedMs >= 6_000 && !world.checks.hasMajority()) return false;
    if (waitedMs >= recoveryMs) throw new Violation('V15', `the cluster does not recover: ${describe(operator)}`);
    await world.driver.advance(100);
  }
  return true;
}

function isComplete({ world, machines, undecidedNames }: Operator): boolean {
  const { leader } = world;
  if (leader === undefined || !must(leader.node).raft.status().canChangeConfiguration) return false;
  const { members, configuration } = leader.membership;
  return [...machines.values()].every(({ name, data, url, serves }) => {
    const listed = members.find((member) => member.name === name);
    if (listed === undefined) return undecidedNames.has(name) || world.checks.removedNames.has(name);
    return (
      serves &&
      listed.id === must(data).id &&
      configuration.voters.includes(must(data).id) &&
      listed.peerUrls.join() === url
    );
  });
}

function keepWriting(world: World): void {
  const { timeline, prng, checks } = world;
  let count = 0;
  const write = (): void => {
    timeline.after(writeIntervalMs, write);
    const serving = world.machines.filter(({ serves, host }) => serves && !host.paused);
    if (serving.length === 0) return;
    const { node, data } = prng.pick(serving);
    const key = Buffer.from(`key${++count}`);
    const before = checks.revision;
    must(node).enqueue({
      type: 'propose',
      command: { type: 'put', key, value: key, lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: false },
      timeoutMs: 2_000,
      reply: (response) => {
        if (response.type !== 'outcome' || !response.outcome.ok) return;
        world.count('writes');
        checks.onWritten(must(data).plan.clusterId, key, response.outcome.revision, before);
      },
    });
  };
  write();
}

function describe({ world }: Operator): string {
  const states = world.machines.map(({ label, phase, data, isUnusable, node }) => {
    const disk = data === undefined ? 'empty' : isUnusable ? 'unusable' : data.id?.toString(16).slice(0, 4);
    return `${label} ${node?.raft.role ?? phase} ${disk}`;
  });
  return states.join(', ');
}
