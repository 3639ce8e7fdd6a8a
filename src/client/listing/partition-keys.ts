/** The keys and values of a group of partitions (docs/reference/key-layout.md), for all who read them. */
import { partitionKeyPrefix } from '../../proto/coordination-key.ts';
import { leaseOfLockKey } from '../../proto/lock-key.ts';
import { escapeSlashes } from './escape.ts';
import { decodeIdentity, encodeIdentity, type Identity, labelLengthMax } from './identity.ts';

/** The plan lists every partition in one value, and a single instance holds a lock and a watch for each. */
export const partitionCountMax = 16_384;

/** What an instance says about itself in its key. */
export interface InstanceState extends Pick<Identity, 'host' | 'pid' | 'label'> {
  /** It has not yet run for its TTL. */
  readonly isNew: boolean;
  /** Callbacks have recently begun to fail in it, so it should get no further partitions. */
  readonly isAvoided: boolean;
  /** The partitions that have recently kept failing in it, with their consecutive failures in all instances. */
  readonly failures: ReadonlyMap<number, number>;
  /** The last error of those. */
  readonly error: string | undefined;
}

/** The start of all keys of the group. */
export function groupPrefix(name: string): string {
  return `${partitionKeyPrefix}${escapeSlashes(name)}/`;
}

export interface PartitionKey {
  readonly namespace: string;
  readonly name: string;
  readonly count: number;
  /** The start of the key, up to the slash after the count. */
  readonly prefix: string;
  /** Undefined for an instance's key. */
  readonly partition: number | undefined;
  readonly lease: bigint;
}

/** What follows the group's name. */
const suffixPattern = /\/([1-9]\d{0,4})\/(?:instance:(-?[0-9a-f]{1,16})|(0|[1-9]\d{0,4})\/([^/]{1,48}))$/;

/** Returns undefined unless the key is an instance's, or in the queue of a partition's lock. */
export function parsePartitionKey(key: string): PartitionKey | undefined {
  const match = key.includes(partitionKeyPrefix) ? suffixPattern.exec(key) : null;
  if (match === null) return undefined;
  const [, countText, instanceId, partitionText, lockSuffix] = match;
  const group = key.slice(0, match.index);
  const start = group.indexOf(partitionKeyPrefix, group.lastIndexOf('/') + 1);
  const [count, partition] = [Number(countText), partitionText === undefined ? undefined : Number(partitionText)];
  const lease = leaseOfLockKey(`/${instanceId ?? lockSuffix}`);
  if (start < 0 || lease === undefined || count > partitionCountMax || (partition ?? 0) >= count) return undefined;
  const name = group
    .slice(start + partitionKeyPrefix.length)
    .replaceAll('%2F', '/')
    .replaceAll('%25', '%');
  return { namespace: group.slice(0, start), name, count, prefix: `${group}/${count}/`, partition, lease };
}

/** The value of an instance's key. Only the oldest instance writes the plan. */
export function encodeInstance(
  state: InstanceState,
  plan?: { readonly shares: ReadonlyMap<string, readonly number[]>; readonly waitedMs: ReadonlyMap<string, number> },
): Uint8Array {
  const { host, pid, label, isNew, isAvoided, failures, error } = state;
  const fields = {
    host,
    pid,
    label,
    new: isNew || undefined,
    avoided: isAvoided || undefined,
    failures: failures.size === 0 ? undefined : Object.fromEntries(failures),
    error: error?.slice(0, labelLengthMax),
    shares: plan && Object.fromEntries(plan.shares),
    waitedMs: plan?.waitedMs.size ? Object.fromEntries(plan.waitedMs) : undefined,
  };
  return encodeIdentity(fields);
}

/** Ignores whatever is malformed. */
export function decodeInstance(value: Uint8Array, count: number): InstanceState {
  const { host, pid, label } = decodeIdentity(value);
  const fields = host === undefined ? {} : JSON.parse(new TextDecoder().decode(value));
  const failures = Object.entries(fields.failures ?? {})
    .map(([partition, times]) => [Number(partition), times as number] as const)
    .filter((entry) => entry.every((each) => Number.isSafeInteger(each) && each >= 0) && entry[0] < count);
  return {
    host,
    pid,
    label: host === undefined ? undefined : label,
    isNew: fields.new === true,
    isAvoided: fields.avoided === true,
    failures: new Map(failures),
    error: typeof fields.error === 'string' ? fields.error.slice(0, labelLengthMax) : undefined,
  };
}

/** For each partition that an instance reports as failing, the count of its latest failure. */
export function latestFailures(instances: Iterable<Pick<InstanceState, 'failures'>>): ReadonlyMap<number, number> {
  const latest = new Map<number, number>();
  for (const { failures } of instances) {
    for (const [partition, times] of failures) latest.set(partition, Math.max(times, latest.get(partition) ?? 0));
  }
  return latest;
}
