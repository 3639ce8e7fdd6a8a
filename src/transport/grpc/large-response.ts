/**
 * Sends a large response without blocking other RPCs. It is encoded in chunks, interleaved with other clients' reads
 * and no faster than its client receives it, so only a few chunks are in memory. Compression runs in the thread pool. A
 * very large response is sent uncompressed, which gRPC allows.
 */

import { responsePartBytes, responseStallMsMax } from '../../base/limits.ts';
import type { Scheduler } from '../../platform/scheduler.ts';
import type { Stream } from '../http2/stream.ts';
import { grpcPrefixBytes, type Outgoing, type UnaryResponse } from '../rpc/service.ts';
import type { TransportFailure } from '../rpc/status.ts';
import { canCompressSync, compress } from './compression.ts';

/** No further chunk is encoded while more than this is buffered. */
const bufferedBytesMax = 2 * responsePartBytes;
/** Larger responses are not compressed, because that needs the whole response in memory. */
const compressedBytesMax = 4 * 1024 * 1024;

/** The RPC that the response belongs to. `Call` implements it. */
export interface ResponseTarget extends Outgoing {
  /** The client's address. */
  readonly peer: string;
  /** The RPC has ended, so the rest of the response is not needed. */
  readonly hasEnded: boolean;
  /** A message is only partly written. */
  isMidMessage: boolean;
  /** `tryReserveResponse` charges `bytes` to the send budget, and returns false if they do not fit. */
  readonly connection: {
    readonly options: { readonly scheduler: Scheduler };
    tryReserveResponse(bytes: number): boolean;
  };
  failWith(name: TransportFailure): void;
  /** Resolves when at most `bytes` are buffered. */
  whenWritable(bytes?: number): Promise<void>;
}

/** Resolves when the message is queued on `stream` or the RPC has ended. */
export async function sendLargeResponse(
  response: UnaryResponse,
  call: ResponseTarget,
  stream: Stream,
  useGzip: boolean,
): Promise<void> {
  if (!useGzip || response.length > compressedBytesMax) await sendChunks(response, call, stream);
  else if (response instanceof Uint8Array && canCompressSync(response)) call.write(response);
  else stream.sendRaw(await compress(response instanceof Uint8Array ? response : response.toBytes()));
}

async function sendChunks(response: UnaryResponse, call: ResponseTarget, stream: Stream): Promise<void> {
  if (call.hasEnded) return;
  call.isMidMessage = true;
  const prefix = Buffer.alloc(grpcPrefixBytes);
  prefix.writeUInt32BE(response.length, 1);
  stream.sendRaw(prefix);
  const chunks = response instanceof Uint8Array ? [response].values() : response.chunks();
  const queued: Uint8Array[] = [];
  const { scheduler } = call.connection.options;
  for (;;) {
    const next = await scheduler.run('bulk', () => chunks.next(), call.peer);
    if (next.done === true || call.hasEnded) break;
    // Chunks are sent even over budget, or the response might never finish.
    const bytesMax = call.connection.tryReserveResponse(next.value.length) ? bufferedBytesMax : 0;
    stream.sendRaw(next.value);
    queued.push(next.value);
    if (stream.bufferedBytes > bytesMax) await waitForDrain(call, stream, bytesMax / 2);
    // The stream copies chunks into frames in order, after which they can be reused.
    if (response instanceof Uint8Array) continue;
    while (queued.length > stream.unsentMessages) response.recycle(queued.shift() as Uint8Array);
  }
  // If the RPC has ended, the message may be incomplete.
  call.isMidMessage = call.hasEnded;
}

/** Waits until at most `bytesMax` are buffered. Fails the RPC if the client reads nothing for `responseStallMsMax`. */
async function waitForDrain(call: ResponseTarget, stream: Stream, bytesMax: number): Promise<void> {
  let before = stream.bufferedBytes;
  const checkProgress = (): void => {
    if (stream.bufferedBytes === before) call.failWith('responseStalled');
    before = stream.bufferedBytes;
  };
  const timer = setInterval(checkProgress, responseStallMsMax);
  await call.whenWritable(bytesMax);
  clearInterval(timer);
}
