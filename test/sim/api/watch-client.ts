/**
 * A client that opens short watches of all keys, on any member. Every revision has an event, so the responses alone
 * show whether one was skipped or repeated.
 */

import type { Channel } from '../../../src/client/transport/channel.ts';
import { toNumber } from '../../../src/server/api/wire/int64.ts';
import { type WatchResponse, wire } from '../../../src/server/api/wire/messages.ts';
import { Violation } from '../violation.ts';
import type { Stub } from './stub.ts';

const watchPath = '/etcdserverpb.Watch/Watch';
const allKeys = { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0) };

/** Each watch starts at the next revision, or resumes the previous one. Rejects with a `Violation`. */
export async function watchAllKeys(stub: Stub, isRunning: () => boolean): Promise<void> {
  let seen: number | undefined;
  while (isRunning()) {
    const startRevision = seen === undefined || stub.random.chance(0.7) ? 0 : seen + 1;
    seen = checkResponses(startRevision, await collectResponses(stub, startRevision));
  }
}

async function collectResponses({ cluster, random, channels }: Stub, startRevision: number): Promise<WatchResponse[]> {
  const responses: WatchResponse[] = [];
  const sink = { message: (bytes: Uint8Array) => responses.push(wire.WatchResponse.decode(bytes)), end: () => {} };
  const call = (random.pick(channels) as Channel).stream(watchPath, {}, sink);
  call.write(wire.WatchRequest.encode({ createRequest: { ...allKeys, startRevision } }));
  await cluster.sleep(random.pick([0, 20, 200]));
  call.write(wire.WatchRequest.encode({ progressRequest: {} }));
  await cluster.sleep(random.between(100, 600));
  call.cancel();
  return responses;
}

/** Returns the last revision that the watch has seen; undefined if it was not created, or was canceled. */
function checkResponses(startRevision: number, [created, ...later]: readonly WatchResponse[]): number | undefined {
  if (created === undefined) return undefined;
  const startsAfter = startRevision === 0 ? headerRevision(created) : startRevision - 1;
  const watch = `a watch ${startRevision === 0 ? 'created at' : 'resumed after'} revision ${startsAfter}`;
  let seen = startsAfter;
  for (const response of later) {
    if (response.canceled) return undefined;
    for (const revision of new Set(response.events.map(({ kv }) => toNumber(kv?.modRevision ?? 0)))) {
      if (revision !== seen + 1) {
        throw new Violation(revision > seen ? 'W3' : 'W2', `${watch} got revision ${revision} after ${seen}`);
      }
      seen = revision;
    }
    const reported = headerRevision(response);
    if (reported > seen) {
      throw new Violation(
        seen === startsAfter ? 'W3' : 'W6',
        `${watch} was told ${reported} after events up to ${seen}`,
      );
    }
    if (reported < headerRevision(created)) throw new Violation('W10', `${watch} was later told revision ${reported}`);
  }
  return seen;
}

function headerRevision({ header }: WatchResponse): number {
  return toNumber(header?.revision ?? 0);
}
