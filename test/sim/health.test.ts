/** How members detect and handle partial failures (V13). */
import { expect, test } from 'vitest';
import { drawSchedule } from './draw.ts';
import {
  expectElections,
  inject,
  leaderStaysIfAllAreSlow,
  slowDisk,
  slowLeaderHandsOver,
  slownessFollowsTheLeader,
  writingWorld,
} from './health-scripts.ts';
import { runSchedule } from './run.ts';
import { ask, ledWorld, put, rangeOf, renewal } from './script-steps.ts';

const problemsAt = (member) => member.node.health.problems().map(({ member: id, kind }) => `n${id} ${kind}`);

test('a leader with a slow disk hands over once', () => slowLeaderHandsOver(1));
test('the leader stays if all disks are slow', () => leaderStaysIfAllAreSlow(2));
test('leadership does not flap when the slowness follows it', () => slownessFollowsTheLeader(3));

test('a few slow writes followed by none cause no election, but rare writes that stay slow do', () => {
  const { world, leader } = ledWorld(11);
  slowDisk(world, leader, 250);
  const write = (count, pauseMs) => {
    for (let i = 0; i < count; i++) {
      ask(world, leader, put('key'));
      world.run(pauseMs);
    }
  };
  expectElections(world, 0, () => {
    write(3, 0);
    world.run(10_000);
  });
  expectElections(world, 1, () => write(10, 2_000));
});

test('a leader with slow links hands over', () => {
  const { world, leader, followers } = writingWorld(4);
  for (const { index } of followers) inject(world, 'slowLink', leader, { to: index, delayMs: 450 });
  expectElections(world, 1, () => world.run(15_000));
  expect(problemsAt(followers[0])).toEqual([`${leader.name} slow_link`]);
});

test('a leader that runs for 50 ms of every 500 hands over', () => {
  const { world, leader } = writingWorld(5);
  expectElections(world, 1, () => {
    for (let round = 0; round < 30; round++) {
      inject(world, 'stall', leader, { order: round }, 450);
      world.run(500);
    }
  });
});

test.each(['stall', 'diskStall'])('a %s of 800 ms every five seconds causes no election', (kind) => {
  const { world, leader } = writingWorld(6);
  expectElections(world, 0, () => {
    for (let round = 0; round < 6; round++) {
      inject(world, kind, leader, {}, 800);
      world.run(5_030);
    }
  });
});

test('if all links are slow, the leader stays and every member serves', () => {
  const { world, leader } = writingWorld(7);
  inject(world, 'slow', leader, { delayMs: 600 });
  expectElections(world, 0, () => world.run(15_000));
  for (const member of world.members) expect(ask(world, member, renewal(1n)).outcome).toBe('ok');
});

test('a distant follower keeps serving', () => {
  const { world, leader, followers } = writingWorld(10);
  for (const { index } of [leader, followers[1]]) inject(world, 'slowLink', followers[0], { to: index, delayMs: 600 });
  expect(world.runUntil(() => followers[0].node.health.isCutOff, 10_000)).toBe(false);
  expect(ask(world, followers[0], renewal(1n)).outcome).toBe('ok');
});

test('a follower whose messages are lost names the links, fails requests early, and serves again after the fault', () => {
  const { world, leader, followers } = writingWorld(8);
  const [mute, healthy] = followers;
  const startMs = world.nowMs;
  inject(world, 'mute', mute, {}, 3_000);
  expect(ask(world, mute, renewal(1n)).result).toEqual({ type: 'unavailable', why: 'timedOut' });
  expect(world.nowMs - startMs).toBeLessThan(1_400);
  const read = { type: 'range', range: rangeOf('key'), serializable: false };
  expect(ask(world, mute, read).result).toEqual({ type: 'unavailable', why: 'noLeader' });
  const expected = [`${mute.name} cut_off`, `${leader.name} one_way_link`, `${healthy.name} one_way_link`];
  expect(problemsAt(mute).sort()).toEqual(expected.sort());
  expect(problemsAt(leader)).toEqual([`${mute.name} unreachable`]);
  world.run(startMs + 3_250 - world.nowMs);
  expect(world.members.flatMap(problemsAt)).toEqual([]);
});

test('every member names a slow disk and a hung disk', () => {
  const { world, followers } = writingWorld(9);
  const [faulty] = followers;
  slowDisk(world, faulty, 500, 4_000);
  world.run(4_000);
  for (const member of world.members) expect(problemsAt(member)).toEqual([`${faulty.name} slow_disk`]);
  inject(world, 'diskStall', faulty, {}, 5_000);
  world.run(2_000);
  for (const member of world.members) expect(problemsAt(member)).toEqual([`${faulty.name} hung_disk`]);
  world.run(2_000);
  expect(problemsAt(faulty)).toContain(`${faulty.name} cut_off`);
  world.run(6_000);
  expect(world.members.flatMap(problemsAt)).toEqual([]);
});

test('stock clients keep their leases beside one faulty member', { tags: ['slow'], timeout: 600_000 }, () => {
  // The last four have links with round trips near the thresholds.
  for (const seed of [...Array(12).keys(), 51, 116, 575, 713].map(BigInt))
    expect(runSchedule(drawSchedule(seed, 'degraded')).callCount).toBeGreaterThan(300);
});
