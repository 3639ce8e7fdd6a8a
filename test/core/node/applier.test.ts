/** Tests how many apply steps a turn takes, and how long commands affect other requests. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { TimingWheel } from '../../../src/base/collections/timing-wheel.ts';
import { applyStepsPerTurnMax, changesPerColdStep, changesPerStep, type Steps } from '../../../src/base/steps.ts';
import { Applier } from '../../../src/core/node/applier.ts';
import { del, makeEntry, put, txn } from '../state/support/commands.ts';
import { NodeHarness } from './harness.ts';

test.each([
  { host: 'has no clock', longFrom: undefined, steps: applyStepsPerTurnMax },
  { host: 'runs out of time after three steps', longFrom: 3, steps: 3 },
  { host: 'is out of time from the start', longFrom: 0, steps: 1 },
])('if the host $host, a turn takes $steps steps', ({ longFrom, steps }) => {
  let stepCount = 0;
  const applier = new Applier(function* (): Steps<void> {
    while (++stepCount < 100) yield;
  });
  applier.add([makeEntry(1, 1, [])]);
  applier.run(longFrom === undefined ? {} : { turnIsLong: () => stepCount >= longFrom });
  expect([stepCount, applier.busy]).toEqual([steps, true]);
});

test('the first steps of a process are small, and later ones have the default size', () => {
  const changes = 4 * changesPerStep * applyStepsPerTurnMax;
  const countTurnsPerTxn = (coldSteps: number): number[] => {
    const harness = new NodeHarness({ coldSteps }).lead().ack();
    return ['a', 'b'].map((name) => {
      const before = harness.turns;
      harness
        .propose(
          txn(
            [],
            Array.from({ length: changes }, (_, n) => put(`${name}${n}`, '')),
          ),
        )
        .ack();
      expect(harness.takeResponses()).toEqual(['outcome']);
      return harness.turns - before;
    });
  };
  const [[first = 0, second], [baseline = 0]] = [countTurnsPerTxn(changes / changesPerColdStep), countTurnsPerTxn(0)];
  expect(first).toBeGreaterThan(3 * baseline);
  expect(second).toBe(baseline);
});

/** Returns a leader that takes one step per turn and has 200 keys. */
function leaderWithKeys(): NodeHarness {
  const harness = new NodeHarness({ steps: { size: 1, perTurn: () => 1 } }).lead().ack();
  for (let n = 0; n < 200; n++) harness.propose(put(`key/${n}`, 'value')).ack();
  harness.takeResponses();
  return harness;
}

/** Runs one turn with a tick, in which member 2 acknowledges `match`. Up to 100 ms do not count as a stall. */
function turnAfter(harness: NodeHarness, ms: number, match: number): void {
  const { node } = harness;
  const reply = { from: 2n, to: 1n, term: node.raft.term, hintIndex: 0, hintTerm: 0, needsSnapshot: false, round: 0 };
  node.enqueue({ type: 'message', message: { type: 'appendReply', ...reply, accepted: true, match } });
  node.enqueue({ type: 'tick' });
  harness.nowMs += ms;
  node.turn(harness.nowMs);
  harness.sync();
}

/**
 * Returns a leader that has been applying a deletion for 8 s. A command, a read and a lease query wait behind it, with
 * timeouts of 5 s.
 */
function behindLongCommand(): NodeHarness {
  const harness = leaderWithKeys().propose(del('key/', 'key0'));
  const { node } = harness;
  const deletion = node.raft.lastIndex;
  harness.propose(put('other', 'value')).barrier().query('timeToLive', 7n);
  for (let ms = 0; ms < 8_000; ms += 100) turnAfter(harness, 100, deletion);
  expect([node.machine.isBetweenEntries, harness.takeResponses()]).toEqual([false, []]);
  return harness;
}

test('V3: neither a long command nor the requests behind it time out while it is applied', () => {
  const harness = behindLongCommand().tick();
  expect(harness.takeResponses()).toEqual(['outcome']);
  // The lease query needs its own round.
  expect(harness.ack().ackRound().tick().ackRound().takeResponses().sort()).toEqual(['gone', 'outcome', 'reached']);
});

test('V3: requests keep their remaining timeout across a long command', () => {
  const harness = behindLongCommand().tick();
  const match = harness.node.machine.appliedIndex;
  const advance = (ms: number): unknown[] => {
    for (const endMs = harness.nowMs + ms; harness.nowMs < endMs;) harness.ack(match).tick();
    return harness.takeResponses();
  };
  expect(advance(4_700)).toEqual(['outcome']);
  expect(advance(300)).toEqual(['timedOut', 'timedOut', 'timedOut']);
});

test('V3: a wait for a compaction does not time out behind a long command either', () => {
  const harness = leaderWithKeys().awaitCompaction(2).propose(del('key/', 'key0'));
  const deletion = harness.node.raft.lastIndex;
  for (let ms = 0; ms < 8_000; ms += 100) turnAfter(harness, 100, deletion);
  expect(harness.tick(2).takeResponses()).toEqual(['outcome']);
});

test('V3: a command that begins to be applied at its deadline gets its outcome', () => {
  const harness = leaderWithKeys().propose(del('key/', 'key0'));
  const deletion = harness.node.raft.lastIndex;
  for (const endMs = harness.nowMs + 4_980; harness.nowMs < endMs;) harness.ack(deletion - 1).tick();
  for (let ticks = 0; ticks < 3; ticks++) turnAfter(harness, ticks === 0 ? 10 : 100, deletion);
  expect([harness.node.machine.isBetweenEntries, harness.takeResponses(), harness.tick().takeResponses()]).toEqual([
    false,
    [],
    ['outcome'],
  ]);
});

test('L4: a lease that falls due during a long command expires before the requests that waited for it', () => {
  const harness = leaderWithKeys().propose({ type: 'grant', id: 7n, ttlMs: 2_000 }).ack();
  const { node } = harness;
  const deletion = harness.propose(del('key/', 'key0')).node.raft.lastIndex;
  for (let ms = 0; ms < 3_000; ms += 100) turnAfter(harness, 100, deletion);
  expect(node.machine.isBetweenEntries).toBe(false);
  harness.propose(put('late', 'value', { lease: 7n })).ack();
  expect([node.machine.lessor.count, node.machine.revision]).toEqual([0, 202]);
});

test('L4: renewed leases do not delay an expiry after a long command, however many they are', () => {
  const harness = leaderWithKeys();
  const { node } = harness;
  // This stands in for more leases than one turn may examine.
  const advanceWheel = TimingWheel.prototype.advance;
  const advance = vi.spyOn(TimingWheel.prototype, 'advance');
  advance.mockImplementation(function (this: TimingWheel, nowMs) {
    return advanceWheel.call(this, nowMs, 5);
  });
  onTestFinished(() => advance.mockRestore());
  for (let id = 1n; id <= 50n; id++) harness.propose({ type: 'grant', id, ttlMs: id < 50n ? 2_000 : 2_500 }).ack();
  const deletion = harness.propose(del('key/', 'key0')).node.raft.lastIndex;
  for (let ms = 0; ms < 6_000; ms += 100) {
    for (let id = 1n; id < 50n && ms % 1_500 === 0; id++) {
      node.enqueue({ type: 'leaseQuery', kind: 'keepAlive', id, timeoutMs: 60_000, reply: () => {} });
    }
    turnAfter(harness, 100, deletion);
  }
  expect(node.machine.isBetweenEntries).toBe(false);
  harness.propose(put('late', 'value', { lease: 50n })).ack();
  expect([node.machine.lessor.count, node.machine.revision]).toEqual([49, 202]);
});

test('L12: renewals and heartbeats overtake the backlog that a long command leaves', () => {
  const harness = leaderWithKeys().propose({ type: 'grant', id: 7n, ttlMs: 2_000 }).ack();
  const { node } = harness;
  for (const endMs = harness.nowMs + 1_400; harness.nowMs < endMs;) harness.ack().tick();
  harness.propose(del('key/', 'key0')).takeResponses();
  const deletion = node.raft.lastIndex;
  turnAfter(harness, 1, deletion);
  for (let n = 0; n < 20_000; n++) node.enqueue({ type: 'barrier', timeoutMs: 5_000, reply: () => {} });
  const renewals: string[] = [];
  node.enqueue({
    type: 'leaseQuery',
    kind: 'keepAlive',
    id: 7n,
    timeoutMs: 5_000,
    reply: ({ type }) => renewals.push(type),
  });
  turnAfter(harness, 1, deletion);
  const { round = 0 } = harness.last('heartbeat') ?? {};
  const reply = { from: 2n, to: 1n, term: node.raft.term, round, needsSnapshot: false };
  node.enqueue({ type: 'message', message: { type: 'heartbeatReply', ...reply } });
  // The renewal waits for longer than the TTL, because the entry that clears its checkpoint is not acknowledged.
  for (let turns = 0; turns < 1_000 && node.machine.appliedIndex < deletion; turns++) turnAfter(harness, 20, deletion);
  let turns = 0;
  for (; turns < 1_000 && node.queue.length > 1_000; turns++) {
    harness.sent.length = 0;
    turnAfter(harness, 5, node.raft.lastIndex);
    expect(harness.last('heartbeat')).toBeDefined();
  }
  expect(turns).toBeGreaterThan(50);
  expect(renewals).toEqual(['alive']);
});
