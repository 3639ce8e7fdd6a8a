/** How many steps of an entry a turn applies, and what their callers hear. */
import { expect, test, vi } from 'vitest';
import { applyStepsPerTurnMax, changesPerColdStep, changesPerStep, type Steps } from '../../src/base/steps.ts';
import { Applier } from '../../src/node/applier.ts';
import { Machine } from '../../src/state/machine.ts';
import { del, entryOf, put, txn } from '../state/commands.ts';
import { LoneNode } from './lone-node.ts';

test.each([
  { host: 'has no clock', longFrom: undefined, steps: applyStepsPerTurnMax },
  { host: 'finds the turn long after three steps', longFrom: 3, steps: 3 },
  { host: 'finds it long from the start', longFrom: 0, steps: 1 },
])('where the host $host, a turn makes $steps', ({ longFrom, steps }) => {
  let made = 0;
  const applier = new Applier(function* (): Steps<void> {
    while (++made < 100) yield true;
  });
  applier.add([entryOf(1, 1, [])]);
  applier.run(longFrom === undefined ? {} : { turnIsLong: () => made >= longFrom });
  expect([made, applier.busy]).toEqual([steps, true]);
});

test.each([
  { host: 'has no clock', longFrom: undefined, steps: 1 },
  { host: 'finds the turn long after three steps', longFrom: 3, steps: 3 },
  { host: 'never finds it long', longFrom: 99, steps: 10 },
])('where the host $host, a tick makes $steps of the ten steps that a load has left', ({ longFrom, steps }) => {
  let made = 0;
  const applier = new Applier(() => expect.unreachable());
  applier.fit(Object.assign(new Machine(), { hashMoreKeys: () => ++made < 10 }));
  applier.settle(longFrom === undefined ? {} : { turnIsLong: () => made >= longFrom });
  expect(made).toBe(steps);
});

test("every tick goes on with that work, not only Raft's", () => {
  const lone = new LoneNode({ ticksPerRaftTick: 5 });
  const hashMoreKeys = vi.spyOn(lone.node.machine, 'hashMoreKeys');
  lone.tick(3).turn();
  expect(hashMoreKeys).toHaveBeenCalledTimes(3);
});

test('the first steps of a process are small, and later ones as usual', () => {
  const changes = 4 * changesPerStep * applyStepsPerTurnMax;
  const turnsOfTxns = (coldSteps: number): number[] => {
    const lone = new LoneNode({ coldSteps }).lead().ack();
    return ['a', 'b'].map((name) => {
      const before = lone.turns;
      lone
        .propose(
          txn(
            [],
            Array.from({ length: changes }, (_, n) => put(`${name}${n}`, '')),
          ),
        )
        .ack();
      expect(lone.said()).toEqual(['outcome']);
      return lone.turns - before;
    });
  };
  const [[first = 0, second], [usual = 0]] = [turnsOfTxns(changes / changesPerColdStep), turnsOfTxns(0)];
  expect(first).toBeGreaterThan(3 * usual);
  expect(second).toBe(usual);
});

/** A leader that makes one step a turn, with keys whose deletion takes some hundred. */
function leaderOfKeys(): LoneNode {
  const lone = new LoneNode({ steps: { size: 1, perTurn: () => 1 } }).lead().ack();
  for (let n = 0; n < 200; n++) lone.propose(put(`key/${n}`, 'value')).ack();
  lone.said();
  return lone;
}

/** One turn with a tick, in which member 2 has the log up to `match`. Up to 100 ms are no stall. */
function turnAfter(lone: LoneNode, ms: number, match: number): void {
  const { node } = lone;
  const reply = { from: 2n, to: 1n, term: node.raft.term, hintIndex: 0, hintTerm: 0, needsSnapshot: false, round: 0 };
  node.enqueue({ type: 'message', message: { type: 'appendReply', ...reply, accepted: true, match } });
  node.enqueue({ type: 'tick' });
  lone.nowMs += ms;
  node.turn(lone.nowMs);
  lone.sync();
}

/** A leader whose deletion is committed, and for 8 s applied in part. A command, a read and a question wait behind it, each for 5 s. */
function behindLongCommand(): LoneNode {
  const lone = leaderOfKeys().propose(del('key/', 'key0'));
  const { node } = lone;
  const deletion = node.raft.lastIndex;
  lone.propose(put('other', 'value')).barrier().ask('timeToLive', 7n);
  for (let ms = 0; ms < 8_000; ms += 100) turnAfter(lone, 100, deletion);
  expect([node.machine.isWhole, lone.said()]).toEqual([false, []]);
  return lone;
}

test('V3: neither a long command nor the calls behind it time out while it is applied', () => {
  const lone = behindLongCommand().tick();
  expect(lone.said()).toEqual(['outcome']);
  // The question needs a round of its own.
  expect(lone.ack().echo().tick().echo().said().sort()).toEqual(['gone', 'outcome', 'reached']);
});

test('V3: after a long command those calls have the time that they had before it', () => {
  const lone = behindLongCommand().tick();
  const match = lone.node.machine.appliedIndex;
  const pass = (ms: number): unknown[] => {
    for (const endMs = lone.nowMs + ms; lone.nowMs < endMs; ) lone.ack(match).tick();
    return lone.said();
  };
  expect(pass(4_700)).toEqual(['outcome']);
  expect(pass(300)).toEqual(['timedOut', 'timedOut', 'timedOut']);
});

test('V3: a wait for a compaction does not time out behind a long command either', () => {
  const lone = leaderOfKeys().swept(2).propose(del('key/', 'key0'));
  const deletion = lone.node.raft.lastIndex;
  for (let ms = 0; ms < 8_000; ms += 100) turnAfter(lone, 100, deletion);
  expect(lone.tick(2).said()).toEqual(['outcome']);
});

test('V3: a command that begins to be applied at its deadline gets its outcome', () => {
  const lone = leaderOfKeys().propose(del('key/', 'key0'));
  const deletion = lone.node.raft.lastIndex;
  for (const endMs = lone.nowMs + 4_980; lone.nowMs < endMs; ) lone.ack(deletion - 1).tick();
  for (let ticks = 0; ticks < 3; ticks++) turnAfter(lone, ticks === 0 ? 10 : 100, deletion);
  expect([lone.node.machine.isWhole, lone.said(), lone.tick().said()]).toEqual([false, [], ['outcome']]);
});

test('L12: a renewal behind many calls that waited for a long command keeps its lease, and heartbeats pass them all', () => {
  const lone = leaderOfKeys().propose({ type: 'grant', id: 7n, ttlMs: 2_000 }).ack();
  const { node } = lone;
  for (const endMs = lone.nowMs + 1_400; lone.nowMs < endMs; ) lone.ack().tick();
  lone.propose(del('key/', 'key0')).said();
  const deletion = node.raft.lastIndex;
  turnAfter(lone, 1, deletion);
  for (let n = 0; n < 20_000; n++) node.enqueue({ type: 'barrier', timeoutMs: 5_000, reply: () => {} });
  const renewals: string[] = [];
  node.enqueue({
    type: 'question',
    kind: 'keepAlive',
    id: 7n,
    timeoutMs: 5_000,
    reply: ({ type }) => renewals.push(type),
  });
  for (let turns = 0; turns < 1_000 && node.machine.appliedIndex < deletion; turns++) turnAfter(lone, 20, deletion);
  let turns = 0;
  for (; turns < 1_000 && node.queued > 1_000; turns++) {
    lone.sent.length = 0;
    turnAfter(lone, 5, node.raft.lastIndex);
    expect(lone.last('heartbeat')).toBeDefined();
  }
  // In lots of the usual size there would be 60.
  expect(turns).toBeGreaterThan(200);
  // It waits for a round, and for the entry that takes a checkpoint back.
  for (let rounds = 0; rounds < 3; rounds++) lone.tick().ack().echo();
  expect(renewals).toEqual(['alive']);
});
