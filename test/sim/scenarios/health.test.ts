/** Tests how members detect and handle partial failures (V13). */
import { expect, test } from 'vitest';
import { generateFaultPlan } from '../fault-plan/generate.ts';
import { runFaultPlan } from '../run.ts';
import {
  congest,
  congestedLeaderStepsDown,
  expectElections,
  inject,
  lateRenewalBesideBacklog,
  leaderStaysIfAllAreSlow,
  slowDisk,
  slowLeaderTransfers,
  slownessFollowsTheLeader,
  startWithWriter,
} from './health.ts';
import { callAndWait, keyRange, put, renewal, startWithLeader } from './steps.ts';

const problemsAt = (member) => member.node.health.problems().map(({ member: id, kind }) => `n${id} ${kind}`);

test('a leader with a slow disk transfers leadership once', () => slowLeaderTransfers(1));
test.each([2, 6, 13])('the leader stays if all disks are slow, seed %i', (seed) => leaderStaysIfAllAreSlow(seed));
test('leadership does not flap when the slowness follows it', () => slownessFollowsTheLeader(3));
test.each([1, 2, 3])('a congested leader steps down, and its successor stays (seed %i)', congestedLeaderStepsDown);
test('a late renewal does not wait for a backlog of appends', () => lateRenewalBesideBacklog(1));

test('a few slow writes followed by none cause no election, but rare writes that stay slow do', () => {
  const { sim, leader } = startWithLeader(11);
  slowDisk(sim, leader, 250);
  const write = (count, pauseMs) => {
    for (let i = 0; i < count; i++) {
      callAndWait(sim, leader, put('key'));
      sim.run(pauseMs);
    }
  };
  expectElections(sim, 0, () => {
    write(3, 0);
    sim.run(10_000);
  });
  expectElections(sim, 1, () => write(10, 2_000));
});

test('a leader with slow links transfers leadership', () => {
  const { sim, leader, followers } = startWithWriter(4);
  for (const { index } of followers) inject(sim, 'slowLink', leader, { to: index, delayMs: 450 });
  expectElections(sim, 1, () => sim.run(15_000));
  expect(problemsAt(followers[0])).toEqual([`${leader.name} slow_link`]);
});

test('a leader that runs for 50 ms of every 500 transfers leadership', () => {
  const { sim, leader } = startWithWriter(5);
  expectElections(sim, 1, () => {
    for (let round = 0; round < 30; round++) {
      inject(sim, 'stall', leader, { order: round }, 450);
      sim.run(500);
    }
  });
});

test.each(['stall', 'diskStall'])('a %s of 800 ms every five seconds causes no election', (kind) => {
  const { sim, leader } = startWithWriter(6);
  expectElections(sim, 0, () => {
    for (let round = 0; round < 6; round++) {
      inject(sim, kind, leader, {}, 800);
      sim.run(5_030);
    }
  });
});

test('if all links are slow, the leader stays and every member serves', () => {
  const { sim, leader } = startWithWriter(7);
  inject(sim, 'slow', leader, { delayMs: 600 });
  expectElections(sim, 0, () => sim.run(15_000));
  for (const member of sim.members) expect(callAndWait(sim, member, renewal(1n)).outcome).toBe('ok');
});

test('a distant follower keeps serving', () => {
  const { sim, leader, followers } = startWithWriter(10);
  for (const { index } of [leader, followers[1]]) inject(sim, 'slowLink', followers[0], { to: index, delayMs: 600 });
  expect(sim.runUntil(() => followers[0].node.health.isCutOff, 10_000)).toBe(false);
  expect(callAndWait(sim, followers[0], renewal(1n)).outcome).toBe('ok');
});

test('a follower whose messages are lost reports its links, fails requests early, and serves again after the fault', () => {
  const { sim, leader, followers } = startWithWriter(8);
  const [mute, healthy] = followers;
  const startMs = sim.nowMs;
  inject(sim, 'mute', mute, {}, 3_000);
  expect(callAndWait(sim, mute, renewal(1n)).result).toEqual({ type: 'unavailable', reason: 'timedOut' });
  expect(sim.nowMs - startMs).toBeLessThan(1_400);
  const read = { type: 'range', range: keyRange('key'), serializable: false };
  expect(callAndWait(sim, mute, read).result).toEqual({ type: 'unavailable', reason: 'noLeader' });
  const expected = [`${mute.name} cut_off`, `${leader.name} one_way_link`, `${healthy.name} one_way_link`];
  expect(problemsAt(mute).sort()).toEqual(expected.sort());
  expect(problemsAt(leader)).toEqual([`${mute.name} unreachable`]);
  sim.run(startMs + 3_250 - sim.nowMs);
  expect(sim.members.flatMap(problemsAt)).toEqual([]);
});

/** Returns how long a follower stays cut off after its link from the leader has stalled, as after packet loss. */
function cutOffAfterStallMs(seed, { slowLinks }) {
  const { sim, leader, followers } = startWithWriter(seed);
  const { health } = followers[0].node;
  congest(sim, leader, 200, 200, followers.slice(0, slowLinks));
  inject(sim, 'cutLink', leader, { to: followers[0].index }, 1_200);
  sim.run(1_300);
  expect(health.isCutOff).toBe(true);
  const stallEndMs = sim.nowMs;
  sim.runUntil(() => !health.isCutOff, 10_000);
  return sim.nowMs - stallEndMs;
}

test.each([1, 2, 4])('after a stall, a follower serves again if the leader is slow for all (seed %i)', (seed) => {
  expect(cutOffAfterStallMs(seed, { slowLinks: 2 })).toBeLessThan(700);
});

test.each([1, 2, 4])('after a stall, clients stay away from the only follower with a slow link (seed %i)', (seed) => {
  expect(cutOffAfterStallMs(seed, { slowLinks: 1 })).toBeGreaterThan(2_000);
});

test('every member reports a slow disk and a hung disk', () => {
  const { sim, followers } = startWithWriter(9);
  const [faulty] = followers;
  slowDisk(sim, faulty, 500, 4_000);
  sim.run(4_000);
  for (const member of sim.members) expect(problemsAt(member)).toEqual([`${faulty.name} slow_disk`]);
  inject(sim, 'diskStall', faulty, {}, 5_000);
  sim.run(2_000);
  for (const member of sim.members) expect(problemsAt(member)).toEqual([`${faulty.name} hung_disk`]);
  sim.run(2_000);
  expect(problemsAt(faulty)).toContain(`${faulty.name} cut_off`);
  sim.run(6_000);
  expect(sim.members.flatMap(problemsAt)).toEqual([]);
});

test('stock clients keep their leases beside one faulty member', { tags: ['slow'] }, () => {
  for (let seed = 0n; seed < 12n; seed++) {
    expect(runFaultPlan(generateFaultPlan(seed, 'degraded')).callCount).toBeGreaterThan(300);
  }
});
