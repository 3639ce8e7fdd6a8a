/**
 * Answers in which we differ from etcd knowingly: why, and how to tell. Each has its row in docs/reference/etcd-differences.md. What is not asked at all because of
 * a difference is in `comparable.ts`.
 */
import type { Step } from './random-calls.ts';

const compacted = { code: 11, text: 'etcdserver: mvcc: required revision has been compacted' };

type Answer = Readonly<Record<string, unknown>>;

/** Why these answers to one request may differ; undefined: they may not. */
export function knownDifference(step: Step, etcd: unknown, ours: unknown): string | undefined {
  if (!isAnswer(etcd) || !isAnswer(ours)) return undefined;
  const path = step.type === 'unary' || step.type === 'bytes' ? step.path : '';
  if (path.endsWith('/HashKV') && mayHashDiffer(etcd, ours)) return 'HashKV: at a compaction';
  if (/\/(Range|Txn)$/.test(path) && isSame(etcd, withLeasesOf(ours, etcd))) return 'keys_only: the lease';
  return undefined;
}

/** Of the last ten compactions etcd keeps the hash, and says what was compacted before. */
export function mayHashDiffer(etcd: Answer, ours: Answer): boolean {
  if (!('compactRevision' in etcd)) return false;
  return isSame(ours, compacted) || isSame({ ...etcd, compactRevision: 0 }, { ...ours, compactRevision: 0 });
}

/** Ours without the leases of keys that have none in theirs, and no value either. */
function withLeasesOf(ours: unknown, etcd: unknown): unknown {
  if (Array.isArray(ours) && Array.isArray(etcd)) return ours.map((item, at) => withLeasesOf(item, etcd[at]));
  if (!isAnswer(ours) || !isAnswer(etcd)) return ours;
  const isBare = 'modRevision' in etcd && !('value' in etcd) && !('lease' in etcd);
  const fields = Object.entries(ours).filter(([name]) => !(isBare && name === 'lease'));
  return Object.fromEntries(fields.map(([name, value]) => [name, withLeasesOf(value, etcd[name])]));
}

function isAnswer(value: unknown): value is Answer {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

export function isSame(one: unknown, other: unknown): boolean {
  return JSON.stringify(one) === JSON.stringify(other);
}
