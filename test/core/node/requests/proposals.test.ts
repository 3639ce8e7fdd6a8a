import { expect, test } from 'vitest';
import { AssertionFailure } from '../../../../src/base/assert.ts';
import { waitingBytesMax, waitingRequestsMax } from '../../../../src/base/limits.ts';
import { Proposals } from '../../../../src/core/node/requests/proposals.ts';
import type { ProposalResponse } from '../../../../src/core/node/requests/response.ts';
import type { Command } from '../../../../src/core/store/commands/command.ts';
import type { Outcome } from '../../../../src/core/store/commands/outcome.ts';

const member = 7n;
const boot = 3;
const revoke: Command = { type: 'revoke', id: 1n };
const done: Outcome = { ok: true, revision: 2, result: { type: 'done', touched: 1 } };

function submit(proposals: Proposals, timeoutMs = 5_000, nowMs = 0): ProposalResponse[] {
  const responses: ProposalResponse[] = [];
  proposals.submit(revoke, timeoutMs, (response) => responses.push(response), nowMs);
  return responses;
}

test('a command completes only when a command with its origin is applied', () => {
  const proposals = new Proposals(member, boot, 1_000);
  const responses = submit(proposals);
  proposals.markSent(1, 5);
  proposals.resolve({ member, boot: boot - 1, seq: 1 }, done);
  proposals.resolve({ member: 8n, boot, seq: 1 }, done);
  proposals.resolve({ member, boot, seq: 0 }, done);
  expect(responses).toEqual([]);
  proposals.resolve({ member, boot, seq: 1 }, done);
  proposals.resolve({ member, boot, seq: 1 }, done);
  expect(responses).toEqual([{ type: 'outcome', outcome: done }]);
  expect(proposals.count).toBe(0);
});

test('K3: applying an entry of a newer term requeues the commands of older terms in order', () => {
  const proposals = new Proposals(member, boot, 1_000);
  const first = submit(proposals);
  submit(proposals);
  submit(proposals);
  proposals.markSent(2, 5);
  proposals.markSent(1, 6);
  proposals.onTermApplied(6, 10);
  expect(proposals.unsent().map((waiter) => waiter.seq)).toEqual([1, 2]);
  proposals.markSent(2, 6);
  proposals.onTermApplied(6, 20);
  expect(proposals.unsent()).toEqual([]);
  proposals.resolve({ member, boot, seq: 1 }, done);
  expect(first).toHaveLength(1);
});

test('K3: an outcome for an unsent command fails an assertion', () => {
  const proposals = new Proposals(member, boot, 1_000);
  submit(proposals);
  expect(() => proposals.resolve({ member, boot, seq: 1 }, done)).toThrow(AssertionFailure);
});

test('a rejection counts only from the term in which the command was sent', () => {
  const proposals = new Proposals(member, boot, 1_000);
  const responses = submit(proposals);
  proposals.markSent(1, 5);
  proposals.reject([1], 4, 'overloaded');
  expect(responses).toEqual([]);
  proposals.reject([1, 99], 5, 'noSpace');
  expect(responses).toEqual([{ type: 'unavailable', reason: 'noSpace' }]);
  expect(proposals.unsent()).toEqual([]);
});

test('K3: a duplicate rejection does not cause a duplicate proposal', () => {
  const proposals = new Proposals(member, boot, 1_000);
  const responses = submit(proposals);
  proposals.markSent(1, 5);
  proposals.reject([1], 5, 'overloaded');
  // Send whatever is unsent, then deliver the rejection again.
  proposals.markSent(proposals.unsent().length, 5);
  proposals.reject([1], 5, 'overloaded');
  expect(proposals.unsent()).toEqual([]);
  proposals.resolve({ member, boot, seq: 1 }, done);
  expect(responses).toHaveLength(1);
});

test('V3: an unsent command fails with noLeader after an election timeout', () => {
  const proposals = new Proposals(member, boot, 1_000);
  const responses = submit(proposals);
  proposals.expire(999, false);
  expect(responses).toEqual([]);
  proposals.expire(1_000, false);
  expect(responses).toEqual([{ type: 'unavailable', reason: 'noLeader' }]);
  expect(proposals.unsent()).toEqual([]);
});

test('V3: a sent command fails with timedOut at its deadline', () => {
  const proposals = new Proposals(member, boot, 1_000);
  const responses = submit(proposals);
  proposals.markSent(1, 5);
  proposals.expire(4_999, true);
  expect(responses).toEqual([]);
  proposals.expire(5_000, true);
  expect(responses).toEqual([{ type: 'unavailable', reason: 'timedOut' }]);
});

test('a snapshot fails sent commands as unknown and keeps unsent ones', () => {
  const proposals = new Proposals(member, boot, 1_000);
  const sent = submit(proposals);
  const unsent = submit(proposals);
  proposals.markSent(1, 5);
  proposals.onSnapshotInstalled();
  expect(sent).toEqual([{ type: 'unavailable', reason: 'unknown' }]);
  expect(unsent).toEqual([]);
  proposals.failAll('stopped');
  expect(unsent).toEqual([{ type: 'unavailable', reason: 'stopped' }]);
});

test('commands beyond the count limit are rejected immediately', () => {
  const proposals = new Proposals(member, boot, 1_000);
  for (let i = 0; i < waitingRequestsMax; i++) proposals.submit(revoke, 5_000, () => undefined, 0);
  expect(submit(proposals)).toEqual([{ type: 'unavailable', reason: 'overloaded' }]);
  expect(proposals.count).toBe(waitingRequestsMax);
});

test('commands beyond the byte limit are rejected until others complete', () => {
  const proposals = new Proposals(member, boot, 1_000);
  const put = (): ProposalResponse[] => {
    const responses: ProposalResponse[] = [];
    const [key, value] = [Buffer.from('k'), Buffer.alloc(1024 * 1024)];
    const flags = { prevKv: false, ignoreValue: false, ignoreLease: false };
    proposals.submit(
      { type: 'put', key, value, lease: 0n, ...flags },
      5_000,
      (response) => responses.push(response),
      0,
    );
    return responses;
  };
  const waiting = Math.ceil(waitingBytesMax / (1024 * 1024));
  for (let i = 0; i < waiting; i++) expect(put()).toEqual([]);
  expect(put()).toEqual([{ type: 'unavailable', reason: 'overloaded' }]);
  expect(proposals.count).toBe(waiting);
  proposals.markSent(2, 5);
  proposals.resolve({ member, boot, seq: 1 }, done);
  expect(put()).toEqual([]);
  expect(put()).toEqual([{ type: 'unavailable', reason: 'overloaded' }]);
  proposals.onSnapshotInstalled();
  expect(put()).toEqual([]);
  expect(put()).toEqual([{ type: 'unavailable', reason: 'overloaded' }]);
});

test('a very large command leaves capacity for others', { tags: ['slow'] }, () => {
  const proposals = new Proposals(member, boot, 1_000);
  const value = new Uint8Array(waitingBytesMax);
  const flags = { prevKv: false, ignoreValue: false, ignoreLease: false };
  const large: Command = { type: 'put', key: new Uint8Array(1), value, lease: 0n, ...flags };
  for (let i = 0; i < 3; i++) {
    proposals.submit(large, 5_000, () => {}, 0);
    expect(submit(proposals)).toEqual([]);
  }
  proposals.submit(large, 5_000, () => {}, 0);
  expect(submit(proposals)).toEqual([{ type: 'unavailable', reason: 'overloaded' }]);
});
