/** Shows recent events, newest first, including the leases that ended while the page was open. */

import type { ClusterStatus } from '../api.ts';
import { findLeader } from '../availability.ts';
import { byId, element, setText } from '../dom.ts';
import { type ClusterEvent, mergeEvents } from '../events.ts';
import { formatTime, memberName } from '../format.ts';
import { LeaseEnds } from '../lease-ends.ts';
import { lookUpEnd } from '../lease-lookup.ts';
import { lockOf } from '../lease-sentences.ts';
import type { RemovedLease } from './leases.ts';

const list = byId('events');
const leaderChangesMax = 10;
/** The maximum number of concurrent lookups of ended leases. */
const lookupsMax = 10;
/** Leader changes that this page detected itself, newest first. */
const leaderChanges: ClusterEvent[] = [];
let ends = new LeaseEnds();
let lookups = 0;
let renderedState = '';
let lastLeaderName: string | undefined;

/** Finds out in the background which of these leases have ended. Those of locks go first. */
export function recordEnds(leases: readonly RemovedLease[]): void {
  const current = ends;
  const rank = ({ id, keys, isDue }: RemovedLease): number =>
    2 * Number(isDue) + Number(keys.some((key) => lockOf(key, id) !== undefined));
  for (const { isDue: _, ...lease } of leases.toSorted((a, b) => rank(b) - rank(a)).slice(0, lookupsMax - lookups)) {
    lookups++;
    // A lease whose lookup fails is still counted among the other expiries.
    void lookUpEnd(lease)
      .catch(() => undefined)
      .then((ended) => {
        lookups--;
        if (ended !== undefined) current.add(ended, Date.now());
      });
  }
}

/** Call when the user changes, because events name keys and clients. */
export function clearEvents(): void {
  [ends, renderedState, leaderChanges.length] = [new LeaseEnds(), '', 0];
  list.replaceChildren();
}

/** Call after each poll, with the number of leases that expired since the previous one. */
export function showEvents(status: ClusterStatus, expired: number): void {
  const hasLogLines = status.members.some(({ report }) => (report?.lines ?? []).length > 0);
  const leader = findLeader(status);
  const leaderName = leader === undefined ? '' : memberName(leader);
  // Leader changes are shown even to a user who may not read the members' logs.
  if (!hasLogLines && lastLeaderName !== undefined && lastLeaderName !== leaderName) {
    const text = leader === undefined ? `${lastLeaderName} stopped leading.` : `${leaderName} became the leader.`;
    leaderChanges.unshift({ atMs: Date.now(), level: 'info', text, details: '' });
    leaderChanges.splice(leaderChangesMax);
  }
  lastLeaderName = leaderName;
  const logged = ends.addLogged(status, Date.now());
  if (leader !== undefined) recordEnds(logged.map((lease) => ({ ...lease, isDue: true })));
  ends.addCounted(expired, Date.now());
  const events = mergeEvents(status, [...leaderChanges, ...ends.events]);
  const state = JSON.stringify(events);
  if (state === renderedState) return;
  renderedState = state;
  const items = events.map(({ atMs, level, text, details, cause }) => {
    const time = element('time', '', formatTime(atMs));
    time.dateTime = new Date(atMs).toISOString();
    const column = cause === undefined ? '' : element('span', `cause ${cause}`, cause);
    return element('li', `level-${level}`, time, element('p', '', text, element('small', '', details)), column);
  });
  list.replaceChildren(...items);
  list.hidden = events.length === 0;
  setText(
    byId('events-note'),
    hasLogLines ? '' : 'Member logs are visible only to root. These events were observed by this page.',
  );
}
