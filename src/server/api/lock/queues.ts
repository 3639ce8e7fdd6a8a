/**
 * Manages the Lock, Campaign and Acquire RPCs that wait on this member. `AcquireCall` does the waiting. This file
 * limits the number of waiters, grants a lease to a caller without one, and cleans up.
 *
 * An RPC that ends before it acquires the lock would leave its key in the queue, where it would get the lock unnoticed.
 * So the key is deleted, unless another call with the same lease has written it since (F10). A lease that was granted
 * for the RPC is revoked. A member that shuts down rejects these commands as `stopped`, and they are not retried. The
 * keys thus stay, so that clients can retry on another member and keep their position.
 *
 * `acquire` does all of this. The HTTP lock (http/acquisition.ts) combines `admit`, `join` and `finish` itself.
 * Invariants: F10 (cleanup releases no lock).
 */

import { byteString } from '../../../base/bytes.ts';
import { queueLeaveAttemptsMax } from '../../../base/limits.ts';
import { abandonCommand, candidateKey, queuePrefix } from '../../../core/state/lock/queue.ts';
import { internalCaller } from '../../../core/store/commands/caller.ts';
import { type Command, type LeaseId, NO_LEASE } from '../../../core/store/commands/command.ts';
import { toPromise } from '../../../transport/rpc/waiter.ts';
import type { Client } from '../admission/client.ts';
import { lockCostUs, lockWaiterWeight } from '../admission/costs.ts';
import { newLeaseId } from '../auth/team-leases.ts';
import type { CallContext } from '../call-context.ts';
import type { RequestContext } from '../member.ts';
import { type Api, write } from '../method.ts';
import { reportIfBug, rpcError, UnavailableError } from '../wire/errors.ts';
import { AcquireCall, type AcquireResult } from './acquire-call.ts';
import { LagMonitor } from './lag-monitor.ts';
import { type AcquireRequest, QueueKey } from './queue-key.ts';

/** TTL of the lease that the server grants to a caller without one, as in etcd. The server never renews it. */
const sessionTtlSeconds = 60;

const internalContext: RequestContext = {
  caller: internalCaller,
  timeoutMs: undefined,
  signal: new AbortController().signal,
};

/** An RPC that counts against the limit on lock waiters, from `admit` to `finish`. */
export interface AdmittedRpc {
  readonly ctx: CallContext;
  readonly client: Client;
  /** The admission cost of each of its writes. */
  readonly costUs: number;
  /** How much it counts against the limit. */
  readonly weight: number;
}

/**
 * The RPCs on this member with the same lock and lease, which share one key. If one that fails deleted the key, it
 * would end the wait of the others. So only the last one to end cleans up, and only if the one that wrote the key last
 * has failed. A call succeeds only as the last writer (queue-key.ts), so this never deletes a holder's key.
 */
interface KeyUsage {
  calls: number;
  /** The latest write by any of those that have ended, and whether that call has failed. */
  lastWriteRevision: number;
  hasLastWriterFailed: boolean;
}

export class LockQueues {
  readonly #api: Api;
  readonly #lagMonitor: LagMonitor;
  readonly #keyUsage = new Map<string, KeyUsage>();

  constructor(api: Api) {
    this.#api = api;
    this.#lagMonitor = new LagMonitor(api.member);
  }

  /** Joins the queue. Resolves when the key is first, or with 'gone' if it is deleted before that. */
  acquire(request: AcquireRequest, ctx: CallContext): Promise<AcquireResult> {
    const rpc = this.admit(request.requestBytes, ctx);
    if (rpc === undefined) return Promise.reject(rpcError('tooManyRequests'));
    return request.lease === NO_LEASE ? this.#joinWithNewLease(rpc, request) : this.#joinWithGivenLease(rpc, request);
  }

  /** Returns undefined if there are too many lock waiters. Otherwise the caller must call `finish` once. */
  admit(requestBytes: number, ctx: CallContext): AdmittedRpc | undefined {
    const client = this.#api.admission.getClient(ctx);
    const weight = lockWaiterWeight(requestBytes);
    const costUs = lockCostUs(requestBytes);
    client.recordRequest(requestBytes, costUs);
    return client.tryReserve('lock_waiters', weight) ? { ctx, client, costUs, weight } : undefined;
  }

  /** Grants a lease for a caller without one. */
  async grant(ctx: CallContext): Promise<LeaseId> {
    const { options } = this.#api.member;
    const ttlSeconds = Math.max(sessionTtlSeconds, options.minTtlSeconds);
    const command: Command = { type: 'grant', id: newLeaseId(this.#api.member, ctx.caller), ttlMs: ttlSeconds * 1_000 };
    const { result } = await write(this.#api.member, command, 'grant', ctx, /* requestBytes */ 0);
    this.#api.metrics.leaseGranted(ttlSeconds);
    return result.id;
  }

  /** Writes `key`, and waits until it is first. */
  join({ ctx, client, costUs }: AdmittedRpc, key: QueueKey): Promise<AcquireResult> {
    const { member, admission } = this.#api;
    // Only a write with a known outcome can be undone. So from here on, the RPC waits for the member's own timeout
    // instead of the client's. The client's deadline still ends the call, which `hasCallEnded` shows.
    ctx.timeoutMs = undefined;
    return toPromise((waiter) => {
      const call = new AcquireCall(member, this.#lagMonitor, key, ctx, waiter);
      admission.writes.run(client.writes, costUs, () => call.start()).catch((error: unknown) => waiter.failed(error));
    });
  }

  #joinWithGivenLease(rpc: AdmittedRpc, request: AcquireRequest): Promise<AcquireResult> {
    const { name, lease } = request;
    const key = new QueueKey(this.#api.member, request, rpc.ctx);
    const id = `${lease} ${byteString(name)}`;
    const usage = this.#keyUsage.get(id) ?? { calls: 0, lastWriteRevision: 0, hasLastWriterFailed: false };
    this.#keyUsage.set(id, usage);
    usage.calls++;
    const onEnd = (hasFailed: boolean): void => {
      if (key.writeRevision > usage.lastWriteRevision) {
        usage.lastWriteRevision = key.writeRevision;
        usage.hasLastWriterFailed = hasFailed;
      }
      const isLastCall = --usage.calls === 0;
      if (isLastCall) this.#keyUsage.delete(id);
      if (isLastCall && usage.hasLastWriterFailed) {
        // The command has no effect if the key has been written since, as by a call on another member.
        this.finish(rpc, abandonCommand(candidateKey(queuePrefix(name), lease), usage.lastWriteRevision));
      } else this.finish(rpc);
    };
    const result = this.join(rpc, key);
    result.then(
      () => onEnd(/* hasFailed */ false),
      () => onEnd(/* hasFailed */ true),
    );
    return result;
  }

  /** The new lease is not shared, so cleanup revokes it. That deletes the key even if the join's outcome is unknown. */
  async #joinWithNewLease(rpc: AdmittedRpc, request: AcquireRequest): Promise<AcquireResult> {
    const { member, admission } = this.#api;
    let cleanup: Command | undefined;
    try {
      const lease = await admission.writes.run(rpc.client.writes, rpc.costUs, () => this.grant(rpc.ctx));
      cleanup = { type: 'revoke', id: lease };
      const result = await this.join(rpc, new QueueKey(member, { ...request, lease }, rpc.ctx));
      if (result !== 'gone') cleanup = undefined;
      return result;
    } finally {
      this.finish(rpc, cleanup);
    }
  }

  /**
   * Ends an RPC, and proposes its `cleanup` in the background. The RPC counts as a lock waiter until that has ended,
   * which limits pending cleanups too.
   */
  finish(rpc: AdmittedRpc, cleanup?: Command): void {
    const release = (): void => rpc.client.release('lock_waiters', rpc.weight);
    if (cleanup === undefined) release();
    else {
      void this.#proposeWithRetries(rpc, cleanup)
        .catch((error: unknown) => reportIfBug(error, this.#api.onBug))
        .then(release, release);
    }
  }

  /** If all attempts fail, the key is deleted when its lease expires. */
  async #proposeWithRetries({ client, costUs }: AdmittedRpc, command: Command): Promise<void> {
    const { member, admission } = this.#api;
    for (let attempt = 1; ; attempt++) {
      try {
        await admission.writes.run(client.lockCleanups, costUs, () => member.propose(command, internalContext));
        return;
      } catch (error) {
        if (!(error instanceof UnavailableError)) throw error;
        if (error.reason === 'stopped' || attempt === queueLeaveAttemptsMax) return;
        await new Promise<void>((resolve) => member.clock.after(member.options.electionTimeoutMs, resolve));
      }
    }
  }
}
