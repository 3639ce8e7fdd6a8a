/** Finds out from the history whether keys of locks were lost or released, and who had them. */
import { decodeIdentity } from '../../client/listing/identity.ts';
import { parsePartitionKey } from '../../client/listing/partition-keys.ts';
import { QueueBuilder } from '../../client/listing/queues.ts';
import { decodeUtf8 } from '../../client/listing/text.ts';
import { callStream, hasEnded, readCommitTimes } from './api.ts';
import { decodeBase64 } from './format.ts';
import { encodeBase64, type JsonKey, parseKeyValue, prefixRange, readRange } from './keys.ts';
import { describeRecordedLoss, isLockKey, type LockRole, type Loss } from './loss-sentences.ts';
import type { Suspect } from './losses.ts';
import { fetchEndRevision, holdTimesReader } from './why.ts';

/** The role in a longer queue is not looked up. */
const queueLengthMax = 250;

/** Adds who had the key of an expiry that a member has logged. */
export async function lookUpLogged(loss: Loss): Promise<Loss> {
  const [key] = loss.keys;
  const revision = key !== undefined && isLockKey(key, loss.id) ? await fetchEndRevision(loss.id) : 0n;
  const role = key !== undefined && revision > 0n ? await readRoleAtExpiry(key, revision, loss.ttlMs) : undefined;
  return key === undefined || role === undefined ? loss : { ...loss, roles: new Map([[key, role]]) };
}

/** Returns nothing for keys that still exist, or were released. */
export async function lookUpSuspect({ seenRevision, isListed, isDue: _, ...lease }: Suspect): Promise<readonly Loss[]> {
  if (!isListed && !(await hasEnded(lease.id))) return [];
  const losses: Loss[] = [];
  for (const key of lease.keys) {
    const { revision = 0n, isExpired = false, lastValue } = (await findDeletion(key, seenRevision)) ?? {};
    if (!isExpired && describeRecordedLoss(decodeIdentity(decodeBase64(lastValue))) === undefined) continue;
    const lookup = isExpired ? readRoleAtExpiry(key, revision, lease.ttlMs) : readRole(key, revision - 1n);
    const role = await lookup.catch(() => undefined);
    // The page may have been paused or hidden since.
    const [time] = await readCommitTimes([revision]);
    const atMs = Date.now() - Number(time?.minAgoMs ?? 0);
    const roles = new Map(role === undefined ? [] : [[key, role]]);
    losses.push({ ...lease, isExpired, atMs, keys: [key], keyCount: isExpired ? lease.keyCount : 1, roles });
  }
  return losses;
}

interface Deletion {
  readonly revision: bigint;
  readonly isExpired: boolean;
  readonly lastValue: string | undefined;
}

interface JsonWatchResponse {
  readonly created?: boolean;
  readonly events?: readonly { readonly kv: JsonKey; readonly prev_kv?: JsonKey }[];
  readonly causes?: readonly string[];
}

/** Returns the first deletion of the key after a revision, or undefined if the history shows none. */
async function findDeletion(key: string, after: bigint): Promise<Deletion | undefined> {
  const create_request = {
    key: encodeBase64(key),
    start_revision: String(after + 1n),
    filters: ['NOPUT'],
    prev_kv: true,
  };
  const responses = callStream<JsonWatchResponse>('/v1/watch', [{ create_request }, { progress_request: {} }]);
  for await (const { created, events: [first] = [], causes: [cause] = [] } of responses) {
    if (created === true) continue;
    if (first === undefined) break;
    const revision = parseKeyValue(first.kv).modRevision;
    return { revision, isExpired: cause === 'EXPIRED', lastValue: first.prev_kv?.value };
  }
  return undefined;
}

/**
 * The lock passes to the next key even if its process has died while waiting. Such a key is first when its lease
 * expires, but it has never renewed as a holder, so its hold is shorter than the TTL.
 */
async function readRoleAtExpiry(key: string, revision: bigint, ttlMs: number): Promise<LockRole | undefined> {
  const last = await readRole(key, revision - 1n);
  if (last === undefined || last.role === 'waiter') return last;
  const [held] = await holdTimesReader(false)([{ key: new TextEncoder().encode(key), token: last.token }]);
  if (held?.isKnown !== true || held.isLowerBound === true || Number(held.heldMs ?? 0) >= ttlMs) return last;
  // The token is the revision at which the key entered the queue, which may have been compacted.
  const first = await readRole(key, last.token).catch(() => undefined);
  return first?.role === 'waiter' ? { ...last, role: 'next' } : last;
}

async function readRole(key: string, revision: bigint): Promise<(LockRole & { readonly token: bigint }) | undefined> {
  // The keys beside an instance's are those of its whole group.
  const isOfGroup = parsePartitionKey(key) !== undefined;
  const range = prefixRange(isOfGroup ? key : key.slice(0, key.lastIndexOf('/') + 1));
  const { kvs = [], more } = await readRange(range.key, range.rangeEnd, revision, { limit: queueLengthMax });
  const stored = kvs.map(parseKeyValue);
  const own = stored.find((each) => decodeUtf8(each.key) === key);
  if (own === undefined || more === true) return undefined;
  const [identity, token] = [decodeIdentity(own.value), own.createRevision];
  if (isOfGroup) return { role: 'holder', identity, token };
  const builder = new QueueBuilder(range.key.length);
  for (const each of stored) builder.add(each);
  const queue = builder.finish().find(({ name }) => `${name}/` === decodeUtf8(range.key));
  if (queue === undefined) return undefined;
  const isWaiter = queue.waiters.some((each) => each.key === own.key);
  return { role: isWaiter ? 'waiter' : queue.kind === 'election' ? 'leader' : 'holder', identity, token };
}
