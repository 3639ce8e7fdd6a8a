/**
 * A member tells of itself when another one asks; whoever is no member learns nothing, and older members are not asked.
 * @module-tag slow
 */
import { expect, test } from 'vitest';
import { collectGarbage } from '../support/collect-garbage.ts';
import { pair, until } from './member.ts';
import { helloOf, Stranger } from './raw.ts';

test('members ask each other what they tell of themselves', async () => {
  const { a, b } = await pair({ b: { more: { report: async () => Buffer.from('all is well') } } });
  await until('both links', () => a.outgoing(2n).up && b.outgoing(1n).up);
  expect(Buffer.from((await a.peers.look(2n)) ?? []).toString()).toBe('all is well');
  expect(await b.peers.look(1n)).toEqual(new Uint8Array());
  expect(await a.peers.look(9n)).toBeUndefined();
  await b.peers.close();
  await until('the end of the link', () => !a.outgoing(2n).up);
  expect(await a.peers.look(2n)).toBeUndefined();
});

test('a member that does not tell is given up, also if garbage is collected meanwhile', async () => {
  let asked = false;
  const report = (): Promise<Uint8Array> => {
    asked = true;
    return new Promise(() => {});
  };
  // No other limit ends it.
  const timings = { handshakeMs: 60_000, silenceMs: 60_000 };
  const { a } = await pair({ a: { timings }, b: { timings, more: { report } } });
  await until('the link', () => a.outgoing(2n).up);
  const looking = a.peers.look(2n);
  await until('the question', () => asked);
  collectGarbage();
  expect(await looking).toBeUndefined();
}, 5_000);

test('a look is given up while the disk of the one who looks stands still', async () => {
  const timings = { handshakeMs: 60_000, silenceMs: 60_000 };
  const { a } = await pair({ a: { timings }, b: { timings } });
  // A member waits for its disk to know the other's start before it reads a word of it.
  a.boots.note = () => new Promise(() => {});
  expect(await a.peers.look(2n)).toBeUndefined();
}, 5_000);

test('a stranger is refused', async () => {
  const { b } = await pair({ b: { more: { report: async () => Buffer.from('all is well') } } });
  const stranger = new Stranger(b.port).send(helloOf({ purpose: 'look', clusterId: 5n }));
  await stranger.whenAnswered();
  expect(stranger.frames.map(({ type }) => type)).toEqual(['refusal']);
});
