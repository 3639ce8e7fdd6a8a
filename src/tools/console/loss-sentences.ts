/** Words the loss of locks, partitions or keys as an event. Routine ends of leases have none. Performs no I/O. */
import { formatIdentity, type Identity } from '../../client/listing/identity.ts';
import { parseJobKey } from '../../client/listing/jobs.ts';
import { parsePartitionKey } from '../../client/listing/partition-keys.ts';
import { parseLockKey } from '../../proto/lock-key.ts';
import type { ClusterEvent } from './events.ts';
import { formatId, formatList, formatQuantity, formatTtl, shorten } from './format.ts';
import { href } from './route.ts';
import { shownName } from './scope.ts';

/** What a key of a lock or an election stood for when its lease ended. */
export interface LockRole {
  /** `next`: its turn had come, but too recently to show that its process was still alive then. */
  readonly role: 'holder' | 'leader' | 'waiter' | 'next';
  /** The key's last value. */
  readonly identity: Identity;
}

export interface Loss {
  /** Of the lease. */
  readonly id: string;
  /** Otherwise the keys were deleted, and their last values say why. */
  readonly isExpired: boolean;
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

/** Each key of a lease can have been unlocked by another process. */
const causesMax = 3;

/** By the client's state in the log. */
const renewerTexts: ReadonlyMap<string, string> = new Map([
  ['reachable, but stopped renewing', 'was reachable, but had stopped renewing'],
  ['connection closed', 'had closed its connection'],
  ['unknown', 'had been renewing it'],
  [
    'interrupted',
    'had been renewing it when the leader changed or its member was paused; explain the lease to see the cause',
  ],
]);

/** Whether the key is in the queue of a lock, or belongs to a group of partitions. */
export function isLockKey(key: string, leaseId: string): boolean {
  return (parseLockKey(key, BigInt(leaseId)) ?? parsePartitionKey(key)) !== undefined;
}

/** Returns undefined unless the key's last value says that its holder lost the lock. */
export function describeRecordedLoss({ unlockedBy, maxHoldMs, lost }: Identity): string | undefined {
  if (unlockedBy !== undefined) return `It was unlocked by ${shorten(unlockedBy)}.`;
  if (maxHoldMs !== undefined) return `It exceeded its maximum hold time of ${formatTtl(maxHoldMs)}.`;
  return lost === true ? 'It could not renew its lease in time.' : undefined;
}

/** Returns undefined for the expiry of keys that no client was keeping alive, and of a lease without keys. */
export function describeLoss(loss: Loss): ClusterEvent | undefined {
  const { id, isExpired, atMs, keys, keyCount, roles, renewer } = loss;
  const parts = findParts(loss);
  if (parts.length === 0 && (renewer === undefined || keyCount === 0)) return undefined;
  const identities = [...(roles?.values() ?? [])].map(({ identity }) => identity);
  const who = shorten(formatIdentity(identities[0] ?? {}));
  const others = keyCount - parts.reduce((sum, { count }) => sum + count, 0);
  const details = [
    ...[...new Set(identities.map(describeRecordedLoss))].slice(0, causesMax),
    isExpired && `The lease ${formatId(id)} was not renewed for ${formatTtl(loss.ttlMs)}.`,
    [...(roles?.values() ?? [])].some(({ role }) => role === 'next') &&
      'Its turn came at about its last renewal or later, so it may have died while it waited.',
    renewer && `The client at ${renewer.address} ${renewerTexts.get(renewer.state) ?? `was ${renewer.state}`}.`,
    parts.length > 0 && others > 0 && `It also had ${formatQuantity(others, 'other key')}.`,
  ];
  const subject = keys[0] === undefined ? formatQuantity(keyCount, 'key') : `the key ${shownName(keys[0])}`;
  const text =
    parts.length === 0
      ? `A lease with ${subject}${keys.length > 0 && keyCount > 1 ? ` and ${keyCount - 1} more` : ''} expired.`
      : `${who || 'A client'} lost ${formatList([...new Set(parts.map((part) => part.text))])}.`;
  const { host, pid, unlockedBy } = identities[0] ?? {};
  const process = host === undefined ? renewer?.address : `${host} ${pid}`;
  return {
    atMs,
    level: 'warn',
    text,
    details: details.filter(Boolean).join(' '),
    origin: unlockedBy === undefined ? process : `unlock ${keys[0]}`,
    href: parts[0]?.href ?? href('why', { name: formatId(id) }),
  };
}

/** Something that was lost, and the number of the lease's keys that it accounts for. */
interface Part {
  readonly text: string;
  readonly count: number;
  readonly href: string;
}

function findParts({ id, isExpired, keys, keyCount, roles }: Loss): readonly Part[] {
  const group = keys.map(parsePartitionKey).find((each) => each !== undefined);
  if (group !== undefined) {
    // An instance has a lease of its own, with one key for itself and one for each of its partitions.
    const share = keyCount === 1 ? 'its place' : `its ${formatQuantity(keyCount - 1, 'partition')}`;
    const text = `${isExpired ? share : 'partitions'} in the group ${shownName(group.namespace + group.name)}`;
    return [{ text, count: keyCount, href: href('group', group) }];
  }
  return keys
    .filter((key) => isLockKey(key, id))
    .map((key) => {
      const lock = key.slice(0, key.lastIndexOf('/'));
      const job = parseJobKey(`${lock}:last`);
      const name = job === undefined ? shownName(lock) : `the job ${shownName(job.namespace + job.name)}`;
      const texts = {
        holder: job === undefined ? `the lock ${name}` : `its run of ${name}`,
        leader: `the leadership of ${name}`,
        waiter: `its place in the queue of ${name}`,
        next: `its turn for ${name}`,
        unknown: `its hold on, or wait for, ${name}`,
      };
      const view = job === undefined ? href('lock', { name: lock }) : href('job', job);
      return { text: texts[roles?.get(key)?.role ?? 'unknown'], count: 1, href: view };
    });
}
