/** Asks a member whether and why a lease ended, and what its keys stood for in their locks. */

import { decodeIdentity } from '../../client/listing/identity.ts';
import { QueueBuilder } from '../../client/listing/queues.ts';
import { decodeUtf8 } from '../../client/listing/text.ts';
import { callStream, hasEnded } from './api.ts';
import { encodeBase64, type JsonKey, parseKeyValue, prefixRange, readRange } from './keys.ts';
import { describeRecordedLoss, type EndedLease, type LockRole, lockOf } from './lease-sentences.ts';
import { fetchEnd } from './why.ts';

/** The role in a longer queue is not looked up. */
const queueLengthMax = 250;

/** A lease with the keys that it had at `seenRevision`. One from a log has the keys that ended with it. */
export type SeenLease = Omit<EndedLease, 'cause' | 'atMs'> & { readonly seenRevision?: bigint };

/**
 * Returns undefined if the lease still exists, or was given up after the release of its locks. A lease from a log keeps
 * the cause and the time of its line.
 */
export async function lookUpEnd({ seenRevision, ...lease }: SeenLease): Promise<EndedLease | undefined> {
  if (!(await hasEnded(lease.id))) return undefined;
  const { cause, agoMs = 0, revision: endRevision } = (await fetchEnd(lease.id)) ?? {};
  const atMs = Date.now() - agoMs;
  const roles = new Map<string, LockRole>();
  const released = new Set<string>();
  for (const key of lease.keys.filter((each) => lockOf(each, lease.id) !== undefined)) {
    // `endRevision` is 0 if the lease had no keys left.
    const deleted = (seenRevision && (await findDeletion(key, seenRevision))) || endRevision;
    const role = deleted ? await readRole(key, deleted - 1n).catch(() => undefined) : undefined;
    const isLost = role !== undefined && describeRecordedLoss(role.identity) !== undefined;
    if ((deleted !== endRevision || deleted === 0n) && !isLost) released.add(key);
    else if (role !== undefined) roles.set(key, role);
  }
  const [keys, keyCount] = [lease.keys.filter((key) => !released.has(key)), lease.keyCount - released.size];
  if (released.size > 0 && keyCount === 0 && cause !== 'expired') return undefined;
  return { cause, atMs, ...lease, keys, keyCount, roles };
}

/** Returns the first revision after `after` that deleted the key, or undefined if the history does not show it. */
async function findDeletion(key: string, after: bigint): Promise<bigint | undefined> {
  const create_request = { key: encodeBase64(key), start_revision: String(after + 1n), filters: ['NOPUT'] };
  type Response = { readonly created?: boolean; readonly events?: readonly { readonly kv: JsonKey }[] };
  const responses = callStream<Response>('/v1/watch', [{ create_request }, { progress_request: {} }]);
  for await (const { created, events: [first] = [] } of responses) {
    if (created !== true) return first && parseKeyValue(first.kv).modRevision;
  }
  return undefined;
}

async function readRole(key: string, revision: bigint): Promise<LockRole | undefined> {
  const range = prefixRange(key.slice(0, key.lastIndexOf('/') + 1));
  const { kvs = [], more } = await readRange(range.key, range.rangeEnd, revision, { limit: queueLengthMax });
  const stored = kvs.map(parseKeyValue);
  const own = stored.find((each) => decodeUtf8(each.key) === key);
  const builder = new QueueBuilder(range.key.length);
  for (const each of stored) builder.add(each);
  const queue = builder.finish().find(({ name }) => `${name}/` === decodeUtf8(range.key));
  if (own === undefined || queue === undefined || more === true) return undefined;
  const isWaiter = queue.waiters.some((each) => each.key === own.key);
  const role = isWaiter ? 'waiter' : queue.kind === 'election' ? 'leader' : 'holder';
  return { role, identity: decodeIdentity(own.value) };
}
