/**
 * Streams an image to a member on its own connection: head, chunks, end, and the receiver's confirmation that all is verified and in use.
 * Owns both ends of the stream; others read and stage the image. Each side writes only as fast as the other reads, so a snapshot neither
 * fills memory nor delays heartbeats. An interrupted stream is discarded. Invariants: R11 (all or nothing).
 */

import { peerFrameBytesMax, snapshotFrameBytesMax } from '../base/limits.ts';
import type { SnapshotHead } from '../raft/message.ts';
import { unpacked } from '../state/version-pack.ts';
import type { MemberId } from '../store/entry.ts';
import type { ImagePiece } from '../store/image.ts';
import { countOfPiece } from '../store/joined-record.ts';
import { RecordPack } from '../store/record-pack.ts';
import type { Channel } from './channel.ts';
import { type Dialer, dial } from './dial.ts';
import { type Frame, type FrameBytes, FrameWriter, seal } from './frame.ts';
import type { Hello } from './hello.ts';
import { Parts } from './parts.ts';
import type { Place } from './place.ts';
import { type Refusal, readRefusal, refusal, writeRefusal } from './refusal.ts';
import {
  readSnapshotEnd,
  readSnapshotHead,
  readSnapshotPacks,
  readSnapshotRecords,
  snapshotRecordBytes,
  writeSnapshotEnd,
  writeSnapshotHead,
  writeSnapshotPacks,
  writeSnapshotRecords,
} from './snapshot-codec.ts';

/** The destination of a leader's image. One stream at a time. Each successful `begin` is followed by one `end` or `abort`. */
export interface SnapshotReceiver {
  /** Prepares for a stream. An exception refuses it, and its message goes to the sender, whose data format this is. */
  begin(head: SnapshotHead, dataFormat: number): void | Promise<void>;
  /** In key order. The next chunk waits for this one. */
  chunk(records: readonly ImagePiece[]): void | Promise<void>;
  /** All records have arrived: verify and stage them. Throws for a bad image, and then cleans up itself. */
  end(): Promise<void>;
  /** Resolves when the staged image is in use, or is not wanted. */
  settled(): Promise<void>;
  /** The stream broke: discard its data. */
  abort(): void | Promise<void>;
}

/** The result of a stream for its sender. */
export interface SnapshotSent {
  readonly ok: boolean;
  /** Reason for the log. */
  readonly why: string;
  readonly bytes: number;
}

/** Unsent bytes at which the sender pauses. */
const aheadBytesMax = 2 * snapshotFrameBytesMax;

/** Sends an image to `head.to`, at any of its URLs. Ends `chunks` early if the stream breaks. Never rejects. */
export async function sendSnapshot(
  dialer: Dialer,
  peer: Place,
  head: SnapshotHead,
  chunks: AsyncIterable<readonly ImagePiece[]>,
  signal: AbortSignal,
): Promise<SnapshotSent> {
  const dialed = await dial(dialer, peer, 'snapshot', signal);
  if (dialed.type !== 'open') {
    return { ok: false, why: dialed.type === 'failed' ? dialed.why : dialed.refusal.text, bytes: 0 };
  }
  const { channel, answer } = dialed;
  const stop = (): void => channel.end('stopped');
  signal.addEventListener('abort', stop, { once: true });
  if (signal.aborted) stop();
  try {
    const why = await stream(channel, answer, head, chunks, dialer.timings);
    return { ok: why === undefined, why: why ?? '', bytes: channel.bytes.sent };
  } catch (error) {
    return { ok: false, why: error instanceof Error ? error.message : String(error), bytes: channel.bytes.sent };
  } finally {
    signal.removeEventListener('abort', stop);
    channel.end('snapshot over');
  }
}

/** Undefined if the receiver took it, else the reason. */
async function stream(
  channel: Channel,
  { joinedBytesMax, takesPacks = false }: Hello,
  head: SnapshotHead,
  chunks: AsyncIterable<readonly ImagePiece[]>,
  { snapshotTakenMs }: Dialer['timings'],
): Promise<string | undefined> {
  // Reads while writing, so that a refusal ends the stream at once.
  let answered = false;
  const verdict = channel.read().then((frame) => {
    answered = true;
    return frame;
  });
  const writer = new FrameWriter();
  channel.write('snapshotHead', (to) => writeSnapshotHead(to, head));
  let records = 0;
  for await (const chunk of chunks) {
    for (const piece of chunk) records += countOfPiece(piece);
    for (const frame of framesOf(writer, chunk, takesPacks)) {
      if (frame.bytes > Math.max(peerFrameBytesMax, joinedBytesMax)) {
        throw new Error('its release takes no value of this size: upgrade it');
      }
      for (const piece of sendable(frame)) {
        channel.send([piece]);
        await nextTurn();
        if (channel.waitingBytes >= aheadBytesMax) await channel.drained();
        if (answered || channel.why !== undefined) break;
      }
      if (answered || channel.why !== undefined) break;
    }
    if (answered || channel.why !== undefined) break;
  }
  if (!answered) channel.write('snapshotEnd', (to) => writeSnapshotEnd(to, { records }));
  const timer = setTimeout(() => channel.end('the receiver did not take the snapshot in time'), snapshotTakenMs);
  const frame = await verdict;
  clearTimeout(timer);
  if (frame?.type === 'snapshotTaken') return undefined;
  if (frame?.type === 'refusal') return readRefusal(frame.body)?.text ?? 'refused';
  return channel.why ?? 'unexpected answer';
}

/** A chunk of packs goes as it is, if the receiver takes them. */
function* framesOf(writer: FrameWriter, chunk: readonly ImagePiece[], takesPacks: boolean): Generator<FrameBytes> {
  if (takesPacks && chunk.every((piece) => piece instanceof RecordPack))
    for (const part of cut(chunk)) yield writer.unsealed('snapshotPack', (to) => writeSnapshotPacks(to, part));
  else
    for (const part of cut(unpacked(chunk)))
      yield writer.unsealed('snapshotChunk', (to) => writeSnapshotRecords(to, part));
}

/** The frame, or its parts if it is a record too long for one. */
function* sendable(frame: FrameBytes): Generator<FrameBytes> {
  if (frame.bytes <= peerFrameBytesMax) return yield seal(frame);
  const parts = new Parts(frame);
  for (let part = parts.next(); part !== undefined; part = parts.next()) yield part;
}

/** Parts of at most a frame's size, with at least one record or pack each. */
function* cut<Piece extends ImagePiece>(records: readonly Piece[]): Generator<readonly Piece[]> {
  let start = 0;
  let bytes = 0;
  for (let i = 0; i < records.length; i++) {
    const more = snapshotRecordBytes(records[i] as Piece);
    if (i > start && bytes + more > snapshotFrameBytesMax) {
      yield records.slice(start, i);
      start = i;
      bytes = 0;
    }
    bytes += more;
  }
  if (start < records.length) yield records.slice(start);
}

type Sender = Pick<Hello, 'member' | 'dataFormat'>;

interface Intake {
  readonly from: MemberId;
  readonly term: number;
  readonly channel: Channel;
  readonly over: Promise<void>;
}

/** The receiving end, for one stream at a time. A newer term, or a retry by the same sender, ends the current one. */
export class SnapshotIntake {
  readonly #self: MemberId;
  readonly #receiver: SnapshotReceiver;
  readonly #closeMs: number;
  #current: Intake | undefined;

  constructor(self: MemberId, receiver: SnapshotReceiver, closeMs: number) {
    this.#self = self;
    this.#receiver = receiver;
    this.#closeMs = closeMs;
  }

  /** Runs a stream from `sender` to its end, after the handshake. Resolves with the refusal, if any. */
  async run(channel: Channel, sender: Sender): Promise<Refusal | undefined> {
    const refused = await this.#admit(channel, sender);
    if (refused === undefined) {
      channel.write('snapshotTaken', () => {});
      channel.finish('snapshot taken', this.#closeMs);
    } else if (channel.why === undefined) {
      channel.write('refusal', (writer) => writeRefusal(writer, refused));
      channel.finish(refused.text, this.#closeMs);
    }
    return refused;
  }

  async #admit(channel: Channel, { member, dataFormat }: Sender): Promise<Refusal | undefined> {
    const frame = await channel.read();
    if (frame === undefined) return refusal('badMessage', channel.why ?? 'closed');
    const head = frame.type === 'snapshotHead' ? readSnapshotHead(frame.body) : undefined;
    if (head === undefined) return refusal('badMessage', 'a snapshot stream begins with its head');
    if (head.from !== member || head.to !== this.#self) return refusal('badMessage', 'snapshot of another member');
    while (this.#current !== undefined) {
      const { from, term } = this.#current;
      const wins = head.term > term || (head.from === from && head.term === term);
      if (!wins) return refusal('busy', `a snapshot of term ${term} is being received`);
      this.#current.channel.end('a newer snapshot stream took over');
      await this.#current.over;
    }
    let isOver = (): void => {};
    const over = new Promise<void>((resolve) => {
      isOver = resolve;
    });
    this.#current = { from: head.from, term: head.term, channel, over };
    try {
      return await this.#receive(channel, head, dataFormat);
    } finally {
      this.#current = undefined;
      isOver();
    }
  }

  async #receive(channel: Channel, head: SnapshotHead, dataFormat: number): Promise<Refusal | undefined> {
    try {
      await this.#receiver.begin(head, dataFormat);
    } catch (error) {
      return refusal('busy', error instanceof Error ? error.message : 'not now');
    }
    try {
      const broken = await this.#chunks(channel);
      if (broken !== undefined) {
        await this.#receiver.abort();
        return refusal('badMessage', broken);
      }
    } catch (error) {
      await this.#receiver.abort();
      return refusal('badMessage', error instanceof Error ? error.message : 'the image was not taken');
    }
    try {
      await this.#receiver.end();
      // Loading it may take long. Until then the sender keeps the log that follows, and tries no other image.
      await Promise.race([this.#receiver.settled(), channel.stopped]);
      return undefined;
    } catch (error) {
      return refusal('badMessage', error instanceof Error ? error.message : 'the image is damaged');
    }
  }

  /** Passes chunks on until the end mark. Undefined if all arrived, else the reason. */
  async #chunks(channel: Channel): Promise<string | undefined> {
    let records = 0;
    for (;;) {
      const frame = await channel.read();
      if (frame === undefined) return channel.why ?? 'closed';
      if (frame.type === 'snapshotEnd') {
        return readSnapshotEnd(frame.body)?.records === records ? undefined : 'records are missing';
      }
      const chunk = piecesIn(frame);
      if (chunk === undefined) return `unexpected ${frame.type} frame`;
      for (const piece of chunk) records += countOfPiece(piece);
      await this.#receiver.chunk(chunk);
      await nextTurn();
    }
  }
}

function piecesIn({ type, body, owned }: Frame): readonly ImagePiece[] | undefined {
  if (type === 'snapshotPack') return readSnapshotPacks(body, owned);
  return type === 'snapshotChunk' ? readSnapshotRecords(body, owned) : undefined;
}

/** Lets other pending work run first. Both ends handle one frame per turn of the event loop, so a heartbeat waits for one frame at most. */
function nextTurn(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}
