/** Tests corruption detection and repair on one node with scripted peers. */
import { expect, test } from 'vitest';
import { digestCompareEveryMs } from '../../../../src/base/limits.ts';
import type { PeerMessage } from '../../../../src/core/node/peer-message.ts';
import type { Entry } from '../../../../src/core/raft/entry.ts';
import { StateMachine } from '../../../../src/core/state/state-machine.ts';
import { Watcher } from '../../../../src/core/state/watch/watcher.ts';
import type { BackendBatch } from '../../../../src/core/store/backend.ts';
import type { Command } from '../../../../src/core/store/commands/command.ts';
import { initialState, voters } from '../../raft/support/harness.ts';
import { FakeBackend } from '../../state/support/fake-backend.ts';
import { commandEntry, NodeHarness } from '../harness.ts';

const otherDigest = 'f'.repeat(32);
const grant: Command = { type: 'grant', id: 7n, ttlMs: 60_000 };
const empty = (index: number, term: number): Entry => ({ index, term, kind: 'empty', payload: new Uint8Array(0) });
const digestRequest = (index: number, term = 2): PeerMessage => ({
  type: 'digestRequest',
  from: 2n,
  to: 1n,
  term,
  index,
});
const mismatch = (index: number, digest = otherDigest, term = 2): PeerMessage => ({
  type: 'digestMismatch',
  from: 2n,
  to: 1n,
  term,
  index,
  digest,
  agreed: true,
});

/** Follows member 2 in term 2, with entries 1 to 3 applied. */
const follower = (): NodeHarness => new NodeHarness().follow(2, [empty(2, 2), commandEntry(3, 2, grant, 3n, 1)], 3);

/** Returns the leader of term 2, which has requested digests for its applied entry 2. */
function leader(): { harness: NodeHarness; reportDigest: (from: bigint, digest: string) => void; own: string } {
  const harness = new NodeHarness().lead().ack().tick();
  const request = harness.last('digestRequest');
  if (request === undefined) throw new Error('no digest was requested');
  const { index, term } = request;
  const reportDigest = (from: bigint, digest: string): void => {
    harness.receive({ type: 'digestResponse', from, to: 1n, term, index, entryTerm: 2, digest }).tick();
  };
  return { harness, reportDigest, own: harness.node.machine.digest() };
}

test('D6: a member reports its digest only at exactly the requested index', () => {
  const harness = follower();
  expect(harness.receive(digestRequest(3)).last('digestResponse')).toMatchObject({
    to: 2n,
    term: 2,
    index: 3,
    entryTerm: 2,
    digest: harness.node.machine.digest(),
  });
  harness.sent.length = 0;
  expect(harness.receive(digestRequest(2)).last('digestResponse')).toBeUndefined();
  expect(harness.receive(digestRequest(4, 1)).last('digestResponse')).toBeUndefined();
  harness.receive(digestRequest(4)).follow(2, [empty(4, 2), commandEntry(5, 2, { type: 'revoke', id: 7n }, 3n, 2)], 5);
  const report = harness.last('digestResponse');
  expect(report).toMatchObject({ index: 4 });
  expect(report?.digest).not.toBe(harness.node.machine.digest());
});

test('D6: a mismatch is ignored unless its index, term and sender match a report of this member', () => {
  const harness = follower().receive(digestRequest(3));
  const own = harness.node.machine.digest();
  for (const message of [mismatch(2), mismatch(3, own), mismatch(3, otherDigest, 1), { ...mismatch(3), from: 3n }]) {
    harness.receive(message);
  }
  expect([harness.node.corruptionChecker.suspendReason, harness.diagnostics]).toEqual([undefined, []]);
  const silent = follower().receive(mismatch(3));
  expect(silent.node.corruptionChecker.suspendReason).toBeUndefined();
});

test('D6: a corrupt member rejects clients, stops applying and requests a snapshot', () => {
  const harness = follower().receive(digestRequest(3));
  let suspensions = 0;
  harness.node.corruptionChecker.onSuspended = () => suspensions++;
  harness.barrier().propose(grant).query('keepAlive', 7n).receive(mismatch(3));
  expect([harness.node.corruptionChecker.suspendReason, suspensions]).toEqual(['corrupt', 1]);
  // The forwarded command has an unknown outcome.
  expect(harness.takeResponses().sort()).toEqual(['corrupt', 'corrupt', 'unknown']);
  expect(harness.barrier().propose(grant).query('keepAlive', 7n).takeResponses()).toEqual([
    'corrupt',
    'corrupt',
    'corrupt',
  ]);
  harness.follow(2, [empty(4, 2)], 4);
  expect(harness.node.machine.appliedIndex).toBe(3);
  expect(harness.last('appendReply')).toMatchObject({ accepted: true, match: 4, needsSnapshot: true });
  harness.sent.length = 0;
  expect(harness.receive(digestRequest(3)).last('digestResponse')).toBeUndefined();
  expect(harness.diagnostics).toMatchObject([{ type: 'localMismatch', member: 1n, index: 3, majority: otherDigest }]);
});

test('D6: the leader notifies a member that differs from the majority and raises its alarm', () => {
  const { harness, reportDigest, own } = leader();
  reportDigest(3n, otherDigest);
  expect(harness.diagnostics).toEqual([]);
  reportDigest(2n, own);
  expect(harness.diagnostics).toMatchObject([{ type: 'peerMismatch', member: 3n, digest: otherDigest, majority: own }]);
  expect(harness.last('digestMismatch')).toMatchObject({ to: 3n, digest: own });
  harness.tick().ack();
  expect(harness.node.machine.alarms.list()).toEqual([{ member: 3n, kind: 'corrupt' }]);
});

test('D6: every dispute triggers memory checks, but only one per minute is logged', () => {
  const { harness, reportDigest } = leader();
  const disputes = (): number => harness.sent.filter(({ type }) => type === 'digestMismatch').length;
  for (const round of [1, 2]) {
    reportDigest(2n, otherDigest);
    const untilMs = harness.nowMs + digestCompareEveryMs;
    while (harness.nowMs <= untilMs) harness.ack().tick();
    expect(disputes()).toBe(round);
  }
  expect(harness.diagnostics).toMatchObject([{ type: 'disputed' }]);
});

test('D6: a corrupt leader steps down immediately and raises its alarm through its successor', () => {
  const { harness, reportDigest } = leader();
  reportDigest(3n, otherDigest);
  expect(harness.node.raft.role).toBe('leader');
  reportDigest(2n, otherDigest);
  expect([harness.node.raft.role, harness.node.corruptionChecker.suspendReason]).toEqual(['follower', 'corrupt']);
  expect(harness.last('timeoutNow')).toBeDefined();
  const term = harness.node.raft.term + 1;
  harness.receive({ type: 'heartbeat', from: 2n, to: 1n, term, commit: 2, round: 0 }).tick();
  expect(harness.last('forwardCommands')).toMatchObject({ to: 2n, term });
});

/** Builds the staged snapshot of a member that has applied `commands` from index 3 on. */
function stagedSnapshot(commands: readonly Command[], lacksMemory: boolean) {
  const machine = new StateMachine();
  for (const entry of [...initialState(3).entries, empty(2, 2)]) machine.apply(entry);
  for (const [at, command] of commands.entries()) machine.apply(commandEntry(3 + at, 2, command, 3n, at + 1));
  const backend = new FakeBackend();
  backend.write(machine.takeBackendBatch() as BackendBatch);
  const meta = { index: machine.appliedIndex, term: 2, configuration: voters(3) };
  const header = { from: 2n, to: 1n, term: 2, meta };
  return { machine, input: { type: 'snapshotStaged', header, records: backend.records(), lacksMemory } as const };
}

test('D6: an alarm contained in the snapshot is not raised again after an operator disarms it', () => {
  const { harness, reportDigest } = leader();
  reportDigest(3n, otherDigest);
  reportDigest(2n, otherDigest);
  const term = harness.node.raft.term + 1;
  harness.receive({ type: 'heartbeat', from: 2n, to: 1n, term, commit: 2, round: 0 }).tick();
  expect(harness.last('forwardCommands')).toBeDefined();
  const raised: Command = { type: 'alarm', action: 'activate', member: 1n, kind: 'corrupt' };
  const { input } = stagedSnapshot([raised], false);
  harness.finishBackendWrite();
  harness.node.enqueue({ ...input, header: { ...input.header, term } });
  harness.turn();
  expect(harness.node.machine.alarms.list()).toEqual([{ member: 1n, kind: 'corrupt' }]);
  harness.follow(term, [commandEntry(4, term, { ...raised, action: 'deactivate' }, 3n, 9)], 4);
  expect(harness.node.machine.alarms.list()).toEqual([]);
  harness.sent.length = 0;
  for (let ticks = 0; ticks < 5; ticks++) harness.tick();
  expect(harness.last('forwardCommands')).toBeUndefined();
});

test('D6: a snapshot restores service and wakes watchers, even if the corrupt state had a higher revision', () => {
  const flags = { lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: false };
  const put = { type: 'put', key: Buffer.from('k'), value: Buffer.from('v'), ...flags } as const;
  const harness = new NodeHarness()
    .follow(2, [empty(2, 2), commandEntry(3, 2, put, 3n, 1)], 3)
    .receive(digestRequest(3));
  let wakes = 0;
  const spec = {
    key: Buffer.from('other'),
    rangeEnd: new Uint8Array(0),
    startRevision: 0,
    noPut: false,
    noDelete: false,
  };
  expect(harness.node.watchHub.watch({ ...spec, prevKv: false }, () => wakes++)).toBeInstanceOf(Watcher);
  harness.receive(mismatch(3)).finishBackendWrite();
  const { machine, input } = stagedSnapshot([grant], false);
  harness.node.enqueue(input);
  harness.turn();
  expect(harness.node.machine.digest()).toBe(machine.digest());
  expect([harness.node.machine.revision, wakes, harness.node.corruptionChecker.suspendReason]).toEqual([
    1,
    1,
    undefined,
  ]);
  expect(harness.diagnostics.map(({ type }) => type)).toEqual(['localMismatch', 'repaired']);
  harness.propose(grant).follow(2, [commandEntry(4, 2, grant, 1n, 1)], 4);
  expect(harness.takeResponses()).toEqual(['outcome']);
});

test('when memory is short, the state is dropped before a snapshot is loaded, and clients get noLeader', () => {
  const harness = follower();
  const { machine, input } = stagedSnapshot([grant, { ...grant, id: 8n }], true);
  const reasons: unknown[] = [];
  harness.node.corruptionChecker.onSuspended = () => reasons.push(harness.node.corruptionChecker.suspendReason);
  harness.barrier();
  harness.node.enqueue(input);
  harness.turn();
  expect([reasons, harness.takeResponses()]).toEqual([['noLeader'], ['noLeader']]);
  expect(harness.node.machine.digest()).toBe(machine.digest());
  expect([harness.node.corruptionChecker.suspendReason, harness.diagnostics]).toEqual([undefined, []]);
  // The state is kept if the snapshot would be rejected.
  const late = follower();
  late.node.enqueue(stagedSnapshot([grant], true).input);
  late.turn();
  expect(late.node.machine.lessor.count).toBe(1);
});

test('D6: a repair is reported even if the corrupt state was dropped for lack of memory', () => {
  const harness = follower().receive(digestRequest(3));
  harness.receive(mismatch(3)).finishBackendWrite();
  harness.node.enqueue(stagedSnapshot([grant, { ...grant, id: 8n }], true).input);
  harness.turn();
  expect(harness.diagnostics.map(({ type }) => type)).toEqual(['localMismatch', 'repaired']);
});

test('K5: a member that starts without its backend rejects clients until it installs a snapshot', () => {
  const harness = new NodeHarness({}, true).follow(2, [empty(2, 2), commandEntry(3, 2, grant, 3n, 1)], 3);
  harness.barrier();
  harness.turn();
  expect([harness.node.corruptionChecker.suspendReason, harness.takeResponses()]).toEqual(['noLeader', ['noLeader']]);
  harness.node.enqueue(stagedSnapshot([grant], false).input);
  harness.turn();
  expect([harness.node.corruptionChecker.suspendReason, harness.diagnostics]).toEqual([undefined, []]);
});
