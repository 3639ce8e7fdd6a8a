/** Shows recent events, newest first, including the leases that ended while the page was open. */

import type { ClusterStatus } from '../api.ts';
import { byId, element, setText } from '../dom.ts';
import { type ClusterEvent, mergeEvents } from '../events.ts';
import { formatCount, formatDelay, formatId, memberName } from '../format.ts';
import type { Rates } from '../rates.ts';
import type { RemovedLease } from './leases.ts';
import { findLeader } from './members.ts';

const list = byId('events');
const observedMax = 40;
/** Expiries and leader changes that this page detected itself. */
const observed: ClusterEvent[] = [];
const releasesMax = 10;
/** Leases that clients ended, by revoking them or by deleting their last key. */
const releases: ClusterEvent[] = [];
let renderedState = '';
let lastLeaderName: string | undefined;

/** Records the leases that expired since the last poll. `listed` are those that were in the lease table. */
export function recordExpiries({ expired, lagMs }: Rates, listed: readonly RemovedLease[]): void {
  if (expired === 0) return;
  const late = `${formatDelay(lagMs)} after ${expired === 1 ? 'its TTL' : 'their TTLs'}`;
  const keys = joinKeys(listed);
  const [only] = listed;
  const isSingle = expired === 1 && only !== undefined;
  const period = isSingle ? `for ${only.ttl}` : 'in time';
  const leases = isSingle
    ? `lease ${formatId(only.id)}`
    : `${formatCount(expired)} ${expired === 1 ? 'lease' : 'leases'}`;
  const text =
    keys === '' ? `No renewal of ${leases} ${period}` : `Deleted ${keys}. The lease was not renewed ${period}`;
  const details = keys === '' ? `expired ${late}` : `${leases}, expired ${late}`;
  record(observed, observedMax, { text, details, cause: 'expired' });
}

/** Records leases from the lease table that clients released. This is routine, so only the last few are kept. */
export function recordReleases(cause: 'revoked' | 'deleted', listed: readonly RemovedLease[]): void {
  const [first] = listed;
  if (first === undefined) return;
  const keys = joinKeys(listed);
  const text =
    cause === 'deleted'
      ? `A client deleted or replaced ${keys}`
      : `${keys === '' ? '' : `Deleted ${keys}. `}A client revoked the lease`;
  const details = listed.length === 1 ? `lease ${formatId(first.id)}` : `${listed.length} leases`;
  record(releases, releasesMax, { text, details, cause });
}

/** Call when the user changes, because events name keys and clients. */
export function clearEvents(): void {
  for (const events of [observed, releases]) events.length = 0;
  renderedState = '';
  list.replaceChildren();
}

/** Adds an event to the front of `events`, and drops the oldest beyond `eventsMax`. */
function record(events: ClusterEvent[], eventsMax: number, event: Omit<ClusterEvent, 'atMs' | 'level'>): void {
  events.unshift({ atMs: Date.now(), level: 'info', ...event });
  events.splice(eventsMax);
}

function joinKeys(leases: readonly RemovedLease[]): string {
  return leases.flatMap(({ keys }) => (keys === '' ? [] : [keys])).join(', ');
}

/** Call after each poll. Leader changes are shown even to a user who may not read the members' logs. */
export function showEvents(status: ClusterStatus): void {
  const hasLogLines = status.members.some(({ report }) => (report?.lines ?? []).length > 0);
  const currentLeader = findLeader(status);
  const leaderName = currentLeader === undefined ? 'none' : memberName(currentLeader);
  if (!hasLogLines && lastLeaderName !== undefined && lastLeaderName !== leaderName) {
    record(observed, observedMax, { text: `Leader changed from ${lastLeaderName} to ${leaderName}`, details: '' });
  }
  lastLeaderName = leaderName;
  const events = mergeEvents(status, [...observed, ...releases]);
  const state = JSON.stringify(events);
  if (state === renderedState) return;
  renderedState = state;
  const items = events.map(({ atMs, level, text, details, cause }) => {
    const at = new Date(atMs);
    const time = element('time', '', at.toLocaleTimeString('en-GB'));
    time.dateTime = at.toISOString();
    const column = cause === undefined ? '' : element('span', `cause ${cause}`, cause);
    return element('li', level, time, element('p', '', text, element('small', '', details)), column);
  });
  list.replaceChildren(...items);
  list.hidden = events.length === 0;
  setText(
    byId('events-note'),
    hasLogLines ? '' : 'Member logs are visible only to root. These events were observed by this page.',
  );
}
