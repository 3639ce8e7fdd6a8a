/**
 * Large writes of a member whose image is behind: a node whose image the test writes, and its clients.
 * @module-tag slow
 */
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { finish } from '../../src/base/steps.ts';
import { largeBytesMin } from '../../src/node/input-queue.ts';
import { backlogBytesMax, lotBytes } from '../../src/server/large-writes.ts';
import { ServedMember } from '../../src/server/served-member.ts';
import { encodingAhead } from '../../src/state/codec.ts';
import type { Command, Txn, TxnOp } from '../../src/state/command.ts';
import { measuringGrowth } from '../../src/state/growth.ts';
import type { UnavailableError } from '../../src/wire/errors.ts';
import { LoneNode } from '../node/lone-node.ts';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

const mebibyte = 2 ** 20;
const requestTimeoutMs = 7_000;
const unused = (): never => {
  throw new Error('no test asks for this');
};

function put(key: string, bytes: number): Extract<Command, { type: 'put' }> {
  const flags = { prevKv: false, ignoreValue: false, ignoreLease: false };
  return { type: 'put', key: Buffer.from(key), value: Buffer.alloc(bytes), lease: 0n, ...flags };
}

/** A large txn as the services hand it on. */
function measured(operation: TxnOp): Txn {
  const txn = finish(encodingAhead({ type: 'txn', compares: [], success: [operation], failure: [] }));
  return finish(measuringGrowth(txn, () => 0));
}

class Scene {
  readonly lone = new LoneNode().lead().ack();
  /** Names of the answered commands, in order; with the reason if one failed. */
  readonly answered: string[] = [];
  failures = 0;
  readonly #member = new ServedMember(this.lone.node, {
    name: 'n1',
    clusterId: 1n,
    maxTxnOps: 128,
    maxRequestBytes: 2 * mebibyte,
    electionTimeoutMs: 1_000,
    requestTimeoutMs,
    upkeep: { defragment: unused, snapshot: unused },
    onUnavailable: () => this.failures++,
  });

  /** One write of the image is under way, and so many mebibytes wait for the next. */
  constructor(backlog = backlogBytesMax / mebibyte) {
    for (let n = 0; n <= backlog; n++) this.lone.propose(put('before', mebibyte)).ack();
  }

  ask(name: string, command: Command, timeoutMs?: number, { signal } = new AbortController()): void {
    this.#member.propose(command, { timeoutMs, signal }).then(
      () => this.answered.push(name),
      (error: UnavailableError) => this.answered.push(`${name}: ${error.why}`),
    );
  }

  /** Lets time pass for the clients, commits what is proposed then, and returns what was answered. */
  async after(ms: number): Promise<readonly string[]> {
    await vi.advanceTimersByTimeAsync(ms);
    this.lone.turn();
    this.lone.nowMs += 2;
    this.lone.turn().ack();
    await vi.advanceTimersByTimeAsync(0);
    return this.answered.splice(0);
  }
}

test('nothing waits while the image keeps up', async () => {
  const scene = new Scene(backlogBytesMax / mebibyte - 1);
  scene.ask('large', put('a', mebibyte));
  expect(await scene.after(0)).toEqual(['large']);
});

test('V6: large writes wait for the image, in order; small ones, grants and deletions pass them', async () => {
  const scene = new Scene();
  scene.ask('first', put('a', largeBytesMin));
  scene.ask('second', put('b', largeBytesMin));
  scene.ask('small', put('c', largeBytesMin / 2));
  scene.ask('grant', { type: 'grant', id: 7n, ttlMs: 60_000 });
  scene.ask('delete', { type: 'deleteRange', key: Buffer.from('c'), rangeEnd: Buffer.alloc(0), prevKv: false });
  expect(await scene.after(0)).toEqual(['small', 'grant', 'delete']);
  expect(await scene.after(1_000)).toEqual([]);
  scene.lone.imageWritten();
  scene.ask('third', put('d', largeBytesMin));
  expect(await scene.after(10)).toEqual(['first', 'second', 'third']);
  expect(vi.getTimerCount()).toBe(0);
});

test('writes that have waited go in lots', async () => {
  const scene = new Scene();
  for (const name of 'abcde') scene.ask(name, put(name, lotBytes / 2));
  scene.lone.imageWritten();
  expect([await scene.after(1), await scene.after(1), await scene.after(1)]).toEqual([['a', 'b'], ['c', 'd'], ['e']]);
});

test.each([
  ['puts', (name: string): Command => put(name, lotBytes / 2)],
  ['txns', (name: string): Command => measured(put(name, lotBytes / 2))],
])('large %s wait while the node has yet to take a lot, however long its turn stays away', async (_, large) => {
  const scene = new Scene(0);
  for (const name of 'abcde') scene.ask(name, large(name));
  scene.ask('small', put('f', largeBytesMin / 2));
  expect(await scene.after(100)).toEqual(['a', 'b', 'small']);
  expect([await scene.after(100), await scene.after(100)]).toEqual([['c', 'd'], ['e']]);
});

test.each([
  ['small puts', (4 * lotBytes) / largeBytesMin, put('a', largeBytesMin / 2)],
  [
    'deletions',
    2,
    measured({ type: 'deleteRange', key: Buffer.alloc(lotBytes), rangeEnd: Buffer.alloc(0), prevKv: false }),
  ],
])('a lot of %s keeps no large write waiting', async (_, count, command) => {
  const scene = new Scene(0);
  for (let n = 0; n < count; n++) scene.ask('other', command);
  scene.ask('large', put('b', largeBytesMin));
  expect(await scene.after(0)).toContain('large');
});

test('an image that hangs costs a write half of its time, and does not fail it', async () => {
  const scene = new Scene();
  scene.ask('patient', put('a', mebibyte));
  scene.ask('hurried', put('b', mebibyte), 1_000);
  expect(await scene.after(490)).toEqual([]);
  expect(await scene.after(20)).toEqual(['hurried']);
  expect(await scene.after(requestTimeoutMs / 2 - 520)).toEqual([]);
  expect(await scene.after(20)).toEqual(['patient']);
});

test('the wait counts against the deadline of a caller, not against the timeout of the member', async () => {
  const scene = new Scene();
  const enqueue = vi.spyOn(scene.lone.node, 'enqueue');
  scene.ask('hurried', put('a', mebibyte), 1_000);
  scene.ask('patient', put('b', mebibyte));
  await vi.advanceTimersByTimeAsync(requestTimeoutMs);
  expect(enqueue.mock.calls).toMatchObject([[{ timeoutMs: 500 }], [{ timeoutMs: requestTimeoutMs }]]);
});

test('a write whose caller has left is not done behind a later one of his', async () => {
  const scene = new Scene();
  const call = new AbortController();
  scene.ask('cancelled', put('a', mebibyte), undefined, call);
  call.abort();
  scene.ask('later', put('a', 5));
  expect(await scene.after(requestTimeoutMs)).toEqual(['cancelled: timedOut', 'later']);
  expect(scene.lone.node.machine.valueBytes(Buffer.from('a'))).toBe(5);
});

test('a write that keeps a large value is large', async () => {
  const scene = new Scene();
  scene.ask('keeps', { ...put('before', 0), ignoreValue: true });
  expect(await scene.after(10)).toEqual([]);
  scene.lone.imageWritten();
  expect(await scene.after(10)).toEqual(['keeps']);
});

test('a member that stops refuses those that wait at once', async () => {
  const scene = new Scene();
  scene.ask('waits', put('a', mebibyte));
  scene.lone.node.enqueue({ type: 'stop' });
  scene.lone.turn();
  expect(await scene.after(10)).toEqual(['waits: stopped']);
});
