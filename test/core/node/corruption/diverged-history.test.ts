/**
 * R17 on one node with scripted peers: what it does with evidence of a diverged history, and with other invalid
 * messages.
 */
import { expect, test } from 'vitest';
import { mismatchLogEveryMs } from '../../../../src/base/limits.ts';
import type { Input } from '../../../../src/core/node/input.ts';
import type { PeerMessage } from '../../../../src/core/node/peer-message.ts';
import type { Entry } from '../../../../src/core/raft/entry.ts';
import { StateMachine } from '../../../../src/core/state/state-machine.ts';
import type { BackendBatch } from '../../../../src/core/store/backend.ts';
import { initialState, voters } from '../../raft/support/harness.ts';
import { FakeBackend } from '../../state/support/fake-backend.ts';
import { commandEntry, NodeHarness } from '../harness.ts';

function put(index: number, term: number, value: string): Entry {
  const flags = { lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: false };
  const command = { type: 'put', key: Buffer.from('owner'), value: Buffer.from(value), ...flags } as const;
  return commandEntry(index, term, command, 3n, index);
}
const empty = (index: number, term: number): Entry => ({ index, term, kind: 'empty', payload: new Uint8Array(0) });

const shared = put(2, 2, 'none');
/** Has applied a write at index 3, which the leader of term 3 lacks. */
const survivor = (): NodeHarness => new NodeHarness().follow(2, [shared, put(3, 2, 'A')], 3).finishBackendWrite();
const fork = [put(3, 3, 'B')];

function stage(harness: NodeHarness, entries: readonly Entry[], lacksMemory = false): void {
  const machine = new StateMachine();
  for (const entry of [...initialState(3).entries, shared, ...entries]) machine.apply(entry);
  const backend = new FakeBackend();
  backend.write(machine.takeBackendBatch() as BackendBatch);
  const meta = { index: machine.appliedIndex, term: machine.appliedTerm, configuration: voters(3) };
  const header = { from: 2n, to: 1n, term: 3, meta };
  const input: Input = { type: 'snapshotStaged', header, records: backend.records(), lacksMemory };
  harness.node.enqueue(input);
  harness.turn().tick().finishBackendWrite();
}

test('a conflict suspends the member once, and no snapshot replaces its state', () => {
  const harness = survivor().barrier();
  const digest = harness.node.machine.digest();
  harness.follow(3, fork, 3).follow(3, fork, 3);
  expect(harness.diagnostics).toMatchObject([{ type: 'historyDiverged', leader: 2n }]);
  expect(harness.barrier().query('keepAlive', 7n).takeResponses()).toEqual(['corrupt', 'corrupt', 'corrupt']);
  harness.sent.length = 0;
  for (const lacksMemory of [false, true]) stage(harness, [put(3, 2, 'A'), put(4, 3, 'C')], lacksMemory);
  harness.tick(100);
  expect([harness.node.machine.digest(), harness.node.corruptionChecker.suspendReason]).toEqual([digest, 'corrupt']);
  expect(harness.sent).toEqual([]);
});

test.each([
  ['another write at our revision', [put(3, 3, 'B'), put(4, 3, 'C')]],
  ['a lower revision', [empty(3, 3), empty(4, 3)]],
])('a snapshot beyond our log with %s is a conflict', (_, entries) => {
  const harness = survivor();
  stage(harness, entries);
  expect(harness.diagnostics).toMatchObject([{ type: 'historyDiverged' }]);
  expect(harness.node.machine.appliedIndex).toBe(3);
});

test.each([
  ['an earlier term', 4],
  ['a second leader of our term', 3],
])('a conflicting snapshot of %s is reported, but suspends nothing', (_, term) => {
  const harness = survivor()
    .follow(term, [put(4, term, 'D')], 4, 3n)
    .finishBackendWrite();
  stage(harness, [...fork, put(4, 3, 'C'), put(5, 3, 'C')]);
  expect(harness.diagnostics).toMatchObject([{ type: 'invalidMessage', kind: 'contradiction', from: 2n }]);
  expect([harness.node.machine.appliedIndex, harness.node.corruptionChecker.suspendReason]).toEqual([4, undefined]);
});

test('a snapshot that continues our state is installed', () => {
  const harness = survivor();
  stage(harness, [put(3, 2, 'A'), put(4, 3, 'C')]);
  expect([harness.diagnostics, harness.node.machine.appliedIndex]).toEqual([[], 4]);
});

test('a member that lacks its state keeps responding with noLeader after a conflict', () => {
  const harness = new NodeHarness({}, true).follow(2, [shared, put(3, 2, 'A')], 3).follow(3, fork, 3);
  expect([harness.node.raft.isHalted, harness.node.corruptionChecker.suspendReason]).toEqual([true, 'noLeader']);
});

const envelope = { from: 2n, to: 1n, term: 2 };
const garbage = Uint8Array.of(0xc1);
const garbageEntry: Entry = { index: 4, term: 2, kind: 'commands', payload: garbage };
test.each<[string, string, PeerMessage]>([
  ['a negative commit index', 'malformed', { type: 'heartbeat', ...envelope, commit: -1, round: 0 }],
  [
    'an invalid command in an append',
    'malformed',
    { type: 'append', ...envelope, prevIndex: 3, prevTerm: 2, entries: [garbageEntry], commit: 3, round: 0 },
  ],
  [
    'an invalid forwarded command',
    'malformed',
    { type: 'forwardCommands', ...envelope, boot: 1, batch: 1, commands: [garbage] },
  ],
  ['a second leader', 'contradiction', { type: 'heartbeat', ...envelope, from: 3n, commit: 0, round: 0 }],
  ['a commit index beyond the log', 'lostEntries', { type: 'heartbeat', ...envelope, commit: 9, round: 0 }],
])('%s is counted each time, and reported as %s once a minute', (_, kind, message) => {
  const harness = survivor().receive(message).receive(message);
  expect(harness.diagnostics).toMatchObject([{ type: 'invalidMessage', kind, from: message.from }]);
  for (const endMs = harness.nowMs + mismatchLogEveryMs; harness.nowMs <= endMs;) harness.tick().follow(2, [], 3);
  harness.receive(message);
  expect([harness.diagnostics.length, harness.node.raft.status().invalidMessages]).toEqual([2, 3]);
  expect(harness.node.corruptionChecker.suspendReason).toBeUndefined();
});
