/**
 * Serves one Acquire RPC, the lock for clients that have only HTTP and cannot renew a lease while they wait. A single
 * write grants a lease and joins the lock's queue. The member renews that lease while the call waits, and never after
 * the call has ended, so a caller that is gone blocks others for one TTL at most. No other call uses the lease or its
 * key, so a late cleanup is harmless.
 * Invariants: F6 (holders detect loss before takeover), F10 (cleanup releases no lock), V14 (unused locks are granted).
 */
import { formatParticipant } from '../../../../client/listing/format.ts';
import { decodeIdentity } from '../../../../client/listing/identity.ts';
import { candidateKey, deleteCommand, oldestKeyRange, queuePrefix } from '../../../../core/state/lock/queue.ts';
import type { LeaseId } from '../../../../core/store/commands/command.ts';
import type { KeyValue } from '../../../../core/store/commands/outcome.ts';
import { hasCallEnded } from '../../../../transport/rpc/service.ts';
import type { RpcError } from '../../../../transport/rpc/status.ts';
import { newLeaseId } from '../../auth/team-leases.ts';
import type { CallContext } from '../../call-context.ts';
import { recoveryPollMs, recoveryRefusal } from '../../interceptors/recovery-wait.ts';
import { readRange } from '../../kv/read.ts';
import { toLeaseCaller } from '../../lease/callers.ts';
import type { Api } from '../../method.ts';
import type { Sparse } from '../../wire/codec.ts';
import { detailedError, isError, reportIfBug, rpcError, UnavailableError } from '../../wire/errors.ts';
import type { Message } from '../../wire/messages.ts';
import { QueueKey } from '../queue-key.ts';
import type { AdmittedRpc, LockQueues } from '../queues.ts';
import { formatLockId, type LockId } from './id.ts';
import type { AcquireOptions } from './options.ts';
import { renewLease, validMs } from './renewal.ts';

/** A waiter's lease is renewed three times per TTL, and this soon after a renewal has failed. */
const renewalRetryMs = 100;
/**
 * If more than this share of the TTL has passed when the lock is acquired, the lease is renewed before the response. A
 * lock that was free is normally acquired sooner.
 */
const spentShareMax = 0.1;

export class HttpAcquisition {
  readonly #api: Api;
  readonly #queues: LockQueues;
  readonly #ctx: CallContext;
  readonly #options: AcquireOptions;
  readonly #lease: LeaseId;
  readonly #receivedMs: number;
  readonly #waitUntilMs: number;
  /** When the latest grant or renewal that succeeded was requested. The lease lasts a TTL from then (L1). */
  #renewedMs = 0;
  /** Whether a join has created the key, or has failed without an outcome. */
  #mayHaveKey = false;

  constructor(api: Api, queues: LockQueues, ctx: CallContext, options: AcquireOptions) {
    this.#api = api;
    this.#queues = queues;
    this.#ctx = ctx;
    this.#options = options;
    this.#lease = newLeaseId(api.member, ctx.caller);
    this.#receivedMs = api.member.clock.nowMs();
    this.#waitUntilMs = this.#receivedMs + options.waitMs;
  }

  async run(requestBytes: number): Promise<Sparse<Message<'AcquireResponse'>>> {
    const { name, ttlMs, waitMs } = this.#options;
    const rpc = this.#queues.admit(requestBytes, this.#ctx);
    if (rpc === undefined) throw rpcError('tooManyRequests');
    let id: LockId;
    try {
      if (waitMs === 0) await this.#refuseIfHeld();
      id = await this.#acquireAfterRecovery(rpc);
      await this.#renewForHolder();
      if (hasCallEnded(this.#ctx)) throw rpcError('canceled');
    } catch (error) {
      const cleanup = this.#mayHaveKey ? deleteCommand(candidateKey(queuePrefix(name), this.#lease)) : undefined;
      this.#queues.finish(rpc, cleanup);
      // A wait that has run out ends with the plain error, which lacks the holder.
      throw isError(error, 'lockHeld') ? heldError(await this.#readHolder()) : error;
    }
    this.#queues.finish(rpc);
    // The caller knows only when it sent the request, so the lock's validity counts from the request's arrival.
    const valid = validMs(this.#renewedMs - this.#receivedMs, ttlMs);
    return { id: formatLockId(id), token: id.token, validMs: valid, ttlMs };
  }

  /**
   * A call that does not wait could join the queue and leave it again. But callers that poll would then write twice for
   * each attempt, and their keys would make each other fail while the lock is free. So it reads first. A stale read
   * that finds the lock free does no harm, because the join decides. Only a refusal needs a barrier.
   */
  async #refuseIfHeld(): Promise<void> {
    if ((await this.#readHolder()) === undefined) return;
    await this.#api.member.barrier(this.#ctx);
    const holder = await this.#readHolder();
    if (holder !== undefined) throw heldError(holder);
  }

  async #readHolder(): Promise<KeyValue | undefined> {
    const { result } = await readRange(this.#api, this.#ctx, oldestKeyRange(queuePrefix(this.#options.name)));
    return result.kvs[0];
  }

  /** After a recovery, no lock is granted for a known time, and the join is rejected. This repeats it afterwards. */
  async #acquireAfterRecovery(rpc: AdmittedRpc): Promise<LockId> {
    for (;;) {
      try {
        return await this.#acquire(rpc);
      } catch (error) {
        if (!isError(error, 'locksWait')) throw error;
      }
      await this.#waitForRecoveryEnd();
    }
  }

  /** Refuses at once if the caller does not wait that long. */
  async #waitForRecoveryEnd(): Promise<void> {
    const { member } = this.#api;
    do {
      const leftMs = member.recoveryWait.locksMs;
      const outlastsWait = member.clock.nowMs() + leftMs >= this.#waitUntilMs;
      if (outlastsWait || member.isStopping) throw recoveryRefusal('locksWait', leftMs);
      await new Promise<void>((resolve) => member.clock.after(recoveryPollMs, resolve));
      if (hasCallEnded(this.#ctx)) throw rpcError('canceled');
    } while (member.recoveryWait.locksMs > 0);
  }

  async #acquire(rpc: AdmittedRpc): Promise<LockId> {
    const { member, metrics } = this.#api;
    const { name, value, ttlMs } = this.#options;
    const limits = { grantTtlMs: ttlMs, waitUntilMs: this.#waitUntilMs, requestBytes: name.length + value.length };
    const key = new QueueKey(member, { name, value, lease: this.#lease, ...limits }, this.#ctx);
    this.#renewedMs = member.clock.nowMs();
    const stopRenewing = this.#startRenewing();
    try {
      const result = await this.#queues.join(rpc, key);
      if (result === 'gone') throw rpcError('placeLost');
      return result;
    } catch (error) {
      if (error instanceof UnavailableError) this.#mayHaveKey = true;
      throw error;
    } finally {
      stopRenewing();
      if (key.writeRevision > 0) {
        this.#mayHaveKey = true;
        metrics.leaseGranted(ttlMs / 1_000);
        member.leaseCallers.recordGrant(this.#lease, toLeaseCaller(this.#ctx, 'grant'), member.clock.nowMs());
      }
    }
  }

  /**
   * Renews the lease until the returned function is called. A failure needs no report: if the lease expires, the
   * deletion of its key ends the wait.
   */
  #startRenewing(): () => void {
    const { member, onBug } = this.#api;
    const intervalMs = this.#options.ttlMs / 3;
    let isStopped = false;
    const renew = async (): Promise<void> => {
      const isRenewed = await this.#renew().catch((error: unknown) => reportIfBug(error, onBug));
      if (!isStopped) timer = member.clock.after(isRenewed === true ? intervalMs : renewalRetryMs, renew);
    };
    let timer = member.clock.after(intervalMs, renew);
    return () => {
      isStopped = true;
      timer.cancel();
    };
  }

  async #renewForHolder(): Promise<void> {
    const spentMs = this.#api.member.clock.nowMs() - this.#renewedMs;
    if (spentMs > spentShareMax * this.#options.ttlMs && !(await this.#renew())) throw rpcError('placeLost');
  }

  /** Resolves with whether the lease exists. */
  async #renew(): Promise<boolean> {
    const sentMs = this.#api.member.clock.nowMs();
    if ((await renewLease(this.#api, this.#lease, this.#ctx)) === undefined) return false;
    this.#renewedMs = Math.max(this.#renewedMs, sentMs);
    return true;
  }
}

function heldError(holder: KeyValue | undefined): RpcError {
  if (holder === undefined) return rpcError('lockHeld');
  const identity = formatParticipant({ ...decodeIdentity(holder.value), lease: holder.lease });
  return detailedError('lockHeld', `the holder is ${identity}, with the token ${holder.createRevision}`);
}
