/**
 * Long messages: cut and joined, overtaken by all that a client waits for, and not sent in parts to programs that join none.
 * @module-tag slow
 */

import { expect, test } from 'vitest';
import { peerFrameBytesMax, peerJoinedBytesMax, peerPartBytes, peerSocketBytesMax } from '../../src/base/limits.ts';
import { Prng } from '../../src/base/prng.ts';
import type { PeerMessage } from '../../src/node/peer-message.ts';
import { type Frame, FrameParser, FrameWriter } from '../../src/peer/frame.ts';
import { Parts, PartsJoiner } from '../../src/peer/parts.ts';
import { pair, TestMember, until } from './member.ts';
import { olderMember } from './older-member.ts';
import { frameOf, helloOf, Stranger } from './raw.ts';

const seed = Number(process.env['SEED'] ?? 1);

function append(index: number, bytes: number): PeerMessage {
  const entries = [{ index, term: 1, kind: 'commands' as const, payload: Buffer.alloc(bytes, index) }];
  return { type: 'append', from: 1n, to: 2n, term: 1, prevIndex: index - 1, prevTerm: 0, entries, commit: 0, round: 0 };
}

test('what is cut is joined again, whatever its length and its pieces', () => {
  const prng = new Prng(seed, 'parts');
  const joiner = new PartsJoiner();
  for (let round = 0; round < 40; round++) {
    const bodies = Array.from({ length: prng.between(1, 5) }, (_, i) =>
      Buffer.alloc(prng.pick([1, 9_000, peerPartBytes - 1, peerPartBytes, prng.below(400_000)]), round + i),
    );
    const whole = new FrameWriter().unsealed('message', (to) => {
      for (const body of bodies) to.raw(body);
    });
    const parts = new Parts(whole);
    const parser = new FrameParser(peerFrameBytesMax);
    let bytes = 0;
    let joined: Frame | string | undefined;
    for (let part = parts.next(); part !== undefined; part = parts.next()) {
      expect(joined).toBeUndefined();
      expect(part.bytes).toBeLessThanOrEqual(peerPartBytes + 13);
      bytes += part.bytes;
      parser.push(Buffer.concat(part.pieces as Buffer[]));
      joined = joiner.take((parser.next() as Frame).body);
    }
    expect(bytes).toBe(parts.bytes);
    if (typeof joined !== 'object') throw new Error(`seed ${seed} round ${round}: ${joined}`);
    expect([joined.type, joined.owned, joined.body.equals(Buffer.concat(bodies))]).toEqual(['message', true, true]);
  }
});

test('a long append is overtaken by heartbeats and by what clients wait for, not by later appends', async () => {
  const { a, b, ab } = await pair();
  ab.stall('up');
  a.peers.send(2n, append(1, 20_000_000));
  a.peers.send(2n, append(2, 10));
  await until('a start', () => a.outgoing(2n).sentMessages === 0 && a.outgoing(2n).queuedBytes < 20_000_000);
  a.say(2n, 7);
  a.peers.send(2n, { type: 'heartbeat', from: 1n, to: 2n, term: 1, commit: 0, round: 9 });
  ab.heal();
  await until('all messages', () => b.messages.length === 4);
  expect(b.messages.map(({ type }) => type)).toEqual(['roundRequest', 'heartbeat', 'append', 'append']);
  const payloads = b.messages.flatMap((message) => (message.type === 'append' ? [message.entries[0]!.payload] : []));
  expect(payloads.map(({ length }) => length)).toEqual([20_000_000, 10]);
  expect(Buffer.compare(payloads[0]!, Buffer.alloc(20_000_000, 1))).toBe(0);
  expect(a.outgoing(2n)).toMatchObject({ queuedBytes: 0, sentMessages: 4, droppedMessages: 0 });
});

test('a program that joins no parts gets whole frames, and nothing longer', async () => {
  const old = await olderMember();
  const a = await TestMember.listening(1n, [{ member: 2n, url: old.url }]);
  a.peers.start(1);
  await until('the link', () => a.outgoing(2n).up);
  a.peers.send(2n, append(1, 4_000_000));
  a.peers.send(2n, append(2, 9_000_000));
  a.say(2n, 1);
  await until('two messages', () => old.frames.filter(({ type }) => type === 'message').length === 2);
  expect(old.frames.some(({ type }) => type === 'part')).toBe(false);
  expect(a.outgoing(2n).droppedMessages).toBe(1);

  const meta = { index: 9, term: 1, configuration: { voters: [1n, 2n], learners: [] } };
  async function* records() {
    yield [{ key: Buffer.of(1), value: Buffer.alloc(9_000_000) }];
  }
  const sent = await a.peers.sendSnapshot({ from: 1n, to: 2n, term: 1, meta }, records());
  expect(sent).toMatchObject({ ok: false, why: 'its release takes no value of this size: upgrade it' });
});

test('parts that do not fit end the connection', async () => {
  const { b } = await pair();
  const part = (left: number, bytes: number): Buffer =>
    frameOf('part', (to) => {
      to.u32(left);
      to.raw(Buffer.alloc(bytes, 99));
    });
  const wrong = {
    'an empty part': [part(5, 0)],
    'a part of another frame': [part(100, 10), part(100, 10)],
    'frame too large': [part(peerJoinedBytesMax, 10)],
    'unknown frame type': [part(10, 10), frameOf('part', (to) => to.raw(Buffer.alloc(14, 0)))],
  };
  for (const [why, parts] of Object.entries(wrong)) {
    const joiner = new PartsJoiner();
    const bodies = parts.map((bytes) => bytes.subarray(9));
    expect(bodies.map((body) => joiner.take(body)).at(-1)).toBe(why);
    const stranger = new Stranger(b.port).send(helloOf({ boot: 2 }));
    await stranger.whenAnswered();
    stranger.send(Buffer.concat(parts));
    await stranger.whenClosed();
  }
  // Before the handshake a part is nothing that is waited for.
  const early = new Stranger(b.port).send(part(10, 10));
  await early.whenClosed();
  expect(b.messages).toEqual([]);
});

test('a fast line gets a limited part of the long messages in each turn of the event loop', async () => {
  const { a, b } = await pair();
  // The first ones show how fast it is.
  for (let n = 1; n <= 4; n++) {
    a.peers.send(2n, append(n, 20_000_000));
    const deadlineMs = performance.now() + 30_000;
    while (b.messages.length < n && performance.now() < deadlineMs) {
      const { queuedBytes } = a.outgoing(2n);
      await new Promise(setImmediate);
      expect(queuedBytes - a.outgoing(2n).queuedBytes).toBeLessThan(7 * peerSocketBytesMax);
    }
  }
  expect(b.messages).toHaveLength(4);
});
