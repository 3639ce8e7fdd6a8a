/**
 * Estimates how much a command adds to the state, as etcd does for the quota (etcdserver/quota.go), and counts what is there. Pure. Keeps
 * S5.
 */
import { unreachable } from '../base/assert.ts';
import { Pauses, type Steps } from '../base/steps.ts';
import { authGrowthBytes } from './auth/change.ts';
import type { Command, Growth, Txn, TxnOp } from './command.ts';
import type { KeyVersion } from './key-version.ts';

/** Quota bytes of a version besides key and value: what it needs in memory. */
export const versionQuotaBytes = 64;
/**
 * What etcd charges for a version that is still to be written, besides key and value. In the size of an answer it counts too: members of
 * all releases must refuse the same commands.
 */
export const chargedVersionBytes = 256;
/** Quota bytes of a lease. */
export const leaseQuotaBytes = 64;

/** Txns from this size on are encoded and measured in steps, those of clients and forwarded ones. */
export const largeTxnBytes = 16 * 1024;
/** Operations of a txn measured between two pauses. */
const opsPerStep = 256;

/** Whether the command may add anything. */
export function grows(command: Command): boolean {
  if (command.type !== 'txn') return growthBytes(command) > 0;
  const adds = (op: TxnOp): boolean => op.type === 'put' || (op.type === 'txn' && grows(op));
  return command.success.some(adds) || command.failure.some(adds);
}

/** Bytes that the command may add; for a txn, the larger branch. 0 for commands that never grow the state on a client's behalf. */
export function growthBytes(command: Command): number {
  switch (command.type) {
    case 'grant':
      return leaseQuotaBytes;
    case 'put':
      return chargedVersionBytes + command.key.length + command.value.length;
    case 'txn':
      return (
        (command.growth?.newBytes ?? Math.max(growthOfBranch(command.success), growthOfBranch(command.failure))) +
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
    case 'freeze':
    case 'frozen':
      return 0;
    default:
      return unreachable(command);
  }
}

/** Includes nested txns, which etcd overlooks. */
function growthOfBranch(ops: readonly TxnOp[]): number {
  return ops.reduce((sum, op) => sum + (op.type === 'put' || op.type === 'txn' ? growthBytes(op) : 0), 0);
}

/**
 * Bytes of existing values that the command writes again (`ignore_value`); for a txn, the larger branch. `valueBytes` returns the length of
 * a key's value. etcd does not count them: there, a few bytes of request can grow the state by a mebibyte.
 */
export function keptBytes(command: Command | TxnOp, valueBytes: (key: Uint8Array) => number): number {
  if (command.type === 'put') return command.ignoreValue ? valueBytes(command.key) : 0;
  if (command.type !== 'txn') return 0;
  if (command.growth !== undefined) return command.growth.keptBytes;
  return Math.max(keptOfBranch(command.success, valueBytes), keptOfBranch(command.failure, valueBytes));
}

function keptOfBranch(ops: readonly TxnOp[], valueBytes: (key: Uint8Array) => number): number {
  let bytes = 0;
  for (const op of ops) bytes += keptBytes(op, valueBytes);
  return bytes;
}

/** Does both for a large txn ahead, in steps. */
export function* measuringGrowth(txn: Txn, valueBytes: (key: Uint8Array) => number): Steps<Txn> {
  return { ...txn, growth: yield* measuring(txn, valueBytes, new Pauses(opsPerStep)) };
}

function* measuring(txn: Txn, valueBytes: (key: Uint8Array) => number, pauses: Pauses): Steps<Growth> {
  let [newBytes, keptMost] = [0, 0];
  for (const branch of [txn.success, txn.failure]) {
    let [added, kept] = [0, 0];
    for (const op of branch) {
      if (op.type === 'txn') {
        const inner = yield* measuring(op, valueBytes, pauses);
        added += inner.newBytes;
        kept += inner.keptBytes;
      } else if (op.type === 'put') {
        added += growthBytes(op);
        kept += keptBytes(op, valueBytes);
      }
      if (pauses.due()) yield false;
    }
    newBytes = Math.max(newBytes, added);
    keptMost = Math.max(keptMost, kept);
  }
  return { newBytes, keptBytes: keptMost };
}

/** Quota bytes of a version. */
export function quotaBytesOf({ keyLength, valueLength }: KeyVersion): number {
  return versionQuotaBytes + keyLength + valueLength;
}

/** Bytes that a version adds to an answer. */
export function answerBytesOf({ keyLength, valueLength }: KeyVersion, withValue = true): number {
  return chargedVersionBytes + keyLength + (withValue ? valueLength : 0);
}
