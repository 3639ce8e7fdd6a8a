/**
 * Searches a queue for a foreign key: one that belongs to no lock or election, such as the application's data or a
 * registered service. It blocks every later request, and no release deletes it.
 */

import type { KeyValue } from '../../proto/generated/messages.ts';
import type { Core } from '../core.ts';
import { parseLockKey, parseSuffix } from '../listing/lock-key.ts';
import { decodeUtf8 } from '../listing/text.ts';
import type { WireRange } from '../values.ts';
import { getHeader } from '../wire/codec.ts';
import { firstKv, oldestKeyRequest } from './queue-txns.ts';

/** Keys that one search lists. */
const listedKeysMax = 1_000n;
/** Keys that one search reads with their values, which may be large. */
const readKeysMax = 8;

export interface SearchResult {
  /** The oldest foreign key among those examined. */
  readonly foreign: KeyValue | undefined;
  /** The keys that were listed, oldest first. */
  readonly listed: readonly KeyValue[];
  /** No foreign key has a smaller create revision. The next search starts here. */
  readonly next: bigint;
}

/** Examines the oldest keys that were created at revision `from` or later, in at most two requests. */
export async function searchForeignKey({ calls }: Core, queue: WireRange, from: bigint): Promise<SearchResult> {
  const request = { ...oldestKeyRequest(queue), limit: listedKeysMax, keysOnly: true, minCreateRevision: from };
  const response = await calls.call('range', request, { kind: 'read' }, {});
  const { kvs: listed, more } = response;
  // etcd 3.7 lists keys without their leases, so a key that seems foreign is read again.
  const suspects = listed.filter(isForeign);
  const evident = suspects.find(({ key }) => !hasLockKeyForm(key));
  const older = suspects.filter((kv) => evident === undefined || kv.createRevision < evident.createRevision);
  const chosen = [...older.slice(0, readKeysMax), ...(evident === undefined ? [] : [evident])];
  let foreign: KeyValue | undefined;
  if (chosen.length > 0) {
    const success = chosen.map(({ key }) => ({ requestRange: { key } }));
    const read = await calls.call('txn', { success }, { kind: 'read' }, {});
    foreign = chosen.map((_, index) => firstKv(read, index)).find((kv) => kv !== undefined && isForeign(kv));
  }
  const unexamined = [foreign, older[readKeysMax], evident, more ? listed.at(-1) : undefined];
  let next = getHeader(response).revision + 1n;
  for (const kv of unexamined) if (kv !== undefined && kv.createRevision < next) next = kv.createRevision;
  return { foreign, listed, next };
}

function isForeign({ key, lease }: KeyValue): boolean {
  return parseLockKey(decodeUtf8(key), lease) === undefined;
}

function hasLockKeyForm(key: Uint8Array): boolean {
  const text = decodeUtf8(key);
  return parseSuffix(text.slice(text.lastIndexOf('/') + 1)) !== undefined;
}
