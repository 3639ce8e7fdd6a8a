/** Tests views and their changes with scripted responses. */
import { getEventListeners } from 'node:events';
import { beforeEach, expect, test } from 'vitest';
import { type Change, Client, type View } from '../../../src/client/client.ts';
import { CallFailure, grpcCodes } from '../../../src/client/errors.ts';
import { FakeClock, FakeMembers, flush } from '../fake-members.ts';

let clock: FakeClock;
let members: FakeMembers;
let client: Client;

beforeEach(() => {
  clock = new FakeClock();
  members = new FakeMembers();
  client = new Client({ endpoints: ['a:1'], clock, connect: members.connect });
  return () => client.close();
});

/** Sets the response to Range requests. */
function stubRange(revision: bigint, keys: Readonly<Record<string, bigint>>): void {
  const kvs = Object.entries(keys).map(([key, modRevision]) => ({ key: Buffer.from(key), modRevision }));
  members.onRange = () => ({ header: { revision }, kvs });
}

/** A view of a and b at revision 10, whose watch has id 1. */
async function openView(): Promise<View> {
  stubRange(10n, { a: 5n, b: 6n });
  const view = await client.view({ all: true });
  await flush();
  members.stream.sendCreated(1n, 10n);
  return view;
}

function sendDelete(key: string, modRevision: bigint): void {
  members.stream.send({ watchId: 1n, events: [{ type: 1, kv: { key: Buffer.from(key), modRevision } }] });
}

const formatChange = ({ type, keyText, kv, prev }: Change): string =>
  `${type} ${keyText} ${prev?.modRevision ?? '-'}>${kv?.modRevision ?? '-'}`;

test('a slow consumer gets only the latest change of each key', async () => {
  const view = await openView();
  const changes = view.changes();
  const first = changes.next();
  members.stream.sendPuts(1n, [['a', 11n]]);
  expect(formatChange((await first).value as Change)).toBe('put a 5>11');
  members.stream.sendPuts(1n, [
    ['a', 12n],
    ['c', 13n],
    ['a', 14n],
    ['d', 15n],
  ]);
  sendDelete('c', 16n);
  sendDelete('b', 17n);
  await flush();
  expect(view.revision).toBe(17n);
  view.close();
  const received: string[] = [];
  for await (const change of changes) received.push(formatChange(change));
  expect(received).toEqual(['put a 11>14', 'put d ->15', 'delete b 6>-']);
  expect(view.entries().map(({ keyText }) => keyText)).toEqual(['a', 'd']);
});

test('a resync is delivered as a diff', async () => {
  const view = await openView();
  const changes = view.changes();
  const first = changes.next();
  stubRange(20n, { b: 6n, c: 19n });
  members.stream.send({ watchId: 1n, canceled: true, compactRevision: 15n });
  await flush();
  expect(
    [formatChange((await first).value as Change), formatChange((await changes.next()).value as Change)].sort(),
  ).toEqual(['delete a 5>-', 'put c ->19']);
  expect([view.revision, view.size]).toEqual([20n, 2]);
});

test('distinguishes binary keys and sorts them by bytes', async () => {
  const keys = [[0xff], [0x80], [0xc3, 0xa4], [0x61]].map((bytes) => Uint8Array.from(bytes));
  members.onRange = () => ({ header: { revision: 10n }, kvs: keys.map((key) => ({ key })) });
  const view = await client.view({ all: true });
  expect(view.size).toBe(4);
  expect(view.entries().map(({ key }) => key[0])).toEqual([0x61, 0x80, 0xc3, 0xff]);
  expect(view.has('ä')).toBe(true);
  expect(view.get(Uint8Array.of(0x80))?.key).toHaveLength(1);
});

test('a failed view keeps its contents, and its change iterators throw', async () => {
  const view = await openView();
  const stop = new AbortController();
  const aborted = view.changes({ signal: stop.signal }).next();
  const failing = view.changes().next();
  stop.abort();
  expect(await aborted).toMatchObject({ done: true });
  members.stream.break(grpcCodes.permissionDenied, 'etcdserver: permission denied');
  await expect(failing).rejects.toMatchObject({ code: 'permission_denied' });
  expect(view).toMatchObject({ ready: false, size: 2, failure: { code: 'permission_denied' } });
  await expect(view.changes().next()).rejects.toMatchObject({ code: 'permission_denied' });
});

test('retries a compacted list five times and then fails', async () => {
  let tries = 0;
  members.onRange = () => {
    tries++;
    throw new CallFailure(grpcCodes.outOfRange, 'etcdserver: mvcc: required revision has been compacted', true);
  };
  await expect(client.view({ all: true })).rejects.toMatchObject({ code: 'compacted' });
  expect(tries).toBe(5);
});

test('includes changes between the call and the first read', async () => {
  const view = await openView();
  const changes = view.changes();
  expect(view.entries().map(({ keyText }) => keyText)).toEqual(['a', 'b']);
  members.stream.sendPuts(1n, [['a', 11n]]);
  await flush();
  expect(formatChange((await changes.next()).value as Change)).toBe('put a 5>11');
  // Closing the iterator ends a pending read.
  const waiting = changes.next();
  await changes.return();
  expect(await waiting).toEqual({ done: true, value: undefined });
  view.close();
});

test('a failed view removes its abort listeners', async () => {
  const view = await openView();
  const { signal } = new AbortController();
  const changes = view.changes({ signal });
  const waiting = changes.next();
  members.stream.break(grpcCodes.permissionDenied, 'denied');
  await expect(waiting).rejects.toMatchObject({ code: 'permission_denied' });
  expect(getEventListeners(signal, 'abort')).toEqual([]);
});

test('a view is not ready directly after close', async () => {
  const view = await openView();
  view.close();
  expect(view.ready).toBe(false);
});
