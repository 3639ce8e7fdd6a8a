/**
 * Builds the watch responses for a revision with many events, which are encoded while they are sent. A property test
 * compares the output with that of `WatchResponses`, which encodes all other revisions.
 */

import { lengthFieldSize, numberField } from '../../../../base/binary/protobuf.ts';
import { PauseCounter, type Steps } from '../../../../base/steps.ts';
import type { DeleteInfo } from '../../../../core/store/mvcc/delete-cause.ts';
import type { LargeRevisionEvents } from '../../../../core/store/mvcc/events.ts';
import type { KeyVersion } from '../../../../core/store/mvcc/memory/key-version.ts';
import type { Scheduler } from '../../../../platform/scheduler.ts';
import { sendLarge } from '../../../../transport/rpc/framed-messages.ts';
import type { Outgoing } from '../../../../transport/rpc/service.ts';
import { LargeResponse, type Piece, piecesSize } from './large-response.ts';
import { causeBytesMax, encodeCauses, noCauses } from './watch-causes.ts';
import { eventsFieldNumber, fragmentField, frameSize, type ResponseFrame } from './watch-responses.ts';

const eventsPerStep = 128;
const deleteTypeField = numberField(1, 1);

/**
 * Reads the events and builds their response, or none if there are no events. With `bytesMax`, the response is
 * fragmented as by `WatchResponses.addFragmented`.
 */
export function* buildLargeWatchResponses(
  frame: ResponseFrame,
  readEvents: Steps<LargeRevisionEvents>,
  bytesMax: number | undefined,
): Steps<readonly LargeResponse[]> {
  const events = yield* readEvents;
  const count = events.changes.length;
  if (count === 0) return [];
  if (bytesMax === undefined || count < 2) return [yield* buildResponse(frame, events, 0, count)];
  const pauses = new PauseCounter(eventsPerStep);
  const causeBytes = frame.withCauses === true ? causeBytesMax : 0;
  const frameBytes = frameSize(frame) + fragmentField.length;
  const responses: LargeResponse[] = [];
  let [from, fragmentBytes, allBytes] = [0, 0, frameSize(frame)];
  for (let index = 0; index < count; index++) {
    const bytes = lengthFieldSize(piecesSize(eventPieces(events, index))) + causeBytes;
    if (index > from && frameBytes + fragmentBytes + bytes >= bytesMax) {
      responses.push(yield* buildResponse(frame, events, from, index));
      from = index;
      fragmentBytes = 0;
    }
    fragmentBytes += bytes;
    allBytes += bytes;
    if (pauses.due()) yield;
  }
  if (allBytes < bytesMax) return [yield* buildResponse(frame, events, 0, count)];
  responses.push(yield* buildResponse(frame, events, from, count));
  return responses;
}

/** Sends responses, interleaved with other requests, until `isClosed` returns true. Returns how many were built. */
export async function sendLargeResponses(
  build: Steps<readonly LargeResponse[]>,
  outgoing: Outgoing,
  scheduler: Scheduler,
  client: string,
  isClosed: () => boolean,
): Promise<number> {
  const responses = await scheduler.runSteps('bulk', runUntil(isClosed, build), client);
  for (const each of responses ?? []) {
    await scheduler.runSteps('bulk', runUntil(isClosed, each.measure()), client);
    if (isClosed()) break;
    await sendLarge(outgoing, each);
  }
  return responses?.length ?? 0;
}

function* runUntil<T>(isClosed: () => boolean, steps: Steps<T>): Steps<T | undefined> {
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
    if (isClosed()) return undefined;
    yield step.value;
  }
}

function* buildResponse(
  frame: ResponseFrame,
  events: LargeRevisionEvents,
  from: number,
  to: number,
): Steps<LargeResponse> {
  const build = (index: number): readonly Piece[] => eventPieces(events, from + index);
  const list = { field: eventsFieldNumber, count: to - from, build };
  const getDeleteInfo = (index: number): DeleteInfo | undefined => events.changes.at(from + index)?.deleteInfo;
  const causes = frame.withCauses === true ? yield* encodeCauses(to - from, getDeleteInfo) : noCauses;
  const fragment = to < events.changes.length ? [fragmentField] : [];
  return new LargeResponse([frame.header, frame.watchId, ...fragment, causes, list]);
}

/** Returns the fields of one Event message. */
function eventPieces({ changes, prevValues }: LargeRevisionEvents, index: number): readonly Piece[] {
  const change = changes.at(index) as KeyVersion;
  const previous = prevValues?.at(index);
  const kv = { field: 2, found: { versions: [change], withValues: true } };
  const pieces: Piece[] = change.version === 0 ? [deleteTypeField, kv] : [kv];
  if (previous !== undefined) pieces.push({ field: 3, found: { versions: [previous], withValues: true } });
  return pieces;
}
