/** Lists groups of partitions from their keys, for the client, `leasectl` and the console. */
import { escapeControls } from './escape.ts';
import { decodeIdentity, formatIdentity } from './identity.ts';
import type { KeyScan } from './key-scan.ts';
import { decodeInstance, latestFailures, type PartitionKey, parsePartitionKey } from './partition-keys.ts';
import type { StoredKey } from './queues.ts';
import { decodeUtf8 } from './text.ts';

/** An instance in a group of partitions. One that has crashed is listed until its TTL has passed. */
export interface PartitionInstance {
  readonly lease: bigint;
  /** Undefined if another program wrote its keys. */
  readonly host: string | undefined;
  readonly pid: number | undefined;
  readonly label: string | undefined;
  /**
   * `new`: it has not yet run for its TTL. `avoided`: its callbacks have failed, so it gets no further partitions for
   * now. `leaving`: it has left the group, but callbacks are still running.
   */
  readonly status: 'ok' | 'new' | 'avoided' | 'leaving';
  /** Those that it owns, in ascending order. */
  readonly partitions: readonly number[];
  /** The last error of its callbacks, while it is avoided or a partition is failing in it. */
  readonly error: string | undefined;
}

/** A group of partitions, as `client.listPartitions` returns it. */
export interface PartitionGroup {
  /** What precedes its keys, after the client's own namespace. */
  readonly namespace: string;
  readonly name: string;
  readonly count: number;
  /** Oldest first. */
  readonly instances: readonly PartitionInstance[];
  /** The partitions without an owner, except those that are failing. A move leaves one unowned for a moment. */
  readonly unowned: readonly number[];
  /** The partitions that have failed three or more times in a row, last within two minutes. */
  readonly failing: readonly number[];
}

type GroupKey = PartitionKey & Pick<StoredKey, 'value' | 'createRevision'>;

/** Ignores other keys. The groups are in the order of their keys. */
export function toPartitionGroups(
  keys: readonly Pick<StoredKey, 'key' | 'value' | 'createRevision'>[],
): PartitionGroup[] {
  const parsed = keys.flatMap(({ key, value, createRevision }): GroupKey[] => {
    const found = parsePartitionKey(decodeUtf8(key));
    return found === undefined ? [] : [{ ...found, value, createRevision }];
  });
  return [...Map.groupBy(parsed, ({ prefix }) => prefix).values()].map(toGroup);
}

function toGroup(keys: GroupKey[]): PartitionGroup {
  const { namespace, name, count } = keys.sort((a, b) => Number(a.createRevision - b.createRevision))[0] as GroupKey;
  const locks = new Map<number, GroupKey>();
  for (const key of keys) if (key.partition !== undefined && !locks.has(key.partition)) locks.set(key.partition, key);
  const all = Array.from({ length: count }, (_, partition) => partition);
  const shares = Map.groupBy(all, (partition) => locks.get(partition)?.lease);
  const members = keys.filter(({ partition }) => partition === undefined);
  const states = new Map(members.map(({ lease, value }) => [lease, decodeInstance(value, count)]));
  const leases = new Set([...states.keys(), ...[...locks.values()].map(({ lease }) => lease)]);
  const instances = [...leases].map((lease): PartitionInstance => {
    const [state, partitions] = [states.get(lease), shares.get(lease) ?? []];
    // One that is leaving has no key, but holds a lock.
    const { host, pid, label } = state ?? decodeIdentity((locks.get(partitions[0] as number) as GroupKey).value);
    const status = state === undefined ? 'leaving' : state.isAvoided ? 'avoided' : state.isNew ? 'new' : 'ok';
    return { lease, host, pid, label, status, partitions, error: state?.error };
  });
  const failing = latestFailures(states.values());
  const unowned = all.filter((partition) => !locks.has(partition) && !failing.has(partition));
  return { namespace, name, count, instances, unowned, failing: all.filter((partition) => failing.has(partition)) };
}

/**
 * Finds the groups whose keys begin with `prefix`, by the names of at most about `keysMax` keys, and reads those that
 * `selects` accepts.
 */
export async function readPartitionGroups(
  scan: KeyScan,
  prefix: string,
  selects: (key: PartitionKey) => boolean = () => true,
  keysMax = Number.POSITIVE_INFINITY,
): Promise<readonly PartitionGroup[]> {
  const prefixes = new Set<string>();
  for await (const { key } of scan.scanPrefix(prefix, true, keysMax)) {
    const parsed = parsePartitionKey(decodeUtf8(key));
    if (parsed !== undefined && selects(parsed)) prefixes.add(parsed.prefix);
  }
  const groups: PartitionGroup[] = [];
  for (const each of prefixes) groups.push(...toPartitionGroups(await Array.fromAsync(scan.scanPrefix(each, false))));
  return groups;
}

export const partitionTitles = ['GROUP', 'INSTANCE', 'STATUS', 'COUNT', 'PARTITIONS', 'LAST ERROR'];

/** One row for each instance, and one each for the unowned and the failing partitions, if there are any. */
export function partitionRows(group: PartitionGroup, rangesMax: number): readonly (readonly string[])[] {
  const name = escapeControls(group.namespace + group.name);
  const toRow = (who: string, status: string, partitions: readonly number[], error = ''): readonly string[] => [
    name,
    who,
    status,
    `${partitions.length}/${group.count}`,
    formatPartitions(partitions, rangesMax),
    escapeControls(error),
  ];
  return [
    ...group.instances.map((each) =>
      toRow(formatIdentity(each) || `lease ${each.lease.toString(16)}`, each.status, each.partitions, each.error),
    ),
    ...(['unowned', 'failing'] as const).flatMap((status) =>
      group[status].length === 0 ? [] : [toRow('-', status, group[status])],
    ),
  ];
}

/** Writes ascending numbers as in `0-3,7`. Ranges beyond `rangesMax` become `…`. */
export function formatPartitions(partitions: readonly number[], rangesMax: number): string {
  const runs = [...Map.groupBy(partitions, (partition, index) => partition - index).values()];
  const texts = runs.slice(0, rangesMax).map((run) => (run.length === 1 ? `${run[0]}` : `${run[0]}-${run.at(-1)}`));
  return [...texts, ...(runs.length > rangesMax ? ['…'] : [])].join(',') || '-';
}
