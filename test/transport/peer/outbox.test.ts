/** The order in which a receiver gets the messages of an outbox. */
import { expect, test } from 'vitest';
import { peerFrameBytesMax, peerQueueBytesMax } from '../../../src/base/limits.ts';
import { Prng } from '../../../src/base/prng.ts';
import type { PeerMessage } from '../../../src/core/node/peer-message.ts';
import { Outbox } from '../../../src/transport/peer/outbox.ts';
import { Reassembler } from '../../../src/transport/peer/wire/fragments.ts';
import { FrameParser } from '../../../src/transport/peer/wire/frame.ts';
import { decodePeerMessage } from '../../../src/transport/peer/wire/message-codec.ts';

const envelope = { from: 1n, to: 2n, term: 1 };

function append(index: number, bytes: number): PeerMessage {
  const entries = [{ index, term: 1, kind: 'commands' as const, payload: Buffer.alloc(bytes, index) }];
  return { type: 'append', ...envelope, prevIndex: index - 1, prevTerm: 0, entries, commit: 0, round: 0 };
}

function forwardQueries(count: number): PeerMessage {
  const queries = Array.from({ length: count }, (_, seq) => ({ seq, kind: 'keepAlive' as const, id: 7n }));
  return { type: 'forwardQueries', ...envelope, boot: 1, queries };
}

/** An outbox and its receiver. */
class Pipe {
  readonly outbox = new Outbox();
  readonly received: PeerMessage[] = [];
  readonly #parser = new FrameParser(peerFrameBytesMax);
  readonly #reassembler = new Reassembler();

  push(message: PeerMessage, bytesMax = peerQueueBytesMax): boolean {
    return this.outbox.push(message, bytesMax);
  }

  /** Returns the bytes transferred. */
  transfer(bytesMax = Number.POSITIVE_INFINITY, bulkBytesMax = bytesMax): number {
    const bytes = Buffer.concat(this.outbox.take(bytesMax, bulkBytesMax).flatMap(({ pieces }) => pieces));
    this.#parser.push(bytes);
    for (let next = this.#parser.next(); next !== undefined; next = this.#parser.next()) {
      const frame = typeof next !== 'string' && next.type === 'part' ? this.#reassembler.push(next.body) : next;
      if (typeof frame === 'string') throw new Error(frame);
      if (frame === undefined) continue;
      const decoded = decodePeerMessage(frame.body, frame.owned);
      if (!decoded.ok) throw new Error(decoded.reason);
      this.received.push(decoded.message);
    }
    return bytes.length;
  }

  get types(): string[] {
    return this.received.map(({ type }) => type);
  }
}

const replyFields = { accepted: true, match: 1, hintIndex: 0, hintTerm: 0, needsSnapshot: false, round: 1 };
const renewalPath: readonly PeerMessage[] = [
  forwardQueries(1),
  { type: 'heartbeat', ...envelope, commit: 0, round: 1 },
  { type: 'heartbeatReply', ...envelope, round: 1, needsSnapshot: false },
  // Commits the clear of a checkpoint.
  { type: 'appendReply', ...envelope, ...replyFields },
  { type: 'forwardReplies', ...envelope, boot: 1, responses: [{ seq: 1, type: 'gone' }] },
  { type: 'roundRequest', ...envelope, boot: 1, context: 1 },
  { type: 'roundReply', ...envelope, boot: 1, context: 1, index: 1 },
];

test.each([100, 100_000, 1_000_000])('renewals and rounds overtake appends and commands of %i bytes', (bytes) => {
  const pipe = new Pipe();
  pipe.push(append(1, bytes));
  pipe.push({ type: 'forwardCommands', ...envelope, boot: 1, batch: 1, commands: [Buffer.alloc(bytes)] });
  for (const message of renewalPath) pipe.push(message);
  pipe.transfer();
  expect(pipe.types).toEqual([...renewalPath.map(({ type }) => type), 'append', 'forwardCommands']);
});

test('a queue that is full of appends accepts a renewal, and a full window does not hold it', () => {
  const pipe = new Pipe();
  for (const bytes of [100_000, 1_000, 0]) while (pipe.push(append(1, bytes), 1_000_000));
  expect(pipe.push(forwardQueries(100), 1_000_000)).toBe(true);
  pipe.transfer(1_000_000, 0);
  expect(pipe.types).toEqual(['forwardQueries']);
});

test('timeoutNow stays behind the TTLs that the successor needs', () => {
  const pipe = new Pipe();
  pipe.push({ type: 'ttlTransfer', ...envelope, index: 1, entryTerm: 1, leases: Buffer.alloc(1_000_000) });
  pipe.transfer(1);
  pipe.push({ type: 'timeoutNow', ...envelope });
  pipe.transfer();
  expect(pipe.types).toEqual(['ttlTransfer', 'timeoutNow']);
});

test('a large batch of renewals can be sent between the fragments of an append', () => {
  const pipe = new Pipe();
  pipe.push(append(1, 1_000_000));
  pipe.transfer(1);
  pipe.push(forwardQueries(20_000));
  pipe.transfer();
  expect(pipe.types).toEqual(['forwardQueries', 'append']);
});

test('appends of any size arrive intact and in order, and exceed the window by a few kilobytes at most', () => {
  const prng = new Prng(1, 'outbox');
  const pipe = new Pipe();
  const sizes = Array.from({ length: 300 }, () => prng.below(prng.pick([100, 5_000, 20_000, 300_000])));
  const transfer = (): void => {
    const windowBytes = prng.between(1, prng.pick([5_000, 200_000]));
    expect(pipe.transfer(peerQueueBytesMax, windowBytes)).toBeLessThan(windowBytes + 5_000);
  };
  for (const [i, bytes] of sizes.entries()) {
    pipe.push(append(i + 1, bytes));
    if (prng.below(2) === 0) transfer();
  }
  while (pipe.outbox.messages > 0) transfer();
  expect(pipe.outbox.bytes).toBe(0);
  const payloads = pipe.received.flatMap((message) => (message.type === 'append' ? [message.entries[0]!.payload] : []));
  const differences = payloads.map((payload, i) => Buffer.compare(payload, Buffer.alloc(sizes[i]!, i + 1)));
  expect(differences).toEqual(sizes.map(() => 0));
});
