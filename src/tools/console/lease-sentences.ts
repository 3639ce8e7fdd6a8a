/** Words the end of a lease as an event that names the locks and keys that ended with it. Performs no I/O. */
import { parseLockKey } from '../../proto/lock-key.ts';
import type { Cause, ClusterEvent } from './events.ts';
import { formatCount, formatId, formatList, formatTtl } from './format.ts';

/** What a key of a lock or an election stood for when its lease ended. */
export interface LockRole {
  readonly role: 'holder' | 'leader' | 'waiter';
  /** Its process or label; empty if it had neither. */
  readonly who: string;
}

export interface EndedLease {
  readonly id: string;
  readonly cause: Cause;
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
]);

/** Returns the name of the lock that the key belongs to, if any. */
export function lockOf(key: string, leaseId: string): string | undefined {
  return parseLockKey(key, BigInt(leaseId)) && key.slice(0, key.lastIndexOf('/'));
}

/** An expiry is a warning if it cost a lock, or keys that a client had been keeping alive. */
export function describeEnd(lease: EndedLease): ClusterEvent {
  const { id, cause, atMs, keys, keyCount, roles, renewer } = lease;
  const [ttl, subject] = [formatTtl(lease.ttlMs), describeKeys(lease)];
  const routine = (text: string): ClusterEvent => ({ atMs, cause, level: 'info', text, details: '' });
  if (cause === 'deleted') return routine(`A client deleted or replaced ${subject}.`);
  if (cause === 'revoked') return routine(`A client revoked ${keyCount === 0 ? '' : 'the lease of '}${subject}.`);
  const losses = keys.flatMap((key) => {
    const lock = lockOf(key, id);
    return lock === undefined ? [] : [describeLoss(lock, roles?.get(key))];
  });
  const expired = subject.replace(/^the/, 'The');
  if (losses.length === 0 && (renewer === undefined || keyCount === 0)) {
    return routine(`${expired} expired after ${keyCount > 1 ? 'their' : 'its'} TTL of ${ttl}.`);
  }
  const others = losses.length === 0 ? 0 : keyCount - losses.length;
  const details = [
    `The lease ${formatId(id)} was not renewed for ${ttl}.`,
    renewer && `The client at ${renewer.address} ${renewerTexts.get(renewer.state) ?? `was ${renewer.state}`}.`,
    others > 0 && `It also had ${countKeys(others, 'other ')}.`,
  ];
  const text = [...new Set(losses)].join(' ') || `${expired} expired.`;
  return { atMs, cause, level: 'warn', text, details: details.filter(Boolean).join(' ') };
}

function describeLoss(lock: string, known: LockRole | undefined): string {
  if (known === undefined) return `A holder or waiter of the lock ${lock} lost its lease.`;
  const loss = { holder: 'the lock', leader: 'the leadership of', waiter: 'its place in the queue of' }[known.role];
  return `${known.who || `A ${known.role}`} lost ${loss} ${lock}.`;
}

function describeKeys({ id, keys, keyCount }: EndedLease): string {
  if (keys.length === 0) return `the ${keyCount === 0 ? '' : `${countKeys(keyCount)} of `}lease ${formatId(id)}`;
  const locks = new Set(keys.flatMap((key) => lockOf(key, id) ?? []));
  const plain = keys.filter((key) => lockOf(key, id) === undefined);
  const name = (noun: string, names: readonly string[]): string[] =>
    names.length === 0 ? [] : [`the ${noun}${names.length === 1 ? '' : 's'} ${formatList(names)}`];
  const more = keyCount > keys.length ? [countKeys(keyCount - keys.length, 'more ')] : [];
  return [...name('lock', [...locks]), ...name('key', plain), ...more].join(' and ');
}

function countKeys(count: number, adjective = ''): string {
  return `${formatCount(count)} ${adjective}${count === 1 ? 'key' : 'keys'}`;
}
