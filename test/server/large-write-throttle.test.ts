/**
 * Backpressure on large writes, with a node whose backend writes the test controls.
 * @module-tag slow
 */
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { runToCompletion } from '../../src/base/steps.ts';
import { largeBytesMin } from '../../src/core/node/input-queue.ts';
import { preEncodeTxn } from '../../src/core/store/commands/codec.ts';
import type { Command, Txn, TxnOp } from '../../src/core/store/commands/command.ts';
import { precomputeGrowth } from '../../src/core/store/quota.ts';
import type { UnavailableError } from '../../src/server/api/wire/errors.ts';
import { backlogBytesMax, batchBytes } from '../../src/server/large-write-throttle.ts';
import { LocalMember } from '../../src/server/local-member.ts';
import { NodeHarness } from '../core/node/harness.ts';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

const mebibyte = 2 ** 20;
const requestTimeoutMs = 7_000;
const unused = (): never => {
  throw new Error('unexpected call');
};

function put(key: string, bytes: number): Extract<Command, { type: 'put' }> {
  const flags = { prevKv: false, ignoreValue: false, ignoreLease: false };
  return { type: 'put', key: Buffer.from(key), value: Buffer.alloc(bytes), lease: 0n, ...flags };
}

/** Prepares a large transaction as the KV service does. */
function preparedTxn(operation: TxnOp): Txn {
  const txn = runToCompletion(preEncodeTxn({ type: 'txn', compares: [], success: [operation], failure: [] }));
  return runToCompletion(precomputeGrowth(txn, () => 0));
}

class Harness {
  readonly leader = new NodeHarness().lead().ack();
  /** Names of the completed commands in order, with the reason for each failure. */
  readonly completed: string[] = [];
  failures = 0;
  readonly #member = new LocalMember(this.leader.node, {
    name: 'n1',
    clusterId: 1n,
    maxTxnOps: 128,
    maxRequestBytes: 2 * mebibyte,
    electionTimeoutMs: 1_000,
    requestTimeoutMs,
    maintenance: { defragment: unused, snapshot: unused },
    onUnavailable: () => this.failures++,
  });

  /** Starts with one backend write in flight and `backlog` MiB waiting for the next. */
  constructor(backlog = backlogBytesMax / mebibyte) {
    for (let n = 0; n <= backlog; n++) this.leader.propose(put('before', mebibyte)).ack();
  }

  propose(name: string, command: Command, timeoutMs?: number, { signal } = new AbortController()): void {
    this.#member.propose(command, { timeoutMs, signal }).then(
      () => this.completed.push(name),
      (error: UnavailableError) => this.completed.push(`${name}: ${error.reason}`),
    );
  }

  /** Advances time, commits what has been proposed, and returns the commands that completed. */
  async after(ms: number): Promise<readonly string[]> {
    await vi.advanceTimersByTimeAsync(ms);
    this.leader.turn();
    this.leader.nowMs += 2;
    this.leader.turn().ack();
    await vi.advanceTimersByTimeAsync(0);
    return this.completed.splice(0);
  }
}

test('no write waits while the backend keeps up', async () => {
  const harness = new Harness(backlogBytesMax / mebibyte - 1);
  harness.propose('large', put('a', mebibyte));
  expect(await harness.after(0)).toEqual(['large']);
});

test('V6: large writes wait for the backend in order, while small writes, grants and deletes proceed', async () => {
  const harness = new Harness();
  harness.propose('first', put('a', largeBytesMin));
  harness.propose('second', put('b', largeBytesMin));
  harness.propose('small', put('c', largeBytesMin / 2));
  harness.propose('grant', { type: 'grant', id: 7n, ttlMs: 60_000 });
  harness.propose('delete', { type: 'deleteRange', key: Buffer.from('c'), rangeEnd: Buffer.alloc(0), prevKv: false });
  expect(await harness.after(0)).toEqual(['small', 'grant', 'delete']);
  expect(await harness.after(1_000)).toEqual([]);
  harness.leader.finishBackendWrite();
  harness.propose('third', put('d', largeBytesMin));
  expect(await harness.after(10)).toEqual(['first', 'second', 'third']);
  expect(vi.getTimerCount()).toBe(0);
});

test('waiting writes are released in batches', async () => {
  const harness = new Harness();
  for (const name of 'abcde') harness.propose(name, put(name, batchBytes / 2));
  harness.leader.finishBackendWrite();
  expect([await harness.after(1), await harness.after(1), await harness.after(1)]).toEqual([
    ['a', 'b'],
    ['c', 'd'],
    ['e'],
  ]);
});

test.each([
  ['puts', (name: string): Command => put(name, batchBytes / 2)],
  ['txns', (name: string): Command => preparedTxn(put(name, batchBytes / 2))],
])('large %s wait while the node has a full batch queued', async (_, large) => {
  const harness = new Harness(0);
  for (const name of 'abcde') harness.propose(name, large(name));
  harness.propose('small', put('f', largeBytesMin / 2));
  expect(await harness.after(100)).toEqual(['a', 'b', 'small']);
  expect([await harness.after(100), await harness.after(100)]).toEqual([['c', 'd'], ['e']]);
});

test.each([
  ['small puts', (4 * batchBytes) / largeBytesMin, put('a', largeBytesMin / 2)],
  [
    'deletions',
    2,
    preparedTxn({ type: 'deleteRange', key: Buffer.alloc(batchBytes), rangeEnd: Buffer.alloc(0), prevKv: false }),
  ],
])('queued %s do not delay a large write', async (_, count, command) => {
  const harness = new Harness(0);
  for (let n = 0; n < count; n++) harness.propose('other', command);
  harness.propose('large', put('b', largeBytesMin));
  expect(await harness.after(0)).toContain('large');
});

test('a hung backend delays a write by half its timeout, but does not fail it', async () => {
  const harness = new Harness();
  harness.propose('no deadline', put('a', mebibyte));
  harness.propose('short deadline', put('b', mebibyte), 1_000);
  expect(await harness.after(490)).toEqual([]);
  expect(await harness.after(20)).toEqual(['short deadline']);
  expect(await harness.after(requestTimeoutMs / 2 - 520)).toEqual([]);
  expect(await harness.after(20)).toEqual(['no deadline']);
});

test('the wait counts against the client’s deadline, but not the server’s timeout', async () => {
  const harness = new Harness();
  const enqueue = vi.spyOn(harness.leader.node, 'enqueue');
  harness.propose('short deadline', put('a', mebibyte), 1_000);
  harness.propose('no deadline', put('b', mebibyte));
  await vi.advanceTimersByTimeAsync(requestTimeoutMs);
  expect(enqueue.mock.calls).toMatchObject([[{ timeoutMs: 500 }], [{ timeoutMs: requestTimeoutMs }]]);
});

test('a canceled write is not applied after the client’s next write', async () => {
  const harness = new Harness();
  const call = new AbortController();
  harness.propose('cancelled', put('a', mebibyte), undefined, call);
  call.abort();
  harness.propose('later', put('a', 5));
  expect(await harness.after(requestTimeoutMs)).toEqual(['cancelled: timedOut', 'later']);
  expect(harness.leader.node.machine.valueBytes(Buffer.from('a'))).toBe(5);
});

test('a put with ignoreValue is large if the existing value is', async () => {
  const harness = new Harness();
  harness.propose('keeps', { ...put('before', 0), ignoreValue: true });
  expect(await harness.after(10)).toEqual([]);
  harness.leader.finishBackendWrite();
  expect(await harness.after(10)).toEqual(['keeps']);
});

test('a stopping member rejects waiting writes immediately', async () => {
  const harness = new Harness();
  harness.propose('waits', put('a', mebibyte));
  harness.leader.node.enqueue({ type: 'stop' });
  harness.leader.turn();
  expect(await harness.after(10)).toEqual(['waits: stopped']);
});
