/**
 * Quota accounting: the size of stored data, and an estimate of how much a command adds (etcd: etcdserver/quota.go).
 * Invariants: S5 (growth stops before space runs out).
 */
import { unreachable } from '../../base/assert.ts';
import { PauseCounter, type Steps } from '../../base/steps.ts';
import { authGrowthBytes } from './commands/auth-change.ts';
import type { Command, Growth, Txn, TxnOp } from './commands/command.ts';
import type { KeyVersion } from './mvcc/memory/key-version.ts';

/** Per-version overhead counted against the quota. It approximates the memory used. */
export const versionQuotaBytes = 64;
/**
 * The overhead that etcd assumes for a put when it checks the quota. It must not change: it also counts towards the
 * response size limit, which is checked at apply time, so members with different values would diverge.
 */
export const chargedVersionBytes = 256;
export const leaseQuotaBytes = 64;

/** Txns of at least this size are encoded and measured in steps, including those that a follower forwards. */
export const largeTxnBytes = 16 * 1024;
const opsPerStep = 256;

export function mayGrowState(command: Command): boolean {
  if (command.type !== 'txn') return growthBytes(command) > 0;
  const adds = (op: TxnOp): boolean => op.type === 'put' || (op.type === 'txn' && mayGrowState(op));
  return command.success.some(adds) || command.failure.some(adds);
}

/** Bytes that the command may add; for a txn, the larger branch. 0 for those that never grow the state for a client. */
export function growthBytes(command: Command): number {
  switch (command.type) {
    case 'grant':
      return leaseQuotaBytes;
    case 'put':
      return chargedVersionBytes + command.key.length + command.value.length;
    case 'txn':
      return (
        (command.growth?.newBytes ?? Math.max(branchGrowthBytes(command.success), branchGrowthBytes(command.failure))) +
        leaseQuotaBytes * (command.leases?.length ?? 0)
      );
    case 'authChange':
      return authGrowthBytes(command);
    case 'revoke':
    case 'deleteRange':
    case 'expire':
    case 'checkpoint':
    case 'clear':
    case 'publish':
    case 'alarm':
    case 'compact':
    case 'sweep':
    case 'changeMember':
    case 'raise':
    case 'bump':
    case 'skip':
    case 'recover':
    case 'beginWait':
    case 'shortenWait':
    case 'recordLockTtl':
    case 'addTokenKey':
    case 'freeze':
    case 'frozen':
      return 0;
    default:
      return unreachable(command);
  }
}

/** Includes nested txns, which etcd overlooks. */
function branchGrowthBytes(ops: readonly TxnOp[]): number {
  return ops.reduce((sum, op) => sum + (op.type === 'put' || op.type === 'txn' ? growthBytes(op) : 0), 0);
}

/**
 * Bytes of existing values that the command writes again (`ignore_value`); for a txn, the larger branch. `valueBytes`
 * returns the length of a key's value. etcd does not count them: there, a few bytes of request can grow the state by a
 * mebibyte.
 */
export function rewrittenBytes(command: Command | TxnOp, valueBytes: (key: Uint8Array) => number): number {
  if (command.type === 'put') return command.ignoreValue ? valueBytes(command.key) : 0;
  if (command.type !== 'txn') return 0;
  if (command.growth !== undefined) return command.growth.rewrittenBytes;
  return Math.max(branchRewrittenBytes(command.success, valueBytes), branchRewrittenBytes(command.failure, valueBytes));
}

function branchRewrittenBytes(ops: readonly TxnOp[], valueBytes: (key: Uint8Array) => number): number {
  let bytes = 0;
  for (const op of ops) bytes += rewrittenBytes(op, valueBytes);
  return bytes;
}

/** Precomputes `growthBytes` and `rewrittenBytes` for a large txn. */
export function* precomputeGrowth(txn: Txn, valueBytes: (key: Uint8Array) => number): Steps<Txn> {
  return { ...txn, growth: yield* measureTxn(txn, valueBytes, new PauseCounter(opsPerStep)) };
}

function* measureTxn(txn: Txn, valueBytes: (key: Uint8Array) => number, pauses: PauseCounter): Steps<Growth> {
  let [newBytes, rewrittenMax] = [0, 0];
  for (const branch of [txn.success, txn.failure]) {
    let [added, rewritten] = [0, 0];
    for (const op of branch) {
      if (op.type === 'txn') {
        const inner = yield* measureTxn(op, valueBytes, pauses);
        added += inner.newBytes;
        rewritten += inner.rewrittenBytes;
      } else if (op.type === 'put') {
        added += growthBytes(op);
        rewritten += rewrittenBytes(op, valueBytes);
      }
      if (pauses.due()) yield;
    }
    newBytes = Math.max(newBytes, added);
    rewrittenMax = Math.max(rewrittenMax, rewritten);
  }
  return { newBytes, rewrittenBytes: rewrittenMax };
}

export function quotaSize({ keyLength, valueLength }: KeyVersion): number {
  return versionQuotaBytes + keyLength + valueLength;
}

/** Returns the bytes that a version adds to a response. */
export function responseSize({ keyLength, valueLength }: KeyVersion, withValue = true): number {
  return chargedVersionBytes + keyLength + (withValue ? valueLength : 0);
}
