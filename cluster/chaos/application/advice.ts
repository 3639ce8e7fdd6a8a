/** Says what to change in an application whose check has failed after a fault. */
import { fileURLToPath } from 'node:url';
import { packageUrl } from '../../../src/platform/package-files.ts';
import type { Kind, PausePoint } from './kinds.ts';
import type { InjectedFault } from './losses.ts';

export interface Advice {
  readonly text: string;
  /** The file and line of each call that may be the write. Empty unless the copies run on Node.js. */
  readonly places: readonly string[];
  /** The path of a page of the manual. */
  readonly guide: string | undefined;
}

/** Where a fault has hit a holder. */
export interface Hit {
  readonly kind: Kind | undefined;
  readonly point: PausePoint | undefined;
}

const placesMax = 5;

/** Undefined unless the fault has ended a hold. Otherwise the lock has no part in the failure. */
export function advise({ fault }: InjectedFault, hasLostLock: boolean, hit: Hit | undefined): Advice | undefined {
  if (fault === 'kill-holder') {
    if (hit?.kind === undefined) return undefined;
    const text = 'Make the writes of one hold atomic, or safe to repeat: the holder was killed between two of them.';
    return { text, places: [], guide: undefined };
  }
  if (!hasLostLock) return undefined;
  const places = findWrites(hit, fault === 'pause-holder');
  const reason =
    'A holder can write after it has lost its lock, whatever its TTL or maxBlocked. ' +
    "Have the store reject a stale token: with txn().if(held.guard) for the cluster's keys, or with held.token elsewhere.";
  const guide = fileURLToPath(packageUrl('docs/develop/fencing-tokens.md'));
  return { text: `Fence ${describeWrites(places)}. ${reason}`, places, guide };
}

/** A paused holder has made its earlier writes in time. Under other faults, any write may have come late. */
function findWrites(hit: Hit | undefined, isPause: boolean): readonly string[] {
  const first = isPause ? (hit?.point?.order ?? 0) : 0;
  const writes = (hit?.kind?.points ?? []).filter(({ mayWrite, order }) => mayWrite && order >= first);
  return [...new Set(writes.toSorted((a, b) => a.order - b.order).map(({ place }) => place))];
}

function describeWrites(places: readonly string[]): string {
  if (places.length === 0) return 'each write that the lock protects';
  if (places.length === 1) return `the write at ${places[0]}`;
  const more = places.length > placesMax ? `; and ${places.length - placesMax} more` : '';
  return `the writes among the calls at ${places.slice(0, placesMax).join('; ')}${more}`;
}
