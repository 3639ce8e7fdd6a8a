/** @module-tag slow */
import { expect, test } from 'vitest';
import { Prng } from '../../../../src/base/prng.ts';
import type { PeerMessage } from '../../../../src/core/node/peer-message.ts';
import { decodePeerMessage, estimateMessageBytes } from '../../../../src/transport/peer/wire/message-codec.ts';
import { anyBytes, anyMessage, anyMessageOfType, encodePeerMessage, messageTypes } from '../messages.ts';

const seed = Number(process.env['SEED'] ?? 1);

/** Makes Buffers and Uint8Arrays compare by content. */
function normalize(message: PeerMessage): unknown {
  return JSON.parse(
    JSON.stringify(message, (_, value) =>
      typeof value === 'bigint'
        ? `${value}n`
        : value instanceof Uint8Array || value?.type === 'Buffer'
          ? Buffer.from(value.data ?? value).toString('hex')
          : value,
    ),
  );
}

test('every message type round-trips', () => {
  const prng = new Prng(seed, 'codec round trip');
  for (let i = 0; i < 4_500; i++) {
    const message = anyMessageOfType(prng, messageTypes[i % messageTypes.length]!, prng.uint64(), prng.uint64());
    const decoded = decodePeerMessage(encodePeerMessage(message), prng.chance(0.5));
    expect(decoded.ok, `seed ${seed} round ${i}`).toBe(true);
    if (decoded.ok) expect(normalize(decoded.message), `seed ${seed} round ${i}`).toEqual(normalize(message));
  }
});

test('re-encoding a decoded message yields the same bytes', () => {
  const prng = new Prng(seed, 'codec one form');
  for (let i = 0; i < 1_500; i++) {
    const bytes = encodePeerMessage(anyMessage(prng));
    const decoded = decodePeerMessage(bytes, true);
    if (!decoded.ok) throw new Error(`seed ${seed} round ${i}: ${decoded.reason}`);
    expect(encodePeerMessage(decoded.message).equals(bytes), `seed ${seed} round ${i}`).toBe(true);
  }
});

test('truncated messages and trailing bytes are rejected', () => {
  const prng = new Prng(seed, 'codec cuts');
  for (const type of messageTypes) {
    const message = anyMessageOfType(prng, type, 1n, 2n);
    // A health report is also valid without its last field.
    const shortest = encodePeerMessage(type === 'health' ? { ...message, appliedTerm: undefined } : message);
    const bytes = encodePeerMessage(type === 'health' ? { ...message, appliedTerm: 1, wallMs: 1 } : message);
    for (let length = 0; length < Math.min(shortest.length, 400); length++) {
      expect(decodePeerMessage(bytes.subarray(0, length), true).ok, `${type} cut at ${length}`).toBe(false);
    }
    // A health report may end in an unused flag.
    const trailing = Buffer.alloc(type === 'health' ? 2 : 1);
    expect(decodePeerMessage(Buffer.concat([bytes, trailing]), true).ok, `${type} and a byte`).toBe(false);
  }
});

test('a health report with the unused flag of 0.7 is read as one without it', () => {
  const space = { capacityBytes: 1, safeCapacityBytes: 2, diskCapacityBytes: 3, quotaBytes: 4, rejectedBytes: 5 };
  const message = { ...anyMessageOfType(new Prng(seed, 'flag'), 'health', 1n, 2n), appliedTerm: 1, space, wallMs: 1 };
  const bytes = encodePeerMessage(message);
  expect(decodePeerMessage(Buffer.concat([bytes, Buffer.of(0)]), true)).toEqual({ ok: true, message });
  expect(decodePeerMessage(bytes, true)).toEqual({ ok: true, message });
});

test('200,000 mutated messages never throw, and those that decode can be encoded', () => {
  const prng = new Prng(seed, 'codec fuzz');
  const runs = Number(process.env['FUZZ'] ?? 200_000);
  const pool = Array.from({ length: 500 }, () => encodePeerMessage(anyMessage(prng)));
  let decodedCount = 0;
  for (let i = 0; i < runs; i++) {
    const bytes = mutate(prng, pool[i % pool.length]!, pool);
    try {
      const decoded = decodePeerMessage(bytes, prng.chance(0.5));
      if (!decoded.ok) continue;
      decodedCount++;
      encodePeerMessage(decoded.message);
    } catch (error) {
      throw new Error(`seed ${seed} round ${i}: ${bytes.toString('hex')}`, { cause: error });
    }
  }
  expect(decodedCount).toBeGreaterThan(0);
  expect(decodedCount).toBeLessThan(runs);
});

function mutate(prng: Prng, original: Buffer, pool: readonly Buffer[]): Buffer {
  let bytes = Buffer.from(original);
  for (let edits = prng.between(1, 4); edits > 0; edits--) {
    const offset = prng.below(bytes.length + 1);
    switch (prng.below(6)) {
      case 0:
        if (offset < bytes.length) bytes[offset] = bytes[offset]! ^ (1 << prng.below(8));
        break;
      case 1:
        if (offset < bytes.length) bytes[offset] = prng.pick([0, 1, 0x7f, 0x80, 0xff]);
        break;
      case 2:
        bytes = bytes.subarray(0, offset);
        break;
      case 3:
        bytes = Buffer.concat([bytes.subarray(0, offset), anyBytes(prng, 8), bytes.subarray(offset)]);
        break;
      case 4:
        bytes = Buffer.concat([bytes.subarray(0, offset), Buffer.alloc(prng.below(12), 0xff), bytes.subarray(offset)]);
        break;
      default: {
        const other = prng.pick(pool);
        bytes = Buffer.concat([bytes.subarray(0, offset), other.subarray(prng.below(other.length + 1))]);
      }
    }
  }
  return bytes;
}

test('an announced length allocates nothing', () => {
  const emptyAppend = encodePeerMessage({
    type: 'append',
    from: 1n,
    to: 2n,
    term: 1,
    prevIndex: 0,
    prevTerm: 0,
    entries: [],
    commit: 0,
    round: 0,
  });
  // The list's length, 0 so far, is the last byte: announce 2^48 entries.
  const forged = Buffer.concat([emptyAppend.subarray(0, -1), Buffer.from('ffffffffffff3f', 'hex'), Buffer.alloc(64)]);
  const before = process.memoryUsage().rss;
  for (let i = 0; i < 1_000; i++) expect(decodePeerMessage(forged, false).ok).toBe(false);
  expect(process.memoryUsage().rss - before).toBeLessThan(64 * 1024 * 1024);
});

test('a payload is a view of an owned body and a copy of a borrowed one', () => {
  const payload = Buffer.alloc(20_000, 7);
  const entries = [{ index: 1, term: 1, kind: 'commands' as const, payload }];
  const fields = { from: 1n, to: 2n, term: 1, prevIndex: 0, prevTerm: 0, commit: 0, round: 0 };
  const body = encodePeerMessage({ type: 'append', ...fields, entries });
  for (const owned of [true, false]) {
    const decoded = decodePeerMessage(body, owned);
    if (!decoded.ok || decoded.message.type !== 'append') throw new Error('decodes');
    const actual = decoded.message.entries[0]!.payload;
    expect(Buffer.compare(actual, payload)).toBe(0);
    expect(actual.buffer === body.buffer).toBe(owned);
  }
});

test('the size estimate is at least half the encoded size', () => {
  const prng = new Prng(seed, 'codec sizes');
  for (let i = 0; i < 2_000; i++) {
    const message = anyMessage(prng);
    expect(estimateMessageBytes(message) * 2).toBeGreaterThanOrEqual(encodePeerMessage(message).length);
  }
});
