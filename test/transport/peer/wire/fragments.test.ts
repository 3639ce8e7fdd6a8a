/**
 * Tests fragmentation, reassembly, overtaking, and peers that do not support fragments.
 * @module-tag slow
 */

import { expect, test } from 'vitest';
import {
  peerFrameBytesMax,
  peerPartBytes,
  peerReassembledBytesMax,
  peerSocketBytesMax,
} from '../../../../src/base/limits.ts';
import { Prng } from '../../../../src/base/prng.ts';
import type { PeerMessage } from '../../../../src/core/node/peer-message.ts';
import { Fragmenter, Reassembler } from '../../../../src/transport/peer/wire/fragments.ts';
import { type Frame, FrameParser, FrameWriter } from '../../../../src/transport/peer/wire/frame.ts';
import { startPair, until } from '../member.ts';
import { encodeFrame, encodeHandshake, RawPeer } from '../raw.ts';

const seed = Number(process.env['SEED'] ?? 1);

function append(index: number, bytes: number): PeerMessage {
  const entries = [{ index, term: 1, kind: 'commands' as const, payload: Buffer.alloc(bytes, index) }];
  return { type: 'append', from: 1n, to: 2n, term: 1, prevIndex: index - 1, prevTerm: 0, entries, commit: 0, round: 0 };
}

test('frames of any length are fragmented and reassembled', () => {
  const prng = new Prng(seed, 'parts');
  const reassembler = new Reassembler();
  for (let round = 0; round < 40; round++) {
    const bodies = Array.from({ length: prng.between(1, 5) }, (_, i) =>
      Buffer.alloc(prng.pick([1, 9_000, peerPartBytes - 1, peerPartBytes, prng.below(400_000)]), round + i),
    );
    const whole = new FrameWriter().unsealed('message', (to) => {
      for (const body of bodies) to.raw(body);
    });
    const fragments = new Fragmenter(whole);
    const parser = new FrameParser(peerFrameBytesMax);
    let joined: Frame | string | undefined;
    for (let fragment = fragments.next(); fragment !== undefined; fragment = fragments.next()) {
      expect(joined).toBeUndefined();
      expect(fragment.bytes).toBeLessThanOrEqual(peerPartBytes + 13);
      parser.push(Buffer.concat(fragment.pieces as Buffer[]));
      joined = reassembler.push((parser.next() as Frame).body);
    }
    expect(fragments.remainingBytes).toBe(0);
    if (typeof joined !== 'object') throw new Error(`seed ${seed} round ${round}: ${joined}`);
    expect([joined.type, joined.owned, joined.body.equals(Buffer.concat(bodies))]).toEqual(['message', true, true]);
  }
});

test('heartbeats and read requests overtake a large append, but later appends do not', async () => {
  const { a, b, ab } = await startPair();
  ab.stall('up');
  a.peers.send(2n, append(1, 20_000_000));
  a.peers.send(2n, append(2, 10));
  await until('a start', () => a.outgoing(2n).queuedBytes > 1_000 && a.outgoing(2n).queuedBytes < 20_000_000);
  a.sendNumber(2n, 7);
  a.peers.send(2n, { type: 'heartbeat', from: 1n, to: 2n, term: 1, commit: 0, round: 9 });
  ab.heal();
  await until('all messages', () => b.messages.length === 4);
  expect(b.messages.map(({ type }) => type)).toEqual(['roundRequest', 'heartbeat', 'append', 'append']);
  const payloads = b.messages.flatMap((message) => (message.type === 'append' ? [message.entries[0]!.payload] : []));
  expect(payloads.map(({ length }) => length)).toEqual([20_000_000, 10]);
  expect(Buffer.compare(payloads[0]!, Buffer.alloc(20_000_000, 1))).toBe(0);
  expect(a.outgoing(2n)).toMatchObject({ queuedBytes: 0, droppedMessages: 0 });
});

test('invalid fragments close the connection', async () => {
  const { b } = await startPair();
  const fragment = (left: number, bytes: number): Buffer =>
    encodeFrame('part', (to) => {
      to.u32(left);
      to.raw(Buffer.alloc(bytes, 99));
    });
  const invalid = {
    'an empty part': [fragment(5, 0)],
    'a part of another frame': [fragment(100, 10), fragment(100, 10)],
    'frame too large': [fragment(peerReassembledBytesMax, 10)],
    'unknown frame type': [fragment(10, 10), encodeFrame('part', (to) => to.raw(Buffer.alloc(14, 0)))],
  };
  for (const [reason, fragments] of Object.entries(invalid)) {
    const reassembler = new Reassembler();
    const bodies = fragments.map((bytes) => bytes.subarray(9));
    expect(bodies.map((body) => reassembler.push(body)).at(-1)).toBe(reason);
    const raw = new RawPeer(b.port).send(encodeHandshake({ boot: 2 }));
    await raw.whenResponded();
    raw.send(Buffer.concat(fragments));
    await raw.whenClosed();
  }
  // A fragment before the handshake also closes the connection.
  const early = new RawPeer(b.port).send(fragment(10, 10));
  await early.whenClosed();
  expect(b.messages).toEqual([]);
});

test('a fast link sends a bounded number of bytes per event loop iteration', async () => {
  const { a, b } = await startPair();
  // The first messages let the send window grow.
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
