/**
 * Conformance under faults and over time, in the simulator: the real node in virtual time, with every check of `test/sim/checks` on
 * (L1: nothing that was acknowledged ends early). Titles begin with the number of the case.
 * @module-tag slow
 */
import { expect, test } from 'vitest';
import type { Answer } from '../../src/node/answer.ts';
import type { CallRecord } from '../sim/history.ts';
import type { SimMember } from '../sim/member.ts';
import { handedOverAndCut } from '../sim/scripts.ts';
import { isGone, leftOf, putOf, Scene } from './scene.ts';

/** Clocks within 1/500 of each other, the margin of deadlines, a tick, two rounds through the log, the steps of the script. */
const lateMs = (ttlMs: number): number => ttlMs * 1.006 + 150;

test('C12 time to live while the leader changes: an answer within TTL and the election timeout, or none', () => {
  let answered = 0;
  for (let seed = 1; seed <= 9; seed++) {
    const scene = new Scene(seed);
    scene.grant(7n, 10_000);
    const { world, leader } = scene;
    const asked: CallRecord[] = [];
    for (let step = 0; step < 200; step++) {
      if (step === 30 && seed % 3 === 0) leader.crash();
      if (step === 30 && seed % 3 === 1) world.network.isolate(leader.index);
      if (step === 30 && seed % 3 === 2) scene.transfer();
      for (const member of world.members) asked.push(scene.send(member, { type: 'timeToLive', id: 7n }, 3_000));
      world.run(20);
    }
    for (const record of asked) {
      expect(isGone(record)).toBe(false);
      const left = leftOf(record);
      if (left === undefined) continue;
      answered++;
      expect(left).toBeLessThanOrEqual(lateMs(10_000) + scene.electionTimeoutMs);
    }
  }
  expect(answered).toBeGreaterThan(2_000);
});

test('C13 asked every 100 ms, what is left falls and never rises; granted stays as long as it exists', () => {
  const scene = new Scene(13);
  scene.grant(7n, 10_000);
  const seen: number[] = [];
  for (let step = 0; step < 130; step++) {
    const record = scene.timeToLive(scene.world.members[step % 3] as SimMember, 7n);
    if (isGone(record)) break;
    const { result } = record;
    if (result?.type === 'lease' && result.answer.type === 'alive') {
      expect(result.answer.grantedMs).toBe(10_000);
      seen.push(Math.trunc(result.answer.remainingMs / 1_000));
    }
    scene.world.run(95);
  }
  expect(seen.length).toBeGreaterThan(90);
  expect(seen).toEqual([...seen].sort((a, b) => b - a));
  expect(new Set(seen)).toEqual(new Set([10, 9, 8, 7, 6, 5, 4, 3, 2, 1, 0].filter((s) => seen.includes(s))));
  expect(seen.slice(-5)).toEqual([0, 0, 0, 0, 0]);
  expect(isGone(scene.timeToLive(scene.leader, 7n))).toBe(true);
});

test('C14 granted through a follower: at once alive through the others, though one applies half a second later', () => {
  for (let seed = 1; seed <= 10; seed++) {
    const scene = new Scene(seed);
    const [first, second] = scene.followers as [SimMember, SimMember];
    second.diskStalledUntilMs = scene.nowMs + 500;
    scene.grant(7n, 10_000, first);
    for (const member of [second, scene.leader])
      for (const type of ['keepAlive', 'timeToLive'] as const) {
        const left = leftOf(scene.ask(member, { type, id: 7n }));
        expect(left).toBeGreaterThan(9_000);
      }
  }
});

test('C15 the leader’s disk stands still for 3 s: keep-alives of a lease are answered, none fails', () => {
  for (let seed = 1; seed <= 5; seed++) {
    const scene = new Scene(seed);
    scene.grant(7n, 10_000);
    const { leader, world } = scene;
    leader.diskStalledUntilMs = scene.nowMs + 3_000;
    for (const member of world.members) scene.send(member, { type: 'command', command: putOf('k'), serverId: false });
    const asked = world.members.map((member) => scene.send(member, { type: 'keepAlive', id: 7n }, 7_000));
    world.run(7_500);
    for (const record of asked) expect(leftOf(record)).toBe(10_000);
    expect(scene.has(7n)).toBe(true);
  }
});

test('C31 no leader for a minute: nothing expires; then clients have time to come back, and it ends', () => {
  const scene = new Scene(31);
  scene.grant(7n, 2_000);
  scene.put('k', 7n);
  const { leader, followers, world } = scene;
  for (const member of followers) member.crash();
  world.run(60_000);
  expect([scene.has(7n, leader), scene.keyCount(leader)]).toEqual([true, 1]);
  for (const member of followers) member.start();
  const ledMs = scene.untilLed();
  expect(scene.has(7n)).toBe(true);
  const endedMs = scene.until('it ends', () => !scene.has(7n), 10_000);
  expect(endedMs - ledMs).toBeGreaterThanOrEqual(scene.electionTimeoutMs / 2);
  expect(endedMs - ledMs).toBeLessThanOrEqual(lateMs(2_000 + scene.electionTimeoutMs / 2));
  scene.settle();
  expect(world.members.map((member) => scene.keyCount(member))).toEqual([0, 0, 0]);
});

test('C32 twenty changes of leader, one every 3 s: a lease that nobody renews still ends within the stated bound', () => {
  const scene = new Scene(32);
  const ttlMs = 10_000;
  scene.grant(7n, ttlMs);
  const bornMs = scene.nowMs;
  let leaderlessMs = 0;
  let changes = 0;
  while (scene.has(7n) && changes < 20) {
    scene.world.run(3_000);
    const { leader } = scene;
    leader.crash();
    const fromMs = scene.nowMs;
    leaderlessMs += scene.untilLed(leader) - fromMs;
    leader.start();
    changes++;
  }
  const endedMs = scene.until('it ends', () => !scene.has(7n), 30_000);
  // Each change costs at most the time without a leader, the election timeout, and what the last record may be behind.
  const perChangeMs = scene.electionTimeoutMs + Math.min(ttlMs, 5_000);
  expect(endedMs - bornMs).toBeLessThanOrEqual(lateMs(ttlMs) + leaderlessMs + changes * perChangeMs);
  expect(endedMs - bornMs).toBeGreaterThanOrEqual(ttlMs);
});

test('C34 half an hour into a TTL of an hour: over three changes of leader and a restart of all, no fresh life', () => {
  const scene = new Scene(34);
  const ttlMs = 3_600_000;
  scene.grant(7n, ttlMs);
  const bornMs = scene.nowMs;
  scene.world.run(1_800_000 + 185_000);
  const spacingMs = ttlMs / 20;
  const check = (): void => {
    const left = leftOf(scene.timeToLive(scene.leader, 7n));
    const trueLeftMs = bornMs + ttlMs - scene.nowMs;
    expect(left).toBeGreaterThanOrEqual(trueLeftMs - 1);
    expect(left).toBeLessThanOrEqual(trueLeftMs * 1.006 + spacingMs + 5_000);
  };
  for (let changes = 0; changes < 3; changes++) {
    scene.transfer();
    check();
  }
  for (const member of scene.world.members) member.crash();
  for (const member of scene.world.members) member.start();
  scene.untilLed();
  check();
});

test('C35 expiries that do not get through five times: gone soon after they can, once', () => {
  for (let seed = 1; seed <= 5; seed++) {
    const scene = new Scene(seed);
    const { leader, world } = scene;
    scene.grant(7n, 5_000);
    scene.put('k', 7n);
    const before = leader.node?.machine.revision ?? 0;
    world.run(4_900);
    for (let times = 0; times < 5; times++) {
      for (const other of scene.followers) {
        world.network.cut(leader.index, other.index);
        world.network.cut(other.index, leader.index);
      }
      // In all shorter than it takes the others to elect another leader.
      world.run(150);
      expect(scene.has(7n, leader)).toBe(true);
      world.network.heal();
      // Too short for what was proposed to be sent again and answered.
      world.run(0.3);
    }
    scene.until('it ends', () => !scene.has(7n), 2_000 + 5_000 + scene.electionTimeoutMs);
    scene.settle();
    for (const { node } of world.members)
      expect([node?.machine.revision, node?.machine.keyCount]).toEqual([before + 1, 0]);
  }
});

test('C36 wall clocks jump an hour to and fro on all members: the deadline stays', () => {
  for (const byMs of [3_600_000, -3_600_000]) {
    const scene = new Scene(36);
    const fromMs = scene.nowMs;
    scene.grant(7n, 60_000);
    scene.world.run(20_000);
    for (const [i, member] of scene.world.members.entries()) member.clock.jumpWall(i === 1 ? -byMs : byMs);
    const endedMs = scene.until('it ends', () => !scene.has(7n), 60_000);
    expect(endedMs - fromMs).toBeGreaterThanOrEqual(60_000);
    expect(endedMs - fromMs).toBeLessThanOrEqual(lateMs(60_000));
  }
});

test.each([3, 5])(
  'C37 the leader’s disk hangs for 30 s, of %i members: leases kept alive through others are not lost',
  (members) => {
    const scene = new Scene(37, members);
    for (let id = 1n; id <= 10n; id++) scene.grant(id, 20_000);
    const stuck = scene.leader;
    stuck.diskStalledUntilMs = scene.nowMs + 30_000;
    const others = scene.followers;
    for (let step = 0; step < 45; step++) {
      for (let id = 1n; id <= 10n; id++)
        scene.send(others[step % others.length] as SimMember, { type: 'keepAlive', id }, 4_000);
      scene.world.run(1_000);
    }
    expect(scene.leader.node?.machine.lessor.count).toBe(10);
    scene.settle();
  },
);

test('C38 renewed through the stuck leader: whatever it acknowledges is kept; another member renews well within the TTL', () => {
  for (let seed = 1; seed <= 5; seed++) {
    const scene = new Scene(seed);
    scene.grant(7n, 20_000);
    const stuck = scene.leader;
    const stuckMs = scene.nowMs;
    stuck.diskStalledUntilMs = stuckMs + 30_000;
    scene.put('k', 0n, scene.followers[0]);
    let failed: CallRecord | undefined;
    while (failed === undefined && scene.nowMs < stuckMs + 15_000) {
      const record = scene.keepAlive(stuck, 7n, 1_500);
      if (leftOf(record) === undefined) failed = record;
      scene.world.run(300);
    }
    const elsewhere = scene.world.members.find((member) => member !== stuck) as SimMember;
    expect(leftOf(scene.keepAlive(elsewhere, 7n))).toBe(20_000);
    expect(scene.nowMs - stuckMs).toBeLessThan(20_000);
    // To the end, so that the checks see when it ends.
    scene.world.run(45_000);
    expect(scene.has(7n)).toBe(false);
  }
});

test('C39 all members restart: the same ids, TTLs and keys; nothing ends before a leader is on duty', () => {
  const scene = new Scene(39);
  const leases = [
    [1n, 3_000],
    [-1n, 60_000],
    [2n ** 62n, 600_000],
  ] as const;
  for (const [id, ttlMs] of leases) {
    scene.grant(id, ttlMs);
    scene.put(`k${id}`, id);
  }
  scene.world.run(1_000);
  for (const member of scene.world.members) member.crash();
  scene.world.run(20_000);
  for (const member of scene.world.members) member.start();
  scene.untilLed();
  for (const [id, ttlMs] of leases) {
    const { result } = scene.timeToLive(scene.leader, id);
    if (result?.type !== 'lease' || result.answer.type !== 'alive') throw new Error(`${id} is gone`);
    expect(result.answer.grantedMs).toBe(ttlMs);
    expect(result.answer.remainingMs).toBeGreaterThanOrEqual(ttlMs - 500);
    expect(result.answer.remainingMs).toBeLessThanOrEqual(lateMs(ttlMs) + scene.electionTimeoutMs);
    expect(scene.keysOf(id)).toEqual([`k${id}`]);
  }
});

test('C41 a crash at any moment of a grant, a put, a revoke: after the restart it is done or not done, and done if it was said', () => {
  const points = [
    'crashInWrite',
    'crashAfterSync',
    'crashBeforeTurn',
    'crashInTurn',
    'crashAfterTurn',
    'crashInImage',
  ] as const;
  const moments: (readonly [string, (member: SimMember, scene: Scene) => void])[] = [
    ...points.map(
      (point) => [point, (member: SimMember) => member.trap(point, 1, 5_000, () => member.restart(300))] as const,
    ),
    ...Array.from(
      { length: 24 },
      (_, i) =>
        [
          `after ${i / 8} ms`,
          (member: SimMember, { world }: Scene) => world.timeline.after(i / 8, () => member.restart(300)),
        ] as const,
    ),
  ];
  let done = 0;
  let undone = 0;
  for (const [when, strike] of moments) {
    for (const what of ['grant', 'put', 'revoke'] as const) {
      const scene = new Scene(41, 1);
      const member = scene.leader;
      scene.grant(1n, 600_000);
      for (const key of ['a', 'b', 'c']) scene.put(key, 1n);
      const command =
        what === 'grant'
          ? { type: what, id: 2n, ttlMs: 600_000 }
          : what === 'put'
            ? putOf('d', 1n)
            : { type: what, id: 1n };
      strike(member, scene);
      const record = scene.send(member, { type: 'command', command, serverId: false }, 1_500);
      scene.world.run(2_500);
      scene.untilLed();
      const state = [scene.has(1n), scene.has(2n), scene.keyCount()];
      const before = [true, false, 3];
      const after = { grant: [true, true, 3], put: [true, false, 4], revoke: [false, false, 0] }[what];
      const happened = JSON.stringify(state) === JSON.stringify(after);
      expect(happened || JSON.stringify(state) === JSON.stringify(before), `${what}, ${when}: ${state}`).toBe(true);
      if (record.outcome === 'ok') expect(happened, `${what}, ${when}`).toBe(true);
      if (happened) done++;
      else undone++;
    }
  }
  expect(done).toBeGreaterThan(10);
  expect(undone).toBeGreaterThan(10);
});

test('C42 the leader is isolated: renewed on the other side a lease lives; on its own side nothing is answered after 2 election timeouts; unrenewed it dies', () => {
  for (let seed = 1; seed <= 5; seed++) {
    const scene = new Scene(seed);
    const { leader: isolated, followers, world } = scene;
    scene.grant(1n, 5_000);
    scene.grant(2n, 5_000);
    const cutMs = scene.nowMs;
    for (const other of followers) {
      world.network.cut(isolated.index, other.index);
      world.network.cut(other.index, isolated.index);
    }
    const minority: CallRecord[] = [];
    let ledMs = 0;
    while (scene.nowMs < cutMs + 12_000) {
      minority.push(scene.send(isolated, { type: 'keepAlive', id: 1n }, 1_000));
      scene.send(followers[0] as SimMember, { type: 'keepAlive', id: 1n }, 1_000);
      world.run(200);
      const led = followers.find(({ node }) => node?.status().onDuty === true);
      if (led !== undefined && ledMs === 0) ledMs = scene.nowMs;
      if (led !== undefined) expect(scene.has(1n, led)).toBe(true);
      if (led !== undefined && scene.nowMs > ledMs + lateMs(5_000 + scene.electionTimeoutMs) + 200)
        expect(scene.has(2n, led)).toBe(false);
    }
    for (const record of minority.filter((each) => leftOf(each) !== undefined))
      expect((record.endedMs ?? 0) - cutMs).toBeLessThanOrEqual(2 * scene.electionTimeoutMs);
    expect(ledMs).toBeGreaterThan(0);
  }
});

test.each([
  ['its clock goes on', false],
  ['its clock stands too', true],
] as const)(
  'C43 the leader stands still for 10 s, %s: no lease of 5 s is lost whose client keeps sending',
  (_, frozen) => {
    for (let seed = 1; seed <= 3; seed++) {
      const scene = new Scene(seed);
      for (let id = 1n; id <= 20n; id++) scene.grant(id, 5_000);
      const { leader, world } = scene;
      for (let step = 0; step < 40; step++) {
        if (step === 4) leader.pause(10_000, frozen, (seed % 3) as 0 | 1 | 2);
        for (let id = 1n; id <= 20n; id++)
          scene.send(world.members[(step + Number(id)) % 3] as SimMember, { type: 'keepAlive', id }, 2_000);
        world.run(500);
      }
      scene.untilLed();
      expect(scene.leader.node?.machine.lessor.count).toBe(20);
    }
  },
);

test('C43 all followers stand still too, so that nobody else can lead: what waits in the leader’s queue is read before anything ends', () => {
  for (let seed = 1; seed <= 3; seed++) {
    const scene = new Scene(seed);
    for (let id = 1n; id <= 20n; id++) scene.grant(id, 5_000);
    const { world } = scene;
    for (let step = 0; step < 40; step++) {
      if (step === 4) for (const member of world.members) member.pause(10_000, false, (seed % 3) as 0 | 1 | 2);
      for (let id = 1n; id <= 20n; id++)
        scene.send(world.members[(step + Number(id)) % 3] as SimMember, { type: 'keepAlive', id }, 12_000);
      world.run(500);
    }
    scene.untilLed();
    expect(scene.leader.node?.machine.lessor.count).toBe(20);
  }
});

test('C45 more writes than the leader takes: a thousand leases due meanwhile end in time', () => {
  const scene = new Scene(45);
  const { leader, world } = scene;
  const ids = Array.from({ length: 1_000 }, (_, i) => BigInt(i + 1));
  for (const id of ids)
    scene.send(leader, { type: 'command', command: { type: 'grant', id, ttlMs: 5_000 }, serverId: false });
  world.run(200);
  expect(leader.node?.machine.lessor.count).toBe(1_000);
  const bornMs = scene.nowMs;
  const answers: Answer[] = [];
  const large = putOf('large', 0n, 1_000_000);
  for (const member of world.members) member.diskSlowMs = 40;
  world.run(4_950);
  for (let i = 0; i < 90; i++)
    leader.enqueue({ type: 'propose', command: large, timeoutMs: 5_000, reply: (answer) => answers.push(answer) });
  const endedMs = scene.until('all have ended', () => leader.node?.machine.lessor.count === 0, 5_000);
  expect(endedMs - bornMs).toBeLessThan(lateMs(5_000) + 1_000);
  world.run(2_000);
  const refused = answers.filter((answer) => answer.type === 'unavailable' && answer.why === 'overloaded').length;
  expect([refused > 20, answers.length]).toEqual([true, 90]);
});

test('C48 a thousand leases of 2 to 60 s on an idle cluster: none ends early, none more than a tick and a commit late', () => {
  const scene = new Scene(48);
  const { world, leader } = scene;
  const open = new Map<bigint, { readonly sentMs: number; readonly ttlMs: number; record: CallRecord }>();
  for (let i = 0; i < 1_000; i++) {
    const [id, ttlMs] = [BigInt(i + 1), 2_000 + 58 * i];
    const record = scene.send(leader, { type: 'command', command: { type: 'grant', id, ttlMs }, serverId: false });
    open.set(id, { sentMs: scene.nowMs, ttlMs, record });
    if (i % 10 === 0) world.run(20);
  }
  world.run(100);
  const lagsMs: number[] = [];
  while (open.size > 0 && scene.nowMs < 90_000) {
    world.run(10);
    for (const [id, { sentMs, ttlMs, record }] of open) {
      // Ascending TTLs, granted in that order: none behind this one is due yet.
      if (scene.nowMs < sentMs + ttlMs - 1_000) break;
      if (scene.has(id, leader)) continue;
      open.delete(id);
      const livedMs = scene.nowMs - sentMs;
      expect(livedMs).toBeGreaterThanOrEqual(ttlMs);
      lagsMs.push(scene.nowMs - (record.endedMs ?? 0) - ttlMs * 1.006);
    }
  }
  expect(lagsMs).toHaveLength(1_000);
  expect(Math.max(...lagsMs)).toBeLessThan(150);
});

test('C62 leaders come and go by transfer and crash: never is a member on duty that does not lead, or not yet in its own term', () => {
  for (let seed = 1; seed <= 3; seed++) {
    const scene = new Scene(seed);
    const { world } = scene;
    scene.grant(7n, 600_000);
    for (let step = 0; step < 3_000; step++) {
      const { leader } = world;
      if (step % 250 === 0 && leader !== undefined)
        leader.enqueue({ type: 'transfer', target: 0n, reply: () => undefined });
      if (step % 700 === 699 && leader !== undefined) leader.restart(200);
      world.run(10);
      for (const { node } of world.members) {
        if (node?.status().onDuty !== true) continue;
        expect(node.raft.role).toBe('leader');
        expect(node.raft.ownTermCommitted).toBe(true);
      }
    }
  }
});

test('C64 leadership is handed over while the old leader is cut off and goes on serving: nothing acknowledged is cut short', () => {
  for (let seed = 1; seed <= 10; seed++) handedOverAndCut(seed);
});

test('C67 one lease waits for its end to be committed: the others are answered within 100 ms, and its own answers keep their order', () => {
  for (let seed = 1; seed <= 5; seed++) {
    const scene = new Scene(seed);
    const { leader, world } = scene;
    scene.grant(1n, 3_000);
    const bornMs = scene.nowMs;
    for (let id = 2n; id <= 11n; id++) scene.grant(id, 60_000);
    world.run(bornMs + 2_990 - scene.nowMs);
    // Followers hear and answer, and write nothing: rounds go on, and nothing is committed.
    for (const member of scene.followers) member.diskStalledUntilMs = scene.nowMs + 800;
    world.run(200);
    const renew = (id: bigint): CallRecord => scene.send(leader, { type: 'keepAlive', id });
    const late = [renew(1n)];
    const others: CallRecord[] = [];
    for (let id = 2n; id <= 11n; id++) others.push(renew(id));
    late.push(renew(1n));
    world.run(100);
    for (const record of others) expect(leftOf(record)).toBe(60_000);
    expect(late.map(({ outcome }) => outcome)).toEqual(['open', 'open']);
    world.run(2_000);
    expect(late.map(isGone)).toEqual([true, true]);
  }
});

test('C69 a follower gets its state as a snapshot and takes over: its leases are the others’, nothing of its old state is left', () => {
  const scene = new Scene(69, 3, { logTailEntriesMax: 2 });
  const { world } = scene;
  for (const id of [1n, 2n, 3n]) {
    scene.grant(id, 100_000 * Number(id));
    scene.put(`k${id}`, id);
  }
  const late = scene.followers[0] as SimMember;
  const fromMs = scene.nowMs;
  world.run(2_000);
  late.crash();
  scene.do(scene.leader, { type: 'revoke', id: 2n });
  scene.grant(4n, 400_000);
  scene.put('k4', 4n);
  scene.put('k1', 4n);
  for (let i = 0; i < 30; i++) {
    scene.put(`other${i}`);
    world.run(200);
  }
  late.start();
  scene.until('a snapshot is installed', () => late.installs > 0, 20_000);
  scene.settle();
  scene.transfer(late);
  expect(scene.leader).toBe(late);
  expect([1n, 3n, 4n].map((id) => scene.keysOf(id))).toEqual([[], ['k3'], ['k1', 'k4']]);
  expect(isGone(scene.timeToLive(late, 2n))).toBe(true);
  for (const id of [1n, 3n, 4n]) {
    const left = leftOf(scene.timeToLive(late, id)) ?? 0;
    const livedMs = scene.nowMs - fromMs;
    expect(left).toBeGreaterThan(100_000 * Number(id) - livedMs - 500);
    // The last one was granted two seconds later.
    expect(left).toBeLessThanOrEqual(lateMs(100_000 * Number(id)) - livedMs + 3_000);
  }
});

test.each(['its followers', 'all members'] as const)(
  'C79 the quorum is lost for a minute while 500 leases fall due, %s went down: none ends before, all soon after',
  (what) => {
    const scene = new Scene(79);
    const { leader, followers, world } = scene;
    for (let id = 1n; id <= 500n; id++)
      scene.send(leader, { type: 'command', command: { type: 'grant', id, ttlMs: 8_000 }, serverId: false });
    world.run(4_000);
    // It steps down before they are due: what a leader has decided with a quorum behind it may still be committed.
    const down = what === 'all members' ? world.members : followers;
    for (const member of down) member.crash();
    world.run(60_000);
    if (leader.up) expect(leader.node?.machine.lessor.count).toBe(500);
    for (const member of down) member.start();
    const ledMs = scene.untilLed();
    world.run(scene.electionTimeoutMs - 100);
    expect(scene.leader.node?.machine.lessor.count).toBe(500);
    const endedMs = scene.until('all have ended', () => scene.leader.node?.machine.lessor.count === 0, 20_000);
    expect(endedMs - ledMs).toBeGreaterThanOrEqual(scene.electionTimeoutMs);
    expect(endedMs - ledMs).toBeLessThanOrEqual(lateMs(8_000 + scene.electionTimeoutMs) + 500);
  },
);

test('C81 a voter restarts and votes at once for one who was cut off, while the old leader still renews: nothing is cut short', () => {
  let changed = 0;
  for (let seed = 1; seed <= 20; seed++) {
    const scene = new Scene(seed);
    const { leader: a, world } = scene;
    const [b, c] = scene.followers as [SimMember, SimMember];
    scene.grant(7n, 3_000);
    for (const [from, to] of [
      [a, c],
      [c, a],
    ] as const)
      world.network.cut(from.index, to.index);
    world.run(1_500);
    b.restart(50);
    for (let step = 0; step < 80; step++) {
      scene.send(a, { type: 'keepAlive', id: 7n }, 1_000);
      world.run(50);
    }
    if (world.leader === c) changed++;
    world.run(15_000);
    expect(scene.has(7n)).toBe(false);
  }
  expect(changed).toBeGreaterThan(0);
});
