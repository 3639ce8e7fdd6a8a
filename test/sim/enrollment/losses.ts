/** The ways in which a complete cluster loses acknowledged writes. Revisions must rise after each (S15). */

import { encodeMembership, membershipVersion } from '../../../src/core/raft/confchange/membership.ts';
import type { Entry } from '../../../src/core/raft/entry.ts';
import { recoveryEntry } from '../../../src/core/store/commands/recovery-entry.ts';
import type { TestMember } from '../../../src/testing/member.ts';
import type { Operator } from './faults.ts';
import type { Machine } from './machine.ts';
import { must } from './must.ts';
import type { World } from './world.ts';

/** A lock's default TTL. */
const lockTtlMs = 15_000;
const dayMs = 86_400_000;

/** Reads the directory of a machine that is down. Returns a function that writes it, with more entries, to another. */
function copyDirectory({ data }: Machine) {
  const { disks } = must(data);
  const { hardState, base, entries, configuration } = disks.open().raft;
  const records = disks.backend.scan();
  return (to: TestMember, more = (_index: number, _term: number): readonly Entry[] => []) => {
    to.disks.boot = disks.boot;
    const meta = { ...base, configuration };
    to.disks.stage({ meta, records });
    const added = more(base.index + entries.length + 1, hardState.term);
    to.disks.install(
      { from: to.id, to: to.id, term: hardState.term, meta },
      { hardState, entries: [...entries, ...added] },
    );
  };
}

function voters({ machines }: Operator, world: World): readonly Machine[] {
  const ids = must(world.leader).membership.configuration.voters;
  return [...machines.values()].filter(({ data }) => ids.includes(data?.id ?? 0n));
}

/** One clock is days or years off, in either direction, until the faults end. */
function stepOneClock(operator: Operator, { prng }: World, machines: readonly Machine[]): void {
  if (machines.length < 3) return;
  const { host } = prng.pick(machines);
  const byMs = prng.pick([0, 3, -3, 3_000, -3_000]) * dayMs;
  host.jumpWall(byMs);
  operator.repairAfter(60_000, () => host.jumpWall(-byMs));
}

async function awaitWrites({ checks, driver }: World, count: number): Promise<void> {
  const target = checks.writeCount + count;
  for (let ms = 0; ms < 20_000 && checks.writeCount < target; ms += 100) await driver.advance(100);
}

/** Copies `reverted`, runs without `lagging`, and then puts the copies back. The others stay down. */
async function revert(
  world: World,
  all: readonly Machine[],
  reverted: readonly Machine[],
  lagging: readonly Machine[],
) {
  for (const machine of all) machine.crash();
  const { writeCount } = world.checks;
  const copies = reverted.map((machine) => [machine, copyDirectory(machine)] as const);
  // The lagging ones keep running, so not every leader after the loss has just started.
  const heals = lagging.map((machine) => world.cut(machine, all));
  for (const machine of all) machine.start();
  await awaitWrites(world, 10);
  for (const machine of all) if (!lagging.includes(machine)) machine.crash();
  await world.driver.advance(2_500);
  world.checks.forgetWrites(writeCount);
  for (const [machine, write] of copies) {
    write(must(machine.data));
    machine.start();
  }
  for (const heal of heals) heal();
  await awaitWrites(world, 5);
}

export const losses = {
  'all reverted': async (operator, world) => {
    const all = voters(operator, world);
    stepOneClock(operator, world, all);
    await revert(world, all, all, []);
  },
  /** A reverted member forms a majority with those that lack its writes. The operator empties the others. */
  divergence: async (operator, world) => {
    const all = voters(operator, world);
    if (all.length % 2 === 0) return;
    const half = (all.length - 1) / 2;
    stepOneClock(operator, world, all);
    await revert(world, all, all.slice(half, half + 1), all.slice(0, half));
    for (const machine of all.slice(half + 1)) machine.wipe();
  },
  /** A survivor that lagged is forced, and the others join it. It may crash while it waits. */
  force: async (operator, world) => {
    const { prng, checks, timeline } = world;
    const survivor = prng.pick(voters(operator, world));
    const { membership: former } = must(world.leader);
    survivor.crash();
    await world.driver.advance(prng.below(4_000));
    for (const machine of operator.machines.values()) machine.crash();
    const { id: memberId, plan } = must(survivor.data);
    const change = {
      ...former.change,
      number: membershipVersion(former) + 1,
      autoPromote: [],
      origin: { member: 0n, boot: 0, seq: 0 },
    };
    const members = former.members.filter(({ id }) => id === memberId);
    const membership = { configuration: { voters: [memberId], learners: [] }, members, change };
    const write = copyDirectory(survivor);
    for (const machine of operator.machines.values()) machine.wipe();
    const clusterId = plan.clusterId ^ prng.uint64();
    survivor.data = survivor.createDirectory({ clusterId, memberId, membership });
    write(survivor.data, (index, term) => [
      { index, term, kind: 'configuration', payload: encodeMembership(membership) },
      recoveryEntry(index + 1, term),
    ]);
    checks.onForced(clusterId, membership);
    checks.heldUntilMs = timeline.nowMs + lockTtlMs;
    for (const machine of operator.machines.values()) machine.start();
    await world.driver.advance(prng.below(8_000));
    if (prng.chance(0.5)) survivor.restart(prng.below(2_000));
    await world.driver.advance(lockTtlMs);
  },
} satisfies Record<string, (operator: Operator, world: World) => Promise<void>>;
