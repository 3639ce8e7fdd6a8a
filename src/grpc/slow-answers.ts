/**
 * Sends large answers without holding up others. An answer is made in parts, in turns with other callers, and no faster than its client
 * reads, so it needs memory for a few parts only. Packing runs in a thread of the pool; a very large answer stays unpacked, which gRPC
 * allows.
 */
import { answerPartBytes, answerStallMsMax } from '../base/limits.ts';
import type { Stream } from '../h2/stream.ts';
import { errorCodes } from '../h2/words.ts';
import { recycle } from '../wire/answer-part.ts';
import { type RpcError, rpcError } from '../wire/errors.ts';
import { readTurns } from '../wire/read-turns.ts';
import { type Answer, grpcHeadBytes, type Outgoing } from '../wire/transport.ts';
import { isPackedAtOnce, packed } from './compression.ts';

/** Unsent bytes above which no further part is made. */
const waitingBytesMax = 2 * answerPartBytes;
/** Larger answers are not packed, as that needs all of them in memory. */
const packedBytesMax = 4 * 1024 * 1024;

/** The call that is answered. */
export interface Receiver extends Outgoing {
  /** Caller's address. */
  readonly peer: string;
  /** The rest of the answer is not needed. */
  readonly over: boolean;
  /** A message is only partly written. */
  torn: boolean;
  /** Whether `bytes` more may wait for the client. */
  mayKeep(bytes: number): boolean;
  /** Resolves when at most `bytes` wait. */
  whenWritable(bytes?: number): Promise<void>;
}

/** Resolves when the message is written or the call is over. `packs`: the client takes gzip. `stream` is the call's. */
export async function sendSlowly(answer: Answer, to: Receiver, stream: Stream, packs: boolean): Promise<void> {
  if (!packs || answer.length > packedBytesMax) await sendParts(answer, to, stream);
  else if (answer instanceof Uint8Array && isPackedAtOnce(answer)) to.write(answer);
  else stream.framed(await packed(answer instanceof Uint8Array ? answer : answer.whole()));
}

async function sendParts(answer: Answer, to: Receiver, stream: Stream): Promise<void> {
  if (to.over) return;
  to.torn = true;
  const head = Buffer.alloc(grpcHeadBytes);
  head.writeUInt32BE(answer.length, 1);
  stream.framed(head);
  const parts = answer instanceof Uint8Array ? [answer].values() : answer.parts();
  const queued: Uint8Array[] = [];
  for (let next = parts.next(); next.done !== true && !to.over; next = parts.next()) {
    // A short part has many small messages, which take as long.
    readTurns.spent(Math.max(next.value.length, answerPartBytes));
    // Parts are sent even above the budget, or an answer might never end.
    const bytesMax = to.mayKeep(next.value.length) ? waitingBytesMax : 0;
    stream.framed(next.value);
    queued.push(next.value);
    if (stream.waitingBytes > bytesMax) await taken(to, stream, bytesMax / 2);
    await readTurns.goOn(to.peer);
    // The stream copies what it sends, the oldest first.
    while (queued.length > stream.unsentMessages) recycle(queued.shift() as Uint8Array);
  }
  to.torn = to.over;
}

/** Waits for room. Fails the call if its client reads nothing for `answerStallMsMax`. */
async function taken(to: Receiver, stream: Stream, bytesMax: number): Promise<void> {
  let before = stream.waitingBytes;
  const look = (): void => {
    if (stream.waitingBytes === before) to.fail(rpcError('answerNotTaken'));
    before = stream.waitingBytes;
  };
  const looking = setInterval(look, answerStallMsMax);
  await to.whenWritable(bytesMax);
  clearInterval(looking);
}

/** Error code that breaks off an answer. After part of a message a status would look like a bug to the client. */
export function resetCode({ code }: RpcError): number {
  // Clients do not retry after this code.
  return code === 'ResourceExhausted' ? errorCodes.enhanceYourCalm : errorCodes.cancel;
}
