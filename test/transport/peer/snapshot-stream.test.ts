/** @module-tag slow */
import { existsSync, readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { snapshotFrameBytesMax } from '../../../src/base/limits.ts';
import { Prng } from '../../../src/base/prng.ts';
import type { SnapshotHeader } from '../../../src/core/raft/message.ts';
import type { BackendRecord } from '../../../src/core/store/backend.ts';
import {
  readSnapshotEnd,
  readSnapshotHeader,
  readSnapshotRecords,
  writeSnapshotEnd,
  writeSnapshotHeader,
  writeSnapshotRecords,
} from '../../../src/transport/peer/wire/snapshot-codec.ts';
import { startPair, TestMember, until } from './member.ts';
import { anyBytes } from './messages.ts';
import { encodeFrame, encodeHandshake, RawPeer } from './raw.ts';

const seed = Number(process.env['SEED'] ?? 1);

function makeHeader(from: bigint, to: bigint, term: number): SnapshotHeader {
  return { from, to, term, meta: { index: 1000, term: 3, configuration: { voters: [1n, 2n, 3n], learners: [4n] } } };
}

function makeRecords(prng: Prng, count: number, valueBytesMax: number): BackendRecord[] {
  return Array.from({ length: count }, (_, i) => {
    const key = Buffer.alloc(8);
    key.writeUInt32BE(i, 4);
    return { key, value: anyBytes(prng, valueBytesMax) };
  });
}

async function* toChunks(records: readonly BackendRecord[], size: number): AsyncGenerator<readonly BackendRecord[]> {
  for (let i = 0; i < records.length; i += size) yield records.slice(i, i + size);
}

/** An endless source of chunks that counts how many were pulled. */
function endless(valueBytes: number) {
  const state = { pulled: 0, ended: false };
  async function* chunks(): AsyncGenerator<readonly BackendRecord[]> {
    try {
      for (;;) {
        state.pulled++;
        yield [{ key: Buffer.from(`k${state.pulled}`), value: Buffer.alloc(valueBytes) }];
      }
    } finally {
      state.ended = true;
    }
  }
  return { state, chunks: chunks() };
}

function sameRecords(received: readonly BackendRecord[], sent: readonly BackendRecord[]): boolean {
  return (
    received.length === sent.length &&
    received.every(
      (record, i) =>
        Buffer.compare(record.key, sent[i]!.key) === 0 && Buffer.compare(record.value, sent[i]!.value) === 0,
    )
  );
}

/** An upper bound on the kernel's send and receive buffers of one connection. */
function kernelBytesMax(): number {
  if (!existsSync('/proc/sys/net/ipv4/tcp_rmem')) return 64 * 1024 * 1024;
  return ['tcp_rmem', 'tcp_wmem']
    .map((name) => Number(readFileSync(`/proc/sys/net/ipv4/${name}`, 'utf8').trim().split(/\s+/)[2]))
    .reduce((sum, bytes) => sum + bytes, 0);
}

test('a snapshot arrives intact and is confirmed', async () => {
  const { a, b } = await startPair();
  const records = makeRecords(new Prng(seed, 'image'), 20_000, 60);
  const sent = await a.peers.sendSnapshot(makeHeader(1n, 2n, 5), toChunks(records, 700));
  expect(sent).toMatchObject({ ok: true, reason: '' });
  expect(b.receiver.log).toEqual(['begin', 'end']);
  expect(b.receiver.header).toEqual(makeHeader(1n, 2n, 5));
  expect(sameRecords(b.receiver.records, records)).toBe(true);
});

test('handles chunks and records larger than a frame, and an empty snapshot', async () => {
  const { a, b } = await startPair();
  const big = Array.from({ length: 5 }, (_, i) => ({
    key: Buffer.of(i),
    value: Buffer.alloc(snapshotFrameBytesMax * (i + 1), i),
  }));
  expect((await a.peers.sendSnapshot(makeHeader(1n, 2n, 5), toChunks(big, 5))).ok).toBe(true);
  expect(sameRecords(b.receiver.records, big)).toBe(true);
  expect((await a.peers.sendSnapshot(makeHeader(1n, 2n, 6), toChunks([], 1))).ok).toBe(true);
  expect(b.receiver.records).toEqual([]);
  const larger = [9, 1, 12].map((mega, i) => ({ key: Buffer.of(i), value: Buffer.alloc(mega * 1024 * 1024, i) }));
  expect((await a.peers.sendSnapshot(makeHeader(1n, 2n, 7), toChunks(larger, 3))).ok).toBe(true);
  expect(sameRecords(b.receiver.records, larger)).toBe(true);
});

test('a stream interrupted at any byte is discarded, and the sender sees the failure', async () => {
  const { a, b, ab } = await startPair();
  const records = makeRecords(new Prng(seed, 'cuts'), 300, 200);
  const prng = new Prng(seed, 'where');
  for (let round = 0; round < 25; round++) {
    // The proxy counts the bytes of all connections, including pings, so the offset is approximate.
    const bytes = round < 5 ? 60 + round * 20 : prng.between(200, 30_000);
    const begun = b.receiver.log.filter((line) => line === 'begin').length;
    const completed = b.receiver.log.filter((line) => line === 'end').length;
    ab.cutAfter('up', bytes);
    const sent = await a.peers.sendSnapshot(makeHeader(1n, 2n, 10 + round), toChunks(records, 10));
    if (sent.ok) continue;
    const opened = b.receiver.log.filter((line) => line === 'begin').length > begun;
    if (opened) await until(`forgotten, seed ${seed} round ${round}`, () => b.receiver.log.at(-1) === 'abort');
    expect(b.receiver.log.filter((line) => line === 'end').length).toBe(completed);
    await until('the link is back', () => a.outgoing(2n).up);
  }
  expect(b.receiver.log.filter((line) => line === 'abort').length).toBeGreaterThan(5);
  ab.heal();
  expect((await a.peers.sendSnapshot(makeHeader(1n, 2n, 99), toChunks(records, 10))).ok).toBe(true);
  expect(sameRecords(b.receiver.records, records)).toBe(true);
});

test('the sender reads its source no faster than the receiver consumes', async () => {
  const { a, b } = await startPair();
  let open = (): void => {};
  const closed = new Promise<void>((resolve) => {
    open = resolve;
  });
  b.receiver.gate = () => closed;
  const { state, chunks } = endless(200_000);
  const sent = a.peers.sendSnapshot(makeHeader(1n, 2n, 5), chunks);
  let before = -1;
  // Waits until the count is stable for several keepalive intervals.
  for (let quiet = 0; quiet < 50; quiet = state.pulled === before ? quiet + 1 : 0) {
    before = state.pulled;
    await new Promise((resolve) => setTimeout(resolve, 5));
  }
  // In flight are the kernel buffers of two hops, and a little in the sender and the proxy.
  expect(state.pulled * 200_000).toBeLessThan(2 * kernelBytesMax() + 2 * 1024 * 1024);
  open();
  await until('more is pulled', () => state.pulled > before + 20);
  await a.peers.close();
  expect((await sent).ok).toBe(false);
  expect(state.ended).toBe(true);
  await until('discarded', () => b.receiver.log.at(-1) === 'abort');
});

test('messages pass while a snapshot streams: each waits for a few of its frames at most', async () => {
  const { a, b } = await startPair();
  let frames = 0;
  b.receiver.gate = () => {
    frames++;
    b.receiver.records = [];
    return Promise.resolve();
  };
  const { chunks } = endless(snapshotFrameBytesMax - 100);
  const sent = a.peers.sendSnapshot(makeHeader(1n, 2n, 5), chunks);
  await until('it streams', () => frames > 20);
  const waits: number[] = [];
  for (let i = 0; i < 100; i++) {
    const before = frames;
    await new Promise<void>((resolve) => {
      b.onMessage = () => {
        waits.push(frames - before);
        resolve();
      };
      a.sendNumber(2n, i);
    });
  }
  // A message takes a few event loop iterations through the proxy, and each handles one frame.
  expect(Math.max(...waits)).toBeLessThanOrEqual(4);
  await a.peers.close();
  await sent;
});

test('both sides abort a stalled stream', async () => {
  const { a, b, ab } = await startPair();
  const { state, chunks } = endless(100_000);
  const sent = a.peers.sendSnapshot(makeHeader(1n, 2n, 5), chunks);
  await until('it streams', () => b.receiver.records.length > 3);
  ab.stall();
  expect((await sent).ok).toBe(false);
  await until('discarded', () => b.receiver.log.at(-1) === 'abort');
  expect(state.ended).toBe(true);
});

test('a stream from another sender replaces the current one only with a newer term', async () => {
  const { b } = await startPair();
  const [a, c] = await Promise.all([1n, 3n].map((id) => TestMember.listening(id, [b.address])));
  a!.peers.start(1);
  c!.peers.start(1);
  b.peers.setPeers([a!.address, c!.address]);
  await until('both are reached', () => b.outgoing(1n).up && b.outgoing(3n).up);
  const first = endless(1_000);
  const running = a!.peers.sendSnapshot(makeHeader(1n, 2n, 5), first.chunks);
  await until('it streams', () => b.receiver.records.length > 3);
  const records = makeRecords(new Prng(seed, 'over'), 50, 20);
  for (const term of [4, 5]) {
    const rejected = await c!.peers.sendSnapshot(makeHeader(3n, 2n, term), toChunks(records, 10));
    expect(rejected).toMatchObject({ ok: false, reason: 'a snapshot of term 5 is being received' });
  }
  expect((await c!.peers.sendSnapshot(makeHeader(3n, 2n, 6), toChunks(records, 10))).ok).toBe(true);
  expect((await running).ok).toBe(false);
  expect(b.receiver.log).toEqual(['begin', 'abort', 'begin', 'end']);
  expect(sameRecords(b.receiver.records, records)).toBe(true);
});

test('a retry by the same sender replaces its earlier stream', async () => {
  const { a, b } = await startPair();
  const first = endless(1_000);
  const running = a.peers.sendSnapshot(makeHeader(1n, 2n, 5), first.chunks);
  await until('it streams', () => b.receiver.records.length > 3);
  expect((await a.peers.sendSnapshot(makeHeader(1n, 2n, 5), toChunks([], 1))).ok).toBe(true);
  expect((await running).ok).toBe(false);
  expect(b.receiver.log).toEqual(['begin', 'abort', 'begin', 'end']);
});

test('a receiver may reject at the beginning, in the middle and at the end', async () => {
  const { a, b } = await startPair();
  b.receiver.beginError = 'installing another';
  const atBegin = await a.peers.sendSnapshot(makeHeader(1n, 2n, 5), endless(1_000).chunks);
  expect(atBegin).toMatchObject({ ok: false, reason: 'installing another' });
  expect(b.receiver.log).toEqual([]);
  b.receiver.beginError = undefined;
  b.receiver.gate = () => Promise.reject(new Error('disk full'));
  const inside = await a.peers.sendSnapshot(makeHeader(1n, 2n, 5), endless(1_000).chunks);
  expect(inside).toMatchObject({ ok: false, reason: 'disk full' });
  expect(b.receiver.log).toEqual(['begin', 'abort']);
  b.receiver.gate = () => Promise.resolve();
  b.receiver.endError = 'digest differs';
  const atEnd = await a.peers.sendSnapshot(makeHeader(1n, 2n, 5), toChunks([], 1));
  expect(atEnd).toMatchObject({ ok: false, reason: 'digest differs' });
});

test('a failing source ends the stream, and the receiver discards it', async () => {
  const { a, b } = await startPair();
  async function* broken(): AsyncGenerator<readonly BackendRecord[]> {
    yield [{ key: Buffer.of(1), value: Buffer.of(2) }];
    throw new Error('unreadable backend');
  }
  expect(await a.peers.sendSnapshot(makeHeader(1n, 2n, 5), broken())).toMatchObject({
    ok: false,
    reason: 'unreadable backend',
  });
  await until('discarded', () => b.receiver.log.at(-1) === 'abort');
  expect(await a.peers.sendSnapshot(makeHeader(1n, 9n, 5), broken())).toMatchObject({
    ok: false,
    reason: 'not a member',
  });
});

test('the sender gets its confirmation only after the snapshot is installed', async () => {
  const { a, b } = await startPair();
  let install = (): void => {};
  b.receiver.installed = new Promise((resolve) => {
    install = resolve;
  });
  let isConfirmed = false;
  const sending = a.peers.sendSnapshot(makeHeader(1n, 2n, 5), toChunks([], 1)).finally(() => {
    isConfirmed = true;
  });
  await until('the end', () => b.receiver.log.at(-1) === 'end');
  // Messages still flow meanwhile.
  a.sendNumber(2n, 1);
  await until('a message', () => b.receivedNumbers().includes(1));
  expect(isConfirmed).toBe(false);
  install();
  expect(await sending).toMatchObject({ ok: true });
});

test('the sender times out if the receiver never finishes', async () => {
  const { a, b } = await startPair({ a: { timings: { snapshotInstallMs: 100 } } });
  let release = (): void => {};
  b.receiver.end = () =>
    new Promise((resolve) => {
      release = resolve;
    });
  const sent = await a.peers.sendSnapshot(makeHeader(1n, 2n, 5), toChunks([], 1));
  expect(sent).toMatchObject({ ok: false, reason: 'the receiver did not confirm the snapshot in time' });
  release();
});

const forged: readonly [string, Buffer][] = [
  ['no header', encodeFrame('snapshotChunk', (to) => writeSnapshotRecords(to, []))],
  ['a malformed header', encodeFrame('snapshotHead', (to) => to.raw(Buffer.of(1, 2, 3)))],
  ['the header of another sender', encodeFrame('snapshotHead', (to) => writeSnapshotHeader(to, makeHeader(3n, 2n, 1)))],
  ['a header for another member', encodeFrame('snapshotHead', (to) => writeSnapshotHeader(to, makeHeader(1n, 3n, 1)))],
  [
    'a message inside',
    Buffer.concat([
      encodeFrame('snapshotHead', (to) => writeSnapshotHeader(to, makeHeader(1n, 2n, 1))),
      encodeFrame('message', (to) => to.u8(1)),
    ]),
  ],
  [
    'malformed records',
    Buffer.concat([
      encodeFrame('snapshotHead', (to) => writeSnapshotHeader(to, makeHeader(1n, 2n, 1))),
      encodeFrame('snapshotChunk', (to) => to.raw(Buffer.of(5, 1))),
    ]),
  ],
  [
    'an end that counts more than came',
    Buffer.concat([
      encodeFrame('snapshotHead', (to) => writeSnapshotHeader(to, makeHeader(1n, 2n, 1))),
      encodeFrame('snapshotEnd', (to) => writeSnapshotEnd(to, 1)),
    ]),
  ],
];

test.each(forged)('a stream with %s is rejected and discarded', async (_, bytes) => {
  const { b } = await startPair();
  const raw = new RawPeer(b.port).send(Buffer.concat([encodeHandshake({ purpose: 'snapshot' }), bytes]));
  await raw.whenClosed();
  expect(raw.rejection?.reason).toBe('badMessage');
  expect(b.receiver.log.filter((line) => line !== 'begin' && line !== 'abort')).toEqual([]);
  expect(b.receiver.log.length % 2).toBe(0);
  expect(b.receiver.records).toEqual([]);
});

test('the decoders never throw on 100,000 mutated frames', () => {
  const prng = new Prng(seed, 'snapshot fuzz');
  const pool = Array.from({ length: 50 }, () =>
    prng
      .pick([
        encodeFrame('snapshotHead', (to) => writeSnapshotHeader(to, makeHeader(prng.uint64(), 2n, prng.uint32()))),
        encodeFrame('snapshotChunk', (to) => writeSnapshotRecords(to, makeRecords(prng, 3, 30))),
        encodeFrame('snapshotEnd', (to) => writeSnapshotEnd(to, prng.uint32())),
      ])
      .subarray(9),
  );
  for (let i = 0; i < 100_000; i++) {
    const bytes = Buffer.from(prng.pick(pool));
    for (let edits = prng.between(1, 3); edits > 0; edits--) bytes[prng.below(bytes.length)] = prng.below(256);
    const cut = prng.chance(0.3) ? bytes.subarray(0, prng.below(bytes.length)) : bytes;
    readSnapshotHeader(cut);
    readSnapshotRecords(cut, prng.chance(0.5));
    readSnapshotEnd(cut);
  }
});
