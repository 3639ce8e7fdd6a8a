/** Tests the scheduling of compaction sweeps and the requests that wait for them. */
import { expect, test } from 'vitest';
import { backendFlushMsMax, sweepChangesMax, sweepEveryMs, waitingRequestsMax } from '../../../../src/base/limits.ts';
import { SweepScheduler } from '../../../../src/core/node/leader/sweep-scheduler.ts';
import { CompactionWaits } from '../../../../src/core/node/requests/compaction-waits.ts';
import type { BarrierResponse } from '../../../../src/core/node/requests/response.ts';
import { StateMachine } from '../../../../src/core/state/state-machine.ts';
import { MachineDriver, put, txn } from '../../state/support/commands.ts';
import { commandEntry, NodeHarness } from '../harness.ts';

/** Returns a compacted state that needs `sweeps` sweeps. */
function compactedState(sweeps: number): { machine: StateMachine; driver: MachineDriver; last: number } {
  const machine = new StateMachine();
  const driver = new MachineDriver(machine);
  const puts = Array.from({ length: 100 }, (_, i) => put(`k${i}`, 'v'));
  for (let i = 0; i < (sweeps * sweepChangesMax) / 100; i++) driver.do(txn([], puts));
  const last = machine.revision;
  driver.do({ type: 'compact', revision: last });
  return { machine, driver, last };
}

test('sweeps are proposed one at a time, with pauses', () => {
  const { machine, driver } = compactedState(3);
  const sweeps = new SweepScheduler(machine);
  const first = sweeps.decide(5, 0);
  expect(first?.type).toBe('sweep');
  expect(sweeps.decide(5, 10 * sweepEveryMs)).toBeUndefined();
  if (first !== undefined) driver.do(first);
  const second = sweeps.decide(5, 10 * sweepEveryMs);
  if (second !== undefined) driver.do(second);
  expect(sweeps.decide(5, 11 * sweepEveryMs - 1)).toBeUndefined();
  const third = sweeps.decide(5, 11 * sweepEveryMs);
  if (third !== undefined) driver.do(third);
  expect(machine.compaction.position).toBeUndefined();
  expect(sweeps.decide(5, 99 * sweepEveryMs)).toBeUndefined();
});

test('an idle leader wakes for the next sweep, and does not wait for its tick', () => {
  const harness = new NodeHarness().lead().ack();
  const puts = Array.from({ length: 100 }, (_, i) => put(`k${i}`, 'v'));
  for (let i = 0; i < (2 * sweepChangesMax) / 100; i++) harness.propose(txn([], puts)).ack();
  harness.propose({ type: 'compact', revision: harness.node.machine.revision }).ack();
  harness.nowMs += 3;
  expect(harness.ack().wakeDelays.at(-1)).toBe(sweepEveryMs - 3);
  harness.nowMs += sweepEveryMs - 3;
  expect(harness.turn().ack().node.machine.compaction.position).toBeUndefined();
});

test('a sweep is proposed again after it was dropped or the term changed', () => {
  const { machine } = compactedState(2);
  const sweeps = new SweepScheduler(machine);
  const first = sweeps.decide(5, 0);
  sweeps.reset();
  expect(sweeps.decide(5, sweepEveryMs)).toEqual(first);
  expect(sweeps.decide(5, 2 * sweepEveryMs)).toBeUndefined();
  expect(sweeps.decide(6, 3 * sweepEveryMs)).toEqual(first);
});

test('a physical compaction completes once memory and backend are swept', () => {
  const harness = new NodeHarness().lead().ack();
  for (const value of ['1', '2', '3']) harness.propose(put('k', value)).ack();
  harness.propose({ type: 'compact', revision: 4 }).awaitCompaction(4).ack();
  expect(harness.takeResponses()).toEqual(['outcome', 'outcome', 'outcome', 'outcome']);
  expect(harness.node.machine.compaction.position).toEqual({ revision: 2, sub: 0 });
  const before = harness.node.machine.sizeBytes;
  harness.tick().ack();
  expect(harness.node.machine.compaction.position).toBeUndefined();
  expect(harness.node.machine.sizeBytes).toBe(before / 3);
  expect(harness.takeResponses()).toEqual([]);
  harness
    .finishBackendWrite()
    .tick(backendFlushMsMax / 20)
    .finishBackendWrite();
  expect(harness.takeResponses()).toEqual(['reached']);
});

test('consecutive compactions are all swept, even if one directly follows a sweep', () => {
  const harness = new NodeHarness().lead().ack();
  for (let round = 0; round < 3; round++) {
    harness.propose(put('k', `${round}`)).ack();
    harness.propose({ type: 'compact', revision: harness.node.machine.revision }).ack();
    expect(harness.node.machine.compaction.position).toBeDefined();
    harness.tick();
    // The sweep is in the log, and the next compaction right behind it: both are applied in one turn.
    if (round === 1) {
      harness.propose(put('k', 'next')).propose({ type: 'compact', revision: harness.node.machine.revision + 1 });
    }
    harness.ack();
    for (let turns = 0; turns < 3; turns++) harness.tick().ack();
    expect(harness.node.machine.compaction.position).toBeUndefined();
  }
});

test('a follower sweeps only through the log, and the leader ignores forwarded sweeps', () => {
  const harness = new NodeHarness();
  const commands = [put('k', '1'), put('k', '2'), { type: 'compact', revision: 3 } as const];
  harness.follow(
    2,
    commands.map((command, i) => commandEntry(2 + i, 2, command, 2n, i + 1)),
    4,
  );
  harness.tick(3);
  expect(harness.node.machine.compaction.position).toEqual({ revision: 2, sub: 0 });
  harness.follow(2, [commandEntry(5, 2, { type: 'sweep', revision: 4, sub: 0 }, 2n, 0)], 5);
  expect(harness.node.machine.compaction.position).toBeUndefined();

  const leader = new NodeHarness().lead().ack();
  const { payload } = commandEntry(1, 1, { type: 'sweep', revision: 4, sub: 0 }, 3n, 1);
  const last = leader.node.raft.lastIndex;
  const envelope = { from: 3n, to: 1n, term: leader.node.raft.term, boot: 1, batch: 1 };
  leader.receive({ type: 'forwardCommands', ...envelope, commands: [payload.subarray(5)] });
  expect(leader.node.raft.lastIndex).toBe(last);
});

test('V3: a wait for a compaction fails at its deadline or at shutdown', () => {
  const harness = new NodeHarness().lead().ack();
  harness.propose(put('k', '1')).ack();
  harness.propose({ type: 'compact', revision: 2 }).awaitCompaction(2, 60).ack();
  harness.takeResponses();
  harness.tick(2);
  expect(harness.takeResponses()).toEqual([]);
  harness.tick();
  expect(harness.takeResponses()).toEqual(['timedOut']);
  harness.awaitCompaction(2);
  harness.node.enqueue({ type: 'stop' });
  harness.turn().awaitCompaction(2);
  expect(harness.takeResponses()).toEqual(['stopped', 'stopped']);
});

test('waits beyond the limit are rejected', () => {
  const { machine } = compactedState(1);
  const waits = new CompactionWaits();
  const responses: BarrierResponse[] = [];
  for (let i = 0; i <= waitingRequestsMax; i++) waits.submit(2, 100, (response) => responses.push(response), 0);
  expect(responses).toEqual([{ type: 'unavailable', reason: 'overloaded' }]);
  waits.poll(machine, machine.appliedIndex);
  expect([responses.length, waits.count]).toEqual([1, waitingRequestsMax]);
  waits.failAll('stopped');
  expect([responses.length, waits.count]).toEqual([1 + waitingRequestsMax, 0]);
});
