/**
 * Finds the groups of partitions that have recently lost an instance. A group whose last instance has gone has no keys,
 * so a page that is opened afterwards can learn of it only from the deletions in the history.
 */
import { type PartitionKey, parsePartitionKey } from '../../client/listing/partition-keys.ts';
import { decodeUtf8 } from '../../client/listing/text.ts';
import { callStream, readCommitTimes } from './api.ts';
import { decodeBase64 } from './format.ts';
import { encodeBase64, type JsonKey, prefixRange } from './keys.ts';
import { currentScope } from './scope.ts';

/** How long a group is still shown after its last instance has gone. It may have been stopped on purpose. */
export const desertedMs = 10 * 60_000;
/** A search goes back at most this many revisions, and reads about as many deletions at most. */
const revisionsMax = 2 ** 16;
/** The member reads the history once for each range of keys. */
const rangesMax = 10;

/** The deletion of the key of a group's instance. */
export interface Departure extends Pick<PartitionKey, 'namespace' | 'name' | 'count'> {
  readonly agoMs: number;
}

interface JsonWatchResponse {
  readonly created?: boolean;
  readonly compact_revision?: string;
  readonly events?: readonly { readonly kv: JsonKey }[];
}

/** Returns the last departure from each group that the user may read. `revision` is the present one. */
export async function findDepartures(revision: number): Promise<readonly Departure[]> {
  const deletions = [...(await readDeletions(await findStart(revision))).values()];
  const times = await readCommitTimes(deletions.map((each) => each.revision));
  return deletions.flatMap(({ namespace, name, count }, index) => {
    // Members that have all restarted since a deletion know no upper bound of its age, and it may be years old.
    const { minAgoMs = 0, maxAgoMs } = times[index] ?? {};
    return maxAgoMs === undefined ? [] : [{ namespace, name, count, agoMs: Number(minAgoMs) }];
  });
}

/** Goes back by 1, 2, 4, … revisions, to the first that is older than `desertedMs`, or else by `revisionsMax`. */
async function findStart(revision: number): Promise<number> {
  const steps = Array.from({ length: Math.log2(revisionsMax) + 1 }, (_, power) => Math.max(1, revision - 2 ** power));
  const times = await readCommitTimes(steps.map(BigInt));
  const index = times.findIndex(({ minAgoMs = 0 }) => Number(minAgoMs) > desertedMs);
  return steps[index] ?? Math.max(1, revision - revisionsMax);
}

type Deletion = PartitionKey & { readonly revision: bigint };

/** Returns the last deletion of an instance's key from `start` on, by the group's full name. */
async function readDeletions(start: number): Promise<ReadonlyMap<string, Deletion>> {
  const watches = (currentScope().readable ?? [prefixRange('')]).slice(0, rangesMax).map(({ key, rangeEnd }) => ({
    create_request: {
      key: encodeBase64(key),
      range_end: encodeBase64(rangeEnd),
      start_revision: String(start),
      filters: ['NOPUT'],
    },
  }));
  const deletions = new Map<string, Deletion>();
  let count = 0;
  for await (const response of callStream<JsonWatchResponse>('/v1/watch', [...watches, { progress_request: {} }])) {
    const { created, compact_revision, events } = response;
    if (compact_revision !== undefined) return await readDeletions(Number(compact_revision) + 1);
    if (created === true) continue;
    // The response to the progress request has no events, and comes after the whole history.
    if (events === undefined) break;
    for (const { kv } of events) {
      const key = parsePartitionKey(decodeUtf8(decodeBase64(kv.key)));
      if (key === undefined || key.partition !== undefined) continue;
      deletions.set(key.namespace + key.name, { ...key, revision: BigInt(kv.mod_revision ?? 0) });
    }
    count += events.length;
    if (count > revisionsMax) break;
  }
  return deletions;
}
