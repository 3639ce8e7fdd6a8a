/** Shows what happened, the newest first, and remembers which leases ended while the page was open. */
import { byId, element, say } from './dom.ts';
import { type Happening, happenings } from './events.ts';
import type { LeftLease } from './leases-view.ts';
import type { Look } from './member.ts';
import { leaderOf } from './members-view.ts';
import type { Rates } from './rates.ts';
import { count, delay, hex, nameOf } from './text.ts';

const list = byId('events');
const keptMax = 40;
const seen: Happening[] = [];
const givenUpMax = 10;
const givenUp: Happening[] = [];
let shown = '';
let leader: string | undefined;

/** Some leases ended since the last look. `named`: those that the page had in its list. */
export function noteEnds({ ended, lagMs }: Rates, named: readonly LeftLease[]): void {
  if (ended === 0) return;
  const late = `${delay(lagMs)} after ${ended === 1 ? 'its TTL' : 'their TTLs'}`;
  const keys = named.flatMap((lease) => (lease.keys === 'none' ? [] : [lease.keys])).join(', ');
  const [only] = named;
  const one = ended === 1 && only !== undefined;
  const since = one ? `for ${only.ttl}` : 'in time';
  const leases = one ? `lease ${hex(only.id)}` : `${count(ended)} ${ended === 1 ? 'lease' : 'leases'}`;
  const text = keys === '' ? `Nobody renewed ${leases} ${since}` : `Gone: ${keys}. Nobody renewed the lease ${since}`;
  const details = keys === '' ? `ended ${late}` : `${leases}, ended ${late}`;
  seen.unshift({ atMs: Date.now(), level: 'info', text, details, cause: 'expired' });
  seen.length = Math.min(seen.length, keptMax);
}

/** Clients ended these leases of the page's list. That is everyday life, so only the last few are kept. */
export function noteGivenUp(cause: 'revoked' | 'deleted', named: readonly LeftLease[]): void {
  const [first] = named;
  if (first === undefined) return;
  const keys = named.flatMap((lease) => (lease.keys === 'none' ? [] : [lease.keys])).join(', ');
  const text =
    cause === 'deleted'
      ? `A client deleted or replaced ${keys}`
      : `${keys === '' ? '' : `Gone: ${keys}. `}A client revoked the lease`;
  const details = named.length === 1 ? `lease ${hex(first.id)}` : `${named.length} leases`;
  givenUp.unshift({ atMs: Date.now(), level: 'info', text, details, cause });
  givenUp.length = Math.min(givenUp.length, givenUpMax);
}

/** Call it with each look. Who may not read the members' logs is told of changes of leader all the same. */
export function showEvents(look: Look): void {
  const hasLines = look.members.some(({ report }) => (report?.lines ?? []).length > 0);
  const now = leaderOf(look);
  const leads = now === undefined ? 'Nobody' : nameOf(now);
  if (!hasLines && leader !== undefined && leader !== leads)
    seen.unshift({ atMs: Date.now(), level: 'info', text: `${leads} leads after ${leader}`, details: '' });
  leader = leads;
  const events = happenings(look, [...seen, ...givenUp]);
  const state = JSON.stringify(events);
  if (state === shown) return;
  shown = state;
  const items = events.map(({ atMs, level, text, details, cause }) => {
    const at = new Date(atMs);
    const time = element('time', '', at.toLocaleTimeString('en-GB'));
    time.dateTime = at.toISOString();
    const column = cause === undefined ? '' : element('span', `cause ${cause}`, cause);
    return element('li', level, time, element('p', '', text, element('small', '', details)), column);
  });
  list.replaceChildren(...items);
  list.hidden = events.length === 0;
  say(byId('events-note'), hasLines ? '' : 'What members log is shown to root alone; here is what this page has seen.');
}
