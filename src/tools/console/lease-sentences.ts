/** Words the end of a lease as an event that names the locks and keys that ended with it. Performs no I/O. */
import { formatIdentity, type Identity } from '../../client/listing/identity.ts';
import { parseJobKey } from '../../client/listing/jobs.ts';
import { parseLockKey } from '../../proto/lock-key.ts';
import type { Cause, ClusterEvent } from './events.ts';
import { formatCount, formatId, formatList, formatTtl, shorten } from './format.ts';
import { shownName } from './scope.ts';

/** What a key of a lock or an election stood for when its lease ended. */
export interface LockRole {
  readonly role: 'holder' | 'leader' | 'waiter';
  /** The key's last value. */
  readonly identity: Identity;
}

export interface EndedLease {
  readonly id: string;
  /** Undefined if no member reported it. */
  readonly cause: Cause | undefined;
  readonly atMs: number;
  readonly ttlMs: number;
  /** Some or all of its `keyCount` keys. */
  readonly keys: readonly string[];
  readonly keyCount: number;
  /** By key. A role is missing if the history was compacted or may not be read. */
  readonly roles?: ReadonlyMap<string, LockRole>;
  /** The client that had been renewing it, according to a member's log. */
  readonly renewer?: { readonly address: string; readonly state: string };
}

/** By the client's state in the log. */
const renewerTexts: ReadonlyMap<string, string> = new Map([
  ['reachable, but stopped renewing', 'was reachable, but had stopped renewing'],
  ['connection closed', 'had closed its connection'],
  ['unknown', 'had been renewing it'],
  [
    'interrupted',
    'had been renewing it when the leader changed or its member was paused; search for the lease to see the cause',
  ],
]);

/** Returns the name of the lock that the key belongs to, if any. */
export function lockOf(key: string, leaseId: string): string | undefined {
  return parseLockKey(key, BigInt(leaseId)) && key.slice(0, key.lastIndexOf('/'));
}

/** Returns the full name of the job that the lock belongs to, if any. */
function jobOf(lock: string): string | undefined {
  const job = parseJobKey(`${lock}:last`);
  return job && job.namespace + job.name;
}

/** Returns undefined for the ordinary end of a job's run, which the table of jobs shows. */
export function describeEnd(lease: EndedLease): ClusterEvent | undefined {
  const { id, cause, atMs, keys, keyCount, roles } = lease;
  if (cause === 'expired') return describeExpiry(lease);
  const subject = `${keyCount === 0 ? '' : 'the lease of '}${describeKeys(lease)}`;
  const locks = keys.flatMap((key) => lockOf(key, id) ?? []);
  if (cause !== undefined && locks.length === 0) {
    const text = cause === 'deleted' ? `deleted or replaced ${describeKeys(lease)}` : `revoked ${subject}`;
    return { atMs, cause, level: 'info', text: `A client ${text}.`, details: '' };
  }
  // A client also ends its lease after it has lost a lock. Only the key's last value can tell that from a release.
  const losses = [...(roles ?? [])].flatMap(([key, role]) => {
    const reason = describeRecordedLoss(role.identity);
    return reason === undefined ? [] : [{ text: describeLoss(lockOf(key, id) as string, role), reason }];
  });
  if (losses.length > 0) {
    const details = [...new Set(losses.map(({ reason }) => reason))].join(' ');
    return { atMs, level: 'warn', text: losses.map(({ text }) => text).join(' '), details };
  }
  if (keyCount > 0 && locks.filter((lock) => jobOf(lock) !== undefined).length === keyCount) return undefined;
  return { atMs, level: 'info', text: `${subject.replace(/^the/, 'The')} ended.`, details: '' };
}

/** Returns undefined unless the key's last value says that its holder lost the lock. */
export function describeRecordedLoss({ unlockedBy, maxHoldMs, lost }: Identity): string | undefined {
  if (unlockedBy !== undefined) return `${shorten(unlockedBy)} unlocked it.`;
  if (maxHoldMs !== undefined) return `It exceeded its maximum hold time of ${formatTtl(maxHoldMs)}.`;
  return lost === true ? 'It could not renew its lease in time.' : undefined;
}

/** An expiry is a warning if it cost a lock, or keys that a client had been keeping alive. */
function describeExpiry(lease: EndedLease): ClusterEvent {
  const { id, atMs, keys, keyCount, roles, renewer } = lease;
  const [cause, ttl] = ['expired', formatTtl(lease.ttlMs)] as const;
  const losses = keys.flatMap((key) => {
    const lock = lockOf(key, id);
    return lock === undefined ? [] : [describeLoss(lock, roles?.get(key))];
  });
  const expired = describeKeys(lease).replace(/^the/, 'The');
  if (losses.length === 0 && (renewer === undefined || keyCount === 0)) {
    const text = `${expired} expired after ${keyCount > 1 ? 'their' : 'its'} TTL of ${ttl}.`;
    return { atMs, cause, level: 'info', text, details: '' };
  }
  const others = losses.length === 0 ? 0 : keyCount - losses.length;
  const details = [
    ...new Set([...(roles?.values() ?? [])].map(({ identity }) => describeRecordedLoss(identity))),
    `The lease ${formatId(id)} was not renewed for ${ttl}.`,
    renewer && `The client at ${renewer.address} ${renewerTexts.get(renewer.state) ?? `was ${renewer.state}`}.`,
    others > 0 && `It also had ${countKeys(others, 'other ')}.`,
  ];
  const text = [...new Set(losses)].join(' ') || `${expired} expired.`;
  return { atMs, cause, level: 'warn', text, details: details.filter(Boolean).join(' ') };
}

function describeLoss(lock: string, known: LockRole | undefined): string {
  const job = jobOf(lock);
  const name = job === undefined ? shownName(lock) : `the job ${shownName(job)}`;
  const theLock = `the lock ${job === undefined ? '' : 'of '}${name}`;
  if (known === undefined) return `A holder or waiter of ${theLock} lost its lease.`;
  const losses = { holder: theLock, leader: `the leadership of ${name}`, waiter: `its place in the queue of ${name}` };
  return `${shorten(formatIdentity(known.identity)) || `A ${known.role}`} lost ${losses[known.role]}.`;
}

function describeKeys({ id, keys, keyCount }: EndedLease): string {
  if (keys.length === 0) return `the ${keyCount === 0 ? '' : `${countKeys(keyCount)} of `}lease ${formatId(id)}`;
  const locks = new Set(keys.flatMap((key) => lockOf(key, id) ?? []));
  const plain = keys.filter((key) => lockOf(key, id) === undefined);
  const name = (noun: string, names: readonly string[]): string[] =>
    names.length === 0 ? [] : [`the ${noun}${names.length === 1 ? '' : 's'} ${formatList(names.map(shownName))}`];
  const more = keyCount > keys.length ? [countKeys(keyCount - keys.length, 'more ')] : [];
  return [...name('lock', [...locks]), ...name('key', plain), ...more].join(' and ');
}

function countKeys(count: number, adjective = ''): string {
  return `${formatCount(count)} ${adjective}${count === 1 ? 'key' : 'keys'}`;
}
