/** Says in one sentence why a lease ended: what members saw, what follows from it, and what nobody knows. */
import { type Account, before, type Ended, type Gap, type Renewal } from './account.ts';

/** Words for a time so many milliseconds ago. */
export type Clock = (agoMs: number) => string;

/** A renewal is due after a third of the TTL. After so much of it without a leader nobody can have kept the lease safely. */
const leaderlessPart = 0.6;
/** Without a change of leader a lease ends its TTL after the last renewal, and little later. */
const punctualPart = 1.2;
/** A shorter lease may not outlast a change of leaders. */
const outlastsMs = 2_000;
const proxyToo = 'A proxy between them that stops looks the same';

export function because(account: Account, clock: Clock): string {
  const { end } = account;
  if (end === undefined) return 'no member remembers such a lease';
  if (end.cause === 'revoked') return revoked(end, account);
  if (end.cause === 'emptied') return 'it was to end with its last key, which was deleted or got another lease';
  if (end.cause === 'unknown') return 'the members do not say how it ended';
  const { renewal, leaderless, apart } = account;
  // A client that still renewed a TTL later has outlived it.
  const harmed = (agoMs: number): boolean => renewal === undefined || renewal.agoMs > agoMs - end.grantedMs;
  const isLong = ({ fromAgoMs, toAgoMs }: Gap): boolean =>
    fromAgoMs - toAgoMs >= leaderlessPart * end.grantedMs && harmed(toAgoMs);
  const dead = deadLeader(account);
  const died = dead && `the leader died: ${dead.name} led until ${clock(dead.agoMs)} and ${dead.why}`;
  const span = ({ fromAgoMs, toAgoMs }: Gap): string => `from ${clock(fromAgoMs)} to ${clock(toAgoMs)}`;
  if (leaderless !== undefined && isLong(leaderless))
    return `${died === undefined ? 'no' : `${died}. No`} member led ${span(leaderless)}, so nobody could renew it`;
  const isShort = end.grantedMs < outlastsMs;
  const tooShort = 'gave up a lease that is shorter than a change of leaders may take';
  if (renewal === undefined || isOld(renewal, end, account)) {
    if (dead === undefined) return unseen(account);
    const client = `${isShort ? `${tooShort}, ` : ''}knew only ${dead.name}, or stopped with it`;
    return `${died}. No renewal reached another member after that: the client ${client}`;
  }
  if (apart !== undefined && isLong(apart))
    return `${renewal.through}, which the client asked, was cut off from the others ${span(apart)}; another member would have renewed it`;
  if (dead !== undefined && isShort && harmed(dead.agoMs) && !renewal.isGrant && renewal.client === 'there')
    return `${died}. The client was there, and ${tooShort}`;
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
      return `the client stood still: its host took what ${through} sent, the process did not answer${back}. ${proxyToo}`;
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

/** The last member that lost the lead meanwhile, and is gone or was started since. */
function deadLeader({ leads, missing }: Account): (Account['missing'][number] & { agoMs: number }) | undefined {
  const gone = leads.flatMap(({ leader }, at) => {
    const lost = missing.find(({ name }) => name === leader);
    const next = leads[at + 1];
    return lost === undefined || next === undefined ? [] : [{ ...lost, agoMs: next.agoMs }];
  });
  return gone.at(-1);
}

/** No member that answers had the last renewal, and no leader died. */
function unseen({ missing: [first], end }: Account): string {
  if (first === undefined) return `nobody renewed it${end?.isOlder === true ? ', as far as members remember' : ''}`;
  const { name, why } = first;
  const either = `If ${name} ran at that time, its log says what became of the client; if not, the client found no other member`;
  return `${name} ${why}, and no other member had a renewal. ${either}`;
}

/** Later renewals must have come through a member that does not tell. */
function isOld({ agoMs }: Renewal, end: Ended, { leads, missing, freezes }: Account): boolean {
  return (
    missing.length > 0 && leads.length < 2 && agoMs > before(end.agoMs, punctualPart * end.grantedMs + 1_000, freezes)
  );
}
