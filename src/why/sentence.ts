/** Says in one sentence why a lease ended: what members saw, what follows from it, and what nobody knows. */
import { type Account, before, type Ended, type Gap, type Renewal } from './account.ts';

/** Words for a time so many milliseconds ago. */
export type Clock = (agoMs: number) => string;

/** A renewal is due after a third of the TTL. After so much of it without a leader nobody can have kept the lease safely. */
const leaderlessPart = 0.6;
/** Without a change of leader a lease ends its TTL after the last renewal, and little later. */
const punctualPart = 1.2;

export function because(account: Account, clock: Clock): string {
  const { end } = account;
  if (end === undefined) return 'no member remembers such a lease';
  if (end.cause === 'revoked') return revoked(end, account);
  if (end.cause === 'emptied') return 'it was to end with its last key, which was deleted or got another lease';
  if (end.cause === 'unknown') return 'the members do not say how it ended';
  const { renewal, leaderless, apart } = account;
  const isLong = (gap: Gap): boolean => gap.fromAgoMs - gap.toAgoMs >= leaderlessPart * end.grantedMs;
  const span = ({ fromAgoMs, toAgoMs }: Gap): string => `from ${clock(fromAgoMs)} to ${clock(toAgoMs)}`;
  if (leaderless !== undefined && isLong(leaderless))
    return `no member led ${span(leaderless)}, so nobody could renew it`;
  if (renewal === undefined || isOld(renewal, end, account)) return unseen(account, clock);
  if (apart !== undefined && isLong(apart))
    return `${renewal.through}, which the client asked, was cut off from the others ${span(apart)}; another member would have renewed it`;
  return seen(renewal, account.backAgoMs, clock);
}

function revoked({ revokedBy }: Ended, { missing, renewal }: Account): string {
  const holder = renewal === undefined || renewal.address === '' ? undefined : renewal.address;
  if (holder !== undefined && revokedBy.startsWith(holder)) return 'the client that renewed it gave it back';
  if (revokedBy !== '') return `${revokedBy} revoked it`;
  const [first] = missing;
  const who =
    first === undefined
      ? 'who it was is forgotten, or only for root'
      : `perhaps through ${first.name}, which ${first.why}`;
  return `a client revoked it; ${who}`;
}

/** What the member saw of the client through which the last renewal came. */
function seen({ client, through, isGrant }: Renewal, backAgoMs: number, clock: Clock): string {
  const back = backAgoMs > 0 ? `; it was heard again at ${clock(backAgoMs)}` : '; it has not been heard since';
  switch (client) {
    case 'closed':
      return `the client closed its connection to ${through}, or its process ended, without revoking the lease`;
    case 'there':
      if (isGrant)
        return `nobody renewed it, though the client that made it was there, as it answered ${through} at once`;
      return `the client was there, as it answered ${through} at once, but it renewed no longer: it gave the lease up, or was too late`;
    case 'stopped':
      return `the client stood still: its host took what ${through} sent, the process did not answer${back}`;
    case 'cut':
      return `the client was cut off: nothing that ${through} sent arrived at its host, or the host was down${back}`;
    case 'silent':
      return `the client did not answer ${through}: it stood still or was cut off, and ${through} cannot tell which${back}`;
    default:
      return isGrant
        ? 'nobody renewed it'
        : `renewals through ${through} stopped; what became of the client is not known`;
  }
}

/** No member that answers had the last renewal. */
function unseen({ leads, missing, end }: Account, clock: Clock): string {
  const gone = leads.flatMap(({ leader }, at) => {
    const lost = missing.find(({ name }) => name === leader);
    const next = leads[at + 1];
    return lost === undefined || next === undefined ? [] : [{ ...lost, agoMs: next.agoMs }];
  });
  const leader = gone.at(-1);
  if (leader !== undefined) {
    const { name, agoMs, why } = leader;
    const others = `No renewal reached another member after that: the client knew only ${name}, or stopped with it`;
    return `the leader died: ${name} led until ${clock(agoMs)} and ${why}. ${others}`;
  }
  const [first] = missing;
  if (first === undefined) return `nobody renewed it${end?.isOlder === true ? ', as far as members remember' : ''}`;
  return `${first.name} ${first.why}, and no other member had a renewal: the client lost its member and found no other, or stopped with it`;
}

/** Later renewals must have come through a member that does not tell. */
function isOld({ agoMs }: Renewal, end: Ended, { leads, missing, freezes }: Account): boolean {
  return (
    missing.length > 0 && leads.length < 2 && agoMs > before(end.agoMs, punctualPart * end.grantedMs + 1_000, freezes)
  );
}
