/** Asks a member whether and why a lease ended, and what its keys stood for in their locks. */

import { formatIdentity } from '../../client/listing/identity.ts';
import { QueueBuilder } from '../../client/listing/queues.ts';
import { decodeUtf8 } from '../../client/listing/text.ts';
import { hasEnded } from './api.ts';
import { parseKeyValue, prefixEnd, readRange } from './keys.ts';
import { type EndedLease, type LockRole, lockOf } from './lease-sentences.ts';
import { fetchEnd } from './why.ts';

/** The role in a longer queue is not looked up. */
const queueLengthMax = 250;

/**
 * Returns undefined if the lease still exists. `isDue` says whether to assume an expiry if the member does not know the
 * cause.
 */
export async function lookUpEnd(
  lease: Omit<EndedLease, 'cause' | 'atMs'>,
  isDue: boolean,
): Promise<EndedLease | undefined> {
  if (!(await hasEnded(lease.id))) return undefined;
  const { cause = isDue ? 'expired' : undefined, agoMs = 0, revision = 0n } = (await fetchEnd(lease.id)) ?? {};
  if (cause === undefined) return undefined;
  const atMs = Date.now() - agoMs;
  const roles = new Map<string, LockRole>();
  for (const key of cause === 'expired' && revision > 1n ? lease.keys : []) {
    const role = await readRole(key, lease.id, revision - 1n).catch(() => undefined);
    if (role !== undefined) roles.set(key, role);
  }
  // A lease from a log keeps the time of its line.
  return { cause, atMs, ...lease, roles };
}

async function readRole(key: string, leaseId: string, revision: bigint): Promise<LockRole | undefined> {
  const lock = lockOf(key, leaseId);
  if (lock === undefined) return undefined;
  const prefix = new TextEncoder().encode(`${lock}/`);
  const { kvs = [], more } = await readRange(prefix, prefixEnd(prefix), revision, { limit: queueLengthMax });
  const builder = new QueueBuilder(prefix.length);
  for (const kv of kvs) builder.add(parseKeyValue(kv));
  const queue = builder.finish().find(({ name }) => name === lock);
  if (queue === undefined || more === true) return undefined;
  const own = [...queue.holders, ...queue.waiters].find((each) => decodeUtf8(each.key) === key);
  if (own === undefined) return undefined;
  const role = queue.waiters.includes(own) ? 'waiter' : queue.kind === 'election' ? 'leader' : 'holder';
  return { role, who: formatIdentity(own) };
}
