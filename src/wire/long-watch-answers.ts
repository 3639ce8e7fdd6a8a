/**
 * Builds watch responses with the events of a long revision, which are encoded while they are sent. `watch-encode.ts` has the others; a
 * property test holds both to the same bytes.
 */
import { Pauses, type Steps } from '../base/steps.ts';
import type { Ending } from '../state/cause.ts';
import type { LongEvents } from '../state/events.ts';
import type { KeyVersion } from '../state/key-version.ts';
import { sendLong } from './framed-messages.ts';
import { LongAnswer, type Piece, sizeNow } from './long-answer.ts';
import { lengthFieldSize, numberFieldSize, putNumberField } from './proto-fields.ts';
import { readTurns } from './read-turns.ts';
import type { Outgoing } from './transport.ts';
import { causeBytesMax, encodingCauses, noCauses } from './watch-causes.ts';
import { eventsNumber, fragmentNumber, frameSize, type ResponseFrame } from './watch-encode.ts';

/** Events measured between two pauses. */
const eventsPerStep = 128;
const deletes = numberField(1, 1);
const isFragment = numberField(fragmentNumber, 1);

/**
 * Reads the events and makes their responses, none without an event: one, or for a caller that wants fragments as many as
 * `WatchResponses.addFragmented` makes with `bytesMax`.
 */
export function* longResponses(
  frame: ResponseFrame,
  reading: Steps<LongEvents>,
  bytesMax: number | undefined,
): Steps<readonly LongAnswer[]> {
  const events = yield* reading;
  const count = events.changes.length;
  if (count === 0) return [];
  if (bytesMax === undefined || count < 2) return [yield* making(frame, events, 0, count, false)];
  const pauses = new Pauses(eventsPerStep);
  const besides = frame.withCauses === true ? causeBytesMax : 0;
  const frameBytes = frameSize(frame, true);
  const responses: LongAnswer[] = [];
  let [from, partBytes, allBytes] = [0, 0, frameSize(frame, false)];
  for (let at = 0; at < count; at++) {
    const bytes = lengthFieldSize(sizeNow(piecesOf(events, at))) + besides;
    if (at > from && frameBytes + partBytes + bytes >= bytesMax) {
      responses.push(yield* making(frame, events, from, at, true));
      from = at;
      partBytes = 0;
    }
    partBytes += bytes;
    allBytes += bytes;
    if (pauses.due()) yield false;
  }
  if (allBytes < bytesMax) return [yield* making(frame, events, 0, count, false)];
  responses.push(yield* making(frame, events, from, count, false));
  return responses;
}

/** Sends responses in turns with other callers, until `isOver`. Returns their number. */
export async function sendInTurns(
  making: Steps<readonly LongAnswer[]>,
  outgoing: Outgoing,
  caller: string,
  isOver: () => boolean,
): Promise<number> {
  const responses = await readTurns.work(until(isOver, making), caller);
  for (const each of responses ?? []) {
    await readTurns.work(until(isOver, each.sizing()), caller);
    if (isOver()) break;
    await sendLong(outgoing, each);
  }
  return responses?.length ?? 0;
}

function* until<T>(isOver: () => boolean, steps: Steps<T>): Steps<T | undefined> {
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
    if (isOver()) return undefined;
    yield step.value;
  }
}

function* making(
  frame: ResponseFrame,
  events: LongEvents,
  from: number,
  to: number,
  fragment: boolean,
): Steps<LongAnswer> {
  const made = (index: number): readonly Piece[] => piecesOf(events, from + index);
  const list = { field: eventsNumber, count: to - from, made };
  const endingAt = (index: number): Ending | undefined => events.changes.at(from + index)?.ending;
  const causes = frame.withCauses === true ? yield* encodingCauses(to - from, endingAt) : noCauses;
  return new LongAnswer([frame.header, frame.watchId, ...(fragment ? [isFragment] : []), causes, list]);
}

/** An Event. */
function piecesOf({ changes, before }: LongEvents, index: number): readonly Piece[] {
  const change = changes.at(index) as KeyVersion;
  const previous = before?.at(index);
  const kv = { field: 2, found: { versions: [change], withValues: true } };
  const pieces: Piece[] = change.version === 0 ? [deletes, kv] : [kv];
  if (previous !== undefined) pieces.push({ field: 3, found: { versions: [previous], withValues: true } });
  return pieces;
}

function numberField(field: number, value: number): Uint8Array {
  const bytes = new Uint8Array(numberFieldSize(value));
  putNumberField(bytes, 0, field, value);
  return bytes;
}
