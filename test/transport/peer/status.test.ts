/**
 * Tests status requests between members.
 * @module-tag slow
 */
import { expect, test } from 'vitest';
import { collectGarbage } from '../../support/collect-garbage.ts';
import { startPair, until } from './member.ts';
import { encodeHello, RawPeer } from './raw.ts';

test('members fetch the status of each other', async () => {
  const { a, b } = await startPair({ b: { overrides: { report: async () => Buffer.from('all is well') } } });
  await until('both links', () => a.outgoing(2n).up && b.outgoing(1n).up);
  expect(Buffer.from((await a.peers.fetchStatus(2n)) ?? []).toString()).toBe('all is well');
  expect(await b.peers.fetchStatus(1n)).toEqual(new Uint8Array());
  expect(await a.peers.fetchStatus(9n)).toBeUndefined();
  await b.peers.close();
  await until('the end of the link', () => !a.outgoing(2n).up);
  expect(await a.peers.fetchStatus(2n)).toBeUndefined();
});

test('a request times out even if garbage is collected meanwhile', async () => {
  let requested = false;
  const report = (): Promise<Uint8Array> => {
    requested = true;
    return new Promise(() => {});
  };
  // No other timeout may end the request.
  const timings = { handshakeMs: 60_000, idleTimeoutMs: 60_000 };
  const { a } = await startPair({ a: { timings }, b: { timings, overrides: { report } } });
  await until('the link', () => a.outgoing(2n).up);
  const pending = a.peers.fetchStatus(2n);
  await until('the request', () => requested);
  collectGarbage();
  expect(await pending).toBeUndefined();
}, 5_000);

test('a request times out while the local disk is stalled', async () => {
  const timings = { handshakeMs: 60_000, idleTimeoutMs: 60_000 };
  const { a } = await startPair({ a: { timings }, b: { timings } });
  // The dialer persists the peer's boot before it reads the response.
  a.boots.record = () => new Promise(() => {});
  expect(await a.peers.fetchStatus(2n)).toBeUndefined();
}, 5_000);

test('a request from another cluster is rejected', async () => {
  const { b } = await startPair({ b: { overrides: { report: async () => Buffer.from('all is well') } } });
  const raw = new RawPeer(b.port).send(encodeHello({ purpose: 'look', clusterId: 5n }));
  await raw.whenResponded();
  expect(raw.frames.map(({ type }) => type)).toEqual(['refusal']);
});
