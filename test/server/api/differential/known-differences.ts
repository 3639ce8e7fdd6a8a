/**
 * Recognizes responses that differ from etcd's on purpose, as listed in docs/reference/etcd-differences.md. Requests
 * that are not sent at all are identified by `skipReason`.
 */
import type { Step } from './random-calls.ts';

const compacted = { code: 11, text: 'etcdserver: mvcc: required revision has been compacted' };

type JsonObject = Readonly<Record<string, unknown>>;

/** Returns the reason why these responses may differ, or undefined if they must not. */
export function knownDifference(step: Step, etcd: unknown, ours: unknown): string | undefined {
  if (!isObject(etcd) || !isObject(ours)) return undefined;
  const path = step.type === 'unary' || step.type === 'bytes' ? step.path : '';
  if (path.endsWith('/HashKV') && mayHashDiffer(etcd, ours)) return 'HashKV: at a compaction';
  if (/\/(Range|Txn)$/.test(path) && isSame(etcd, stripKeysOnlyLeases(ours, etcd))) return 'keys_only: the lease';
  return undefined;
}

/** etcd caches the hashes of its last ten compactions, and reports the previous compaction revision with them. */
export function mayHashDiffer(etcd: JsonObject, ours: JsonObject): boolean {
  if ('code' in etcd) return false;
  if (isSame(ours, compacted)) return true;
  // proto3 omits the field after a compaction at revision 0.
  const { compactRevision: previous = 0, ...etcdRest } = etcd;
  const { compactRevision: latest = 0, ...ourRest } = ours;
  return Number(previous) < Number(latest) && isSame(etcdRest, ourRest);
}

/** Removes from our response the lease of each key that has neither a lease nor a value in etcd's. */
function stripKeysOnlyLeases(ours: unknown, etcd: unknown): unknown {
  if (Array.isArray(ours) && Array.isArray(etcd)) return ours.map((item, at) => stripKeysOnlyLeases(item, etcd[at]));
  if (!isObject(ours) || !isObject(etcd)) return ours;
  const isKeyOnly = 'modRevision' in etcd && !('value' in etcd) && !('lease' in etcd);
  const fields = Object.entries(ours).filter(([name]) => !(isKeyOnly && name === 'lease'));
  return Object.fromEntries(fields.map(([name, value]) => [name, stripKeysOnlyLeases(value, etcd[name])]));
}

function isObject(value: unknown): value is JsonObject {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

export function isSame(one: unknown, other: unknown): boolean {
  return JSON.stringify(one) === JSON.stringify(other);
}
