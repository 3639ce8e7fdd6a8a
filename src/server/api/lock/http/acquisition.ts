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
import type { HostTimer } from '../../host-clock.ts';
import { recoveryPollMs, recoveryRefusal } from '../../interceptors/recovery-wait.ts';
import { readRange } from '../../kv/read.ts';
import { toLeaseCaller } from '../../lease/callers.ts';
import type { Api } from '../../method.ts';
import type { Sparse } from '../../wire/codec.ts';
import { detailedError, isError, rpcError, toRpcError, UnavailableError } from '../../wire/errors.ts';
import type { Message } from '../../wire/messages.ts';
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
  readonly #rpc: AdmittedRpc;
  readonly #options: AcquireOptions;
  readonly #lease: LeaseId;
  readonly #receivedMs: number;
  readonly #waitUntilMs: number;
  /** When the latest grant or renewal that succeeded was requested. The lease lasts a TTL from then (L1). */
  #renewedMs = 0;
  /** Set while the call is in the queue. */
  #renewalTimer: HostTimer | undefined;

  constructor(api: Api, queues: LockQueues, rpc: AdmittedRpc, options: AcquireOptions) {
    this.#api = api;
    this.#queues = queues;
    this.#rpc = rpc;
    this.#options = options;
    this.#lease = newLeaseId(api.member, rpc.ctx.caller);
    this.#receivedMs = api.member.clock.nowMs();
    this.#waitUntilMs = this.#receivedMs + options.waitMs;
  }

  async run(): Promise<Sparse<Message<'AcquireResponse'>>> {
    const { name, ttlMs, waitMs } = this.#options;
    if (waitMs === 0) await this.#refuseIfHeld();
    try {
      const id = await this.#acquireAfterRecovery();
      await this.#renewForHolder();
      if (hasCallEnded(this.#rpc.ctx)) throw rpcError('canceled');
      // The caller knows only when it sent the request, so the lock's validity counts from the request's arrival.
      const valid = validMs(this.#renewedMs - this.#receivedMs, ttlMs);
      return { id: formatLockId(id), token: id.token, validMs: valid, ttlMs };
    } catch (error) {
      const holder = isError(error, 'lockHeld') ? this.#readHolder() : undefined;
      // A join without an outcome may have created the key too.
      if (this.#hasJoined() || error instanceof UnavailableError) {
        this.#queues.cleanUp(this.#rpc, deleteCommand(candidateKey(queuePrefix(name), this.#lease)));
      }
      throw holder === undefined ? error : heldError(await holder);
    }
  }

  /**
   * A call that does not wait could join the queue and leave it again. But callers that poll would then write twice for
   * each attempt, and their keys would make each other fail while the lock is free. So it reads first. A stale read
   * that finds the lock free does no harm, because the join decides. Only a refusal needs a barrier.
   */
  async #refuseIfHeld(): Promise<void> {
    if ((await this.#readHolder()) === undefined) return;
    await this.#api.member.barrier(this.#rpc.ctx);
    const holder = await this.#readHolder();
    if (holder !== undefined) throw heldError(holder);
  }

  async #readHolder(): Promise<KeyValue | undefined> {
    const { result } = await readRange(this.#api, this.#rpc.ctx, oldestKeyRange(queuePrefix(this.#options.name)));
    return result.kvs[0];
  }

  /**
   * After a recovery, no lock is granted for a known time, and the join is rejected. This repeats it once that time is
   * over. If the caller does not wait that long, it is refused at once.
   */
  async #acquireAfterRecovery(): Promise<LockId> {
    const { member } = this.#api;
    for (;;) {
      try {
        return await this.#acquire();
      } catch (error) {
        if (!isError(error, 'locksWait')) throw error;
      }
      do {
        const leftMs = member.recoveryWait.locksMs;
        const outlastsWait = member.clock.nowMs() + leftMs >= this.#waitUntilMs;
        if (outlastsWait || member.isStopping) throw recoveryRefusal('locksWait', leftMs);
        await new Promise<void>((resolve) => member.clock.after(recoveryPollMs, resolve));
      } while (member.recoveryWait.locksMs > 0 && !hasCallEnded(this.#rpc.ctx));
    }
  }

  async #acquire(): Promise<LockId> {
    const { member, metrics } = this.#api;
    const { name, value, ttlMs } = this.#options;
    const limits = { grantTtlMs: ttlMs, waitUntilMs: this.#waitUntilMs, requestBytes: name.length + value.length };
    const startMs = member.clock.nowMs();
    this.#renewedMs = startMs;
    this.#scheduleRenewal(ttlMs / 3);
    try {
      const result = await this.#queues.join(this.#rpc, { name, value, lease: this.#lease, ...limits });
      if (result === 'gone') throw rpcError('placeLost');
      return result;
    } finally {
      this.#renewalTimer?.cancel();
      this.#renewalTimer = undefined;
      if (this.#hasJoined()) {
        metrics.leaseGranted(ttlMs / 1_000);
        member.leaseCallers.recordGrant(this.#lease, toLeaseCaller(this.#rpc.ctx, 'grant'), member.clock.nowMs());
      }
    }
  }

  #hasJoined(): boolean {
    return (this.#rpc.call?.writeRevision ?? 0) > 0;
  }

  /** A failure needs no report: if the lease expires, the deletion of its key ends the wait. */
  #scheduleRenewal(delayMs: number): void {
    const timer = this.#api.member.clock.after(delayMs, async () => {
      const isRenewed = await this.#renew().catch((error: unknown) => void toRpcError(error, this.#api.onBug));
      if (this.#renewalTimer === timer) this.#scheduleRenewal(isRenewed ? this.#options.ttlMs / 3 : renewalRetryMs);
    });
    this.#renewalTimer = timer;
  }

  async #renewForHolder(): Promise<void> {
    const spentMs = this.#api.member.clock.nowMs() - this.#renewedMs;
    if (spentMs > spentShareMax * this.#options.ttlMs && !(await this.#renew())) throw rpcError('placeLost');
  }

  /** Resolves with whether the lease exists. */
  async #renew(): Promise<boolean> {
    const sentMs = this.#api.member.clock.nowMs();
    if ((await renewLease(this.#api, this.#lease, this.#rpc.ctx)) === undefined) return false;
    this.#renewedMs = Math.max(this.#renewedMs, sentMs);
    return true;
  }
}

function heldError(holder: KeyValue | undefined): RpcError {
  if (holder === undefined) return rpcError('lockHeld');
  const identity = formatParticipant({ ...decodeIdentity(holder.value), lease: holder.lease });
  return detailedError('lockHeld', `the holder is ${identity}, with the token ${holder.createRevision}`);
}
