/**
 * The ways in which a complete cluster loses acknowledged writes. Revisions must rise after each (S15). If the loss is
 * known, locks must wait for the old holders (S16), and their tokens must overtake those of the old cluster (S17).
 */

import { encodeMembership, membershipVersion } from '../../../src/core/raft/confchange/membership.ts';
import type { Entry } from '../../../src/core/raft/entry.ts';
import { recoveryEntry } from '../../../src/core/store/commands/recovery-entry.ts';
import type { TestMember } from '../../../src/testing/member.ts';
import { Violation } from '../violation.ts';
import type { Operator } from './faults.ts';
import { LostHolder, takeLock } from './lock-clients.ts';
import type { Machine } from './machine.ts';
import { must } from './must.ts';
import { World } from './world.ts';

const dayMs = 86_400_000;
/** Covers the elections, the restarts and the polling during a wait. */
const waitSlackMs = 14_000;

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

/** Awaits the first lock after a recovery, which must not come later because the leader restarts meanwhile. */
async function awaitRecovery(world: World, holder: LostHolder): Promise<void> {
  const { prng, timeline } = world;
  if (prng.chance(0.5)) timeline.after(holder.ttlMs - 2_000, () => world.leader?.restart(prng.below(2_000)));
  await holder.awaitSuccessor(holder.ttlMs + waitSlackMs);
}

/**
 * Keeps the directories of a cluster that is about to be given up. Returns a function that boots it again, at a site
 * that the recovered cluster cannot reach, and resolves with the token of a lock there.
 */
function keepOldSite(world: World, all: readonly Machine[]) {
  const { membership } = must(
    all.toSorted((a, b) => membershipVersion(b.membership) - membershipVersion(a.membership))[0],
  );
  const kept = all.map((machine) => ({ ...machine, plan: must(machine.data).plan, write: copyDirectory(machine) }));
  return async (): Promise<number> => {
    const site = new World(world.seed + 1n);
    await site.driver.advance(world.timeline.nowMs);
    for (const { name, file, plan, write } of kept) {
      const machine = site.add(name, file);
      site.checks.onForced(plan.clusterId, membership);
      machine.data = machine.createDirectory({ ...plan, membership });
      write(machine.data);
      machine.start();
    }
    const { token } = await takeLock(site, 2_000, 20_000);
    for (const machine of site.machines) machine.crash();
    await world.driver.advance(site.timeline.nowMs - world.timeline.nowMs);
    site.timeline.clear();
    site.driver.stop();
    return token;
  };
}

export const losses = {
  /** All members go back to one backup, or to copies that they recognize. Only a majority starts at first. */
  restore: async (operator, world) => {
    const { prng, checks, driver } = world;
    const all = voters(operator, world);
    const holder = new LostHolder(world);
    await holder.prepare();
    const source = must(world.leader);
    for (const machine of all) machine.crash();
    const [write, { writeCount }] = [copyDirectory(source), checks];
    await driver.advance(30_000);
    for (const machine of all) machine.start();
    await awaitWrites(world, 10);
    for (const machine of all) machine.crash();
    checks.forgetWrites(writeCount);
    holder.onLoss();
    await driver.advance(2_500);
    const isCopy = prng.chance(0.3);
    for (const machine of all) {
      machine.isCopy = isCopy;
      write(must(machine.data), (index, term) => (isCopy ? [] : [recoveryEntry(index, term)]));
    }
    const majority = all.slice(0, Math.floor(all.length / 2) + 1);
    const { host } = prng.pick(majority);
    const byMs = all.length < 3 ? 0 : prng.pick([0, -15_000, -15_000, -600_000, 3 * dayMs]);
    host.jumpWall(byMs);
    for (const machine of majority) machine.start();
    world.timeline.after(prng.pick([0, 9_000]), () => {
      for (const machine of all) machine.start();
    });
    await awaitRecovery(world, holder);
    host.jumpWall(-byMs);
  },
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
  /** A survivor that lagged is forced, and the others join it. It may crash while it waits. The old site returns. */
  force: async (operator, world) => {
    const { prng, checks } = world;
    const holder = new LostHolder(world);
    await holder.prepare();
    const all = voters(operator, world);
    const survivor = prng.pick(all);
    const { membership: former } = must(world.leader);
    survivor.crash();
    await world.driver.advance(prng.below(4_000));
    for (const machine of operator.machines.values()) machine.crash();
    holder.onLoss();
    const bootOldSite = keepOldSite(world, all);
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
    for (const machine of operator.machines.values()) machine.start();
    await awaitRecovery(world, holder);
    await world.driver.advance(prng.below(20_000));
    const stale = await bootOldSite();
    await world.driver.advance(3_500);
    const { token } = await takeLock(world, 2_000, 20_000);
    if (token <= stale) throw new Violation('S17', `the recovered cluster's token ${token} is below the old one's`);
  },
} satisfies Record<string, (operator: Operator, world: World) => Promise<void>>;
