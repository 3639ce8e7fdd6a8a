/**
 * Sends and receives snapshots on a dedicated connection: a header, chunks, an end frame, and the receiver's
 * confirmation that the snapshot is verified and installed. Backpressure keeps a snapshot from filling memory or
 * delaying heartbeats. An interrupted stream is discarded, so a snapshot is installed completely or not at all.
 * Invariants: R11 (atomic snapshot installation).
 *
 * A snapshot consists of the backend's records. Error texts on the wire call a snapshot an "image". Both ends handle
 * one frame per event loop iteration, so a heartbeat waits for one frame at most.
 */

import { setImmediate as yieldToEventLoop } from 'node:timers/promises';
import { peerFrameBytesMax, snapshotFrameBytesMax } from '../../base/limits.ts';
import type { MemberId } from '../../core/raft/entry.ts';
import type { SnapshotHeader } from '../../core/raft/message.ts';
import type { RecordOrPack } from '../../core/store/backend.ts';
import { countRecords } from '../../core/store/records/contiguous-record.ts';
import { RecordPack } from '../../core/store/records/record-pack.ts';
import { unpackRecords } from '../../core/store/records/version-pack.ts';
import { onAbort } from './abort.ts';
import type { Channel } from './channel.ts';
import { dial, type PeerContext } from './dial.ts';
import type { PeerEndpoints } from './endpoints.ts';
import { newRejection, type Rejection, readRejection } from './handshake/rejection.ts';
import type { ByteWriter } from './wire/byte-writer.ts';
import { Fragmenter } from './wire/fragments.ts';
import { type Frame, type FrameBytes, type FrameType, FrameWriter, seal } from './wire/frame.ts';
import {
  readSnapshotEnd,
  readSnapshotHeader,
  readSnapshotPacks,
  readSnapshotRecords,
  snapshotRecordBytes,
  writeSnapshotEnd,
  writeSnapshotHeader,
  writeSnapshotPacks,
  writeSnapshotRecords,
} from './wire/snapshot-codec.ts';

/** Stores incoming snapshots, one at a time. Each successful `begin` is followed by one `end` or `abort`. */
export interface SnapshotReceiver {
  /** An exception rejects the stream, and its message goes to the sender. */
  begin(header: SnapshotHeader): void | Promise<void>;
  /** Chunks arrive in key order, each after the previous call has finished. */
  chunk(records: readonly RecordOrPack[]): void | Promise<void>;
  /** Verifies and stages the records. If the snapshot is invalid, it cleans up and throws. */
  end(): Promise<void>;
  /** Resolves when the staged snapshot has been installed or discarded. */
  settled(): Promise<void>;
  /** The stream broke: discard its data. */
  abort(): void | Promise<void>;
}

export interface SnapshotSendResult {
  readonly ok: boolean;
  /** Reason for the log. */
  readonly reason: string;
  readonly bytes: number;
}

/** Unsent bytes at which the sender pauses. */
const bufferedBytesMax = 2 * snapshotFrameBytesMax;

/** Sends a snapshot to `header.to`, at any of its URLs. Ends `chunks` early if the stream breaks. Never rejects. */
export async function sendSnapshot(
  context: PeerContext,
  peer: PeerEndpoints,
  header: SnapshotHeader,
  chunks: AsyncIterable<readonly RecordOrPack[]>,
  signal: AbortSignal,
): Promise<SnapshotSendResult> {
  const result = await dial(context, peer, 'snapshot', signal);
  if (result.type !== 'open') {
    return { ok: false, reason: result.type === 'failed' ? result.reason : result.rejection.text, bytes: 0 };
  }
  const { channel } = result;
  const removeListener = onAbort(signal, () => channel.destroy('stopped'));
  try {
    const reason = await writeStream(channel, header, chunks, context.timings);
    return { ok: reason === undefined, reason: reason ?? '', bytes: channel.sentBytes };
  } catch (error) {
    return { ok: false, reason: error instanceof Error ? error.message : String(error), bytes: channel.sentBytes };
  } finally {
    removeListener();
    channel.destroy('snapshot over');
  }
}

/** Returns undefined if the receiver accepted the snapshot, and otherwise the reason. */
async function writeStream(
  channel: Channel,
  header: SnapshotHeader,
  chunks: AsyncIterable<readonly RecordOrPack[]>,
  { snapshotInstallMs }: PeerContext['timings'],
): Promise<string | undefined> {
  // Reads while writing, so that a rejection ends the stream at once.
  let hasResponse = false;
  const response = channel.read().then((frame) => {
    hasResponse = true;
    return frame;
  });
  const writer = new FrameWriter();
  channel.write('snapshotHead', (out) => writeSnapshotHeader(out, header));
  let recordCount = 0;
  const isInterrupted = (): boolean => hasResponse || channel.closeReason !== undefined;
  for await (const chunk of chunks) {
    for (const item of chunk) recordCount += countRecords(item);
    for (const frame of encodeChunk(writer, chunk)) {
      channel.send([frame]);
      await yieldToEventLoop();
      if (channel.bufferedBytes >= bufferedBytesMax) await channel.drained();
      if (isInterrupted()) break;
    }
    if (isInterrupted()) break;
  }
  if (!hasResponse) channel.write('snapshotEnd', (out) => writeSnapshotEnd(out, recordCount));
  const timer = setTimeout(
    () => channel.destroy('the receiver did not confirm the snapshot in time'),
    snapshotInstallMs,
  );
  const frame = await response;
  clearTimeout(timer);
  if (frame?.type === 'snapshotTaken') return undefined;
  if (frame?.type === 'refusal') return readRejection(frame.body)?.text ?? 'refused';
  return channel.closeReason ?? 'unexpected response';
}

/** A chunk that consists of packs is sent unchanged, and any other as individual records. */
function* encodeChunk(writer: FrameWriter, chunk: readonly RecordOrPack[]): Generator<FrameBytes> {
  const encode = (type: FrameType, fill: (out: ByteWriter) => void): Iterable<FrameBytes> =>
    sealOrFragment(writer.unsealed(type, fill));
  if (chunk.every((item) => item instanceof RecordPack)) {
    for (const group of splitRecords(chunk)) yield* encode('snapshotPack', (out) => writeSnapshotPacks(out, group));
  } else {
    for (const group of splitRecords(unpackRecords(chunk))) {
      yield* encode('snapshotChunk', (out) => writeSnapshotRecords(out, group));
    }
  }
}

/** Yields the frame with its checksum, or its fragments if it exceeds the frame size limit. */
function* sealOrFragment(frame: FrameBytes): Generator<FrameBytes> {
  if (frame.bytes <= peerFrameBytesMax) return yield seal(frame);
  const fragmenter = new Fragmenter(frame);
  for (let fragment = fragmenter.next(); fragment !== undefined; fragment = fragmenter.next()) yield fragment;
}

/** Splits records into groups that fit a frame, with at least one record or pack each. */
function* splitRecords<Item extends RecordOrPack>(records: readonly Item[]): Generator<readonly Item[]> {
  let start = 0;
  let bytes = 0;
  for (let i = 0; i < records.length; i++) {
    const size = snapshotRecordBytes(records[i] as Item);
    if (i > start && bytes + size > snapshotFrameBytesMax) {
      yield records.slice(start, i);
      start = i;
      bytes = 0;
    }
    bytes += size;
  }
  if (start < records.length) yield records.slice(start);
}

interface ActiveStream {
  readonly from: MemberId;
  readonly term: number;
  readonly channel: Channel;
  readonly finished: Promise<void>;
}

/** The receiving end, for one stream at a time. A newer term, or a retry by the same sender, ends the current one. */
export class SnapshotAcceptor {
  readonly #self: MemberId;
  readonly #receiver: SnapshotReceiver;
  #current: ActiveStream | undefined;

  constructor(self: MemberId, receiver: SnapshotReceiver) {
    this.#self = self;
    this.#receiver = receiver;
  }

  /** Receives a stream from `member`, after the handshake. Resolves with the rejection, if any. The caller responds. */
  async run(channel: Channel, member: MemberId): Promise<Rejection | undefined> {
    const frame = await channel.read();
    if (frame === undefined) return newRejection('badMessage', channel.closeReason ?? 'closed');
    const header = frame.type === 'snapshotHead' ? readSnapshotHeader(frame.body) : undefined;
    if (header === undefined) return newRejection('badMessage', 'a snapshot stream begins with its head');
    if (header.from !== member || header.to !== this.#self) {
      return newRejection('badMessage', 'snapshot of another member');
    }
    // Another waiting stream may take over while this one waits, so the test is repeated.
    while (this.#current !== undefined) {
      const { from, term } = this.#current;
      const supersedes = header.term > term || (header.from === from && header.term === term);
      if (!supersedes) return newRejection('busy', `a snapshot of term ${term} is being received`);
      this.#current.channel.destroy('a newer snapshot stream took over');
      await this.#current.finished;
    }
    let resolveFinished = (): void => {};
    const finished = new Promise<void>((resolve) => {
      resolveFinished = resolve;
    });
    this.#current = { from: header.from, term: header.term, channel, finished };
    try {
      return await this.#receive(channel, header);
    } finally {
      this.#current = undefined;
      resolveFinished();
    }
  }

  async #receive(channel: Channel, header: SnapshotHeader): Promise<Rejection | undefined> {
    try {
      await this.#receiver.begin(header);
    } catch (error) {
      return newRejection('busy', error instanceof Error ? error.message : 'not now');
    }
    try {
      const failure = await this.#receiveChunks(channel);
      if (failure !== undefined) {
        await this.#receiver.abort();
        return newRejection('badMessage', failure);
      }
    } catch (error) {
      await this.#receiver.abort();
      return newRejection('badMessage', error instanceof Error ? error.message : 'the image was not taken');
    }
    try {
      await this.#receiver.end();
      // Installing may be slow. Until the snapshot is confirmed, the sender retains the subsequent log and sends no
      // other snapshot.
      await Promise.race([this.#receiver.settled(), channel.stopped]);
      return undefined;
    } catch (error) {
      return newRejection('badMessage', error instanceof Error ? error.message : 'the image is damaged');
    }
  }

  /** Passes chunks to the receiver until the end frame. Returns an error text unless all arrived. */
  async #receiveChunks(channel: Channel): Promise<string | undefined> {
    let recordCount = 0;
    for (;;) {
      const frame = await channel.read();
      if (frame === undefined) return channel.closeReason ?? 'closed';
      if (frame.type === 'snapshotEnd') {
        return readSnapshotEnd(frame.body) === recordCount ? undefined : 'records are missing';
      }
      const chunk = decodeChunk(frame);
      if (chunk === undefined) return `unexpected ${frame.type} frame`;
      for (const item of chunk) recordCount += countRecords(item);
      await this.#receiver.chunk(chunk);
      await yieldToEventLoop();
    }
  }
}

function decodeChunk({ type, body, owned }: Frame): readonly RecordOrPack[] | undefined {
  if (type === 'snapshotPack') return readSnapshotPacks(body, owned);
  return type === 'snapshotChunk' ? readSnapshotRecords(body, owned) : undefined;
}
