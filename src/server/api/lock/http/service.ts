/**
 * HTTP locks: the calls Acquire, Renew and Release, with which any language holds a lock without a library
 * (docs/decisions/0016). Such a lock is a key in the usual queue, under a lease of its own that ends with the key. So
 * whatever deletes the key also makes every later renewal fail (L18).
 * Invariants: A1 (roles limit access), A3 (teams are isolated), F6 (holders detect loss before takeover), F10 (cleanup
 * releases no lock).
 */
import { splitInt64 } from '../../../../base/binary/protobuf.ts';
import { asBuffer } from '../../../../base/bytes.ts';
import { shell } from '../../../../base/shell.ts';
import type { RevocationRecord } from '../../../../core/node/lease-history.ts';
import { leaveCommand } from '../../../../core/state/lock/queue.ts';
import { defaultRange } from '../../../../core/store/mvcc/range.ts';
import type { CallContext } from '../../call-context.ts';
import { toLeaseCaller } from '../../lease/callers.ts';
import type { Member } from '../../member.ts';
import { type Api, unary, write } from '../../method.ts';
import type { ServiceMethods } from '../../rpc-traits.ts';
import { detailedError, rpcError, throwIfDenied } from '../../wire/errors.ts';
import type { LockQueues } from '../queues.ts';
import { HttpAcquisition } from './acquisition.ts';
import { type LockId, parseLockId } from './id.ts';
import { parseAcquireOptions } from './options.ts';
import { renewLease, validMs } from './renewal.ts';

const causes: Readonly<Record<RevocationRecord['cause'], string>> = {
  expired: 'it expired, because it was not renewed within its TTL',
  revoked: 'its lease was revoked',
  emptied: 'it was released or unlocked',
};
/** The longest wait for the entry that tells why a lock was lost. */
const explainMsMax = 500;

export function httpLockService(api: Api, queues: LockQueues): ServiceMethods {
  const { member } = api;
  return {
    '/leasehold.v1.Lock/Acquire': unary('Acquire', async (message, ctx, requestBytes) => {
      const options = parseAcquireOptions(message, ctx, member);
      refuseIfCutOff(member);
      return new HttpAcquisition(api, queues, ctx, options).run(requestBytes);
    }),
    '/leasehold.v1.Lock/Renew': unary('Renew', async (message, ctx) => {
      const id = parseLockId(message.id);
      refuseIfCutOff(member);
      await authorizeRenewal(member, id, ctx);
      const hasEnded = isKeyDeleted(member, id);
      // `leasectl why` must learn of the last renewal before an expiry, which this one is about to replace.
      if (hasEnded) member.lostLeases.poll();
      const { hi, lo } = splitInt64(id.lease);
      member.leaseCallers.recordRenewal(hi, lo, toLeaseCaller(ctx, 'renewal'), member.clock.nowMs());
      const ttlMs = hasEnded ? undefined : await renewLease(api, id.lease, ctx);
      if (ttlMs === undefined) throw detailedError('lockLost', await explainLoss(member, id, ctx));
      return { validMs: validMs(0, ttlMs), ttlMs };
    }),
    '/leasehold.v1.Lock/Release': unary('Release', async (message, ctx, requestBytes) => {
      const { key, token } = parseLockId(message.id);
      refuseIfCutOff(member);
      const { result } = await write(member, leaveCommand(key, token), 'txn', ctx, requestBytes);
      return { released: result.succeeded };
    }),
  };
}

/** The call would only time out, while its caller could use another member. */
function refuseIfCutOff(member: Member): void {
  if (member.isCutOff) throw rpcError('noLeader');
}

/** The caller may have made up the ID, so its key does not vouch for its lease. */
async function authorizeRenewal(member: Member, { key, token, lease }: LockId, ctx: CallContext): Promise<void> {
  const { authorizer } = member.state;
  if (!authorizer.enabled) return;
  throwIfDenied(authorizer.checkTxn(ctx.caller, leaveCommand(key, token)));
  throwIfDenied(
    await member.scheduler.runSteps('request', authorizer.checkLease(ctx.caller, lease, 'write'), ctx.peer),
  );
}

/**
 * A lease outlives the lock's key if someone has attached another key to it, so the key is checked too. The local state
 * suffices once it has reached the token, because a deletion is final. A barrier would make renewals wait for writes.
 */
function isKeyDeleted({ state }: Member, { key, token }: LockId): boolean {
  if (state.revision < token) return false;
  const found = state.range(defaultRange(key));
  return found.type === 'range' && found.kvs[0]?.createRevision !== token;
}

/** The loss is certain, so a member that cannot catch up in time only gives a vaguer cause. */
async function explainLoss(member: Member, id: LockId, { signal }: CallContext): Promise<string> {
  const find = (): RevocationRecord | undefined => member.leaseHistory.findRevocation(id.lease);
  if (find() === undefined) await member.barrier({ timeoutMs: explainMsMax, signal }).catch(() => {});
  const revocation = find();
  const key = asBuffer(id.key).toString();
  const remedy = `\`${shell`leasectl why ${key.slice(0, key.lastIndexOf('/'))}`}\` has the details`;
  if (revocation !== undefined) return `${causes[revocation.cause]}; ${remedy}`;
  const isFromBeforeRecovery = id.token <= member.state.scalars.get('recoveryRevision');
  return isFromBeforeRecovery ? 'the cluster was recovered after it was acquired' : `it has ended; ${remedy}`;
}
