/**
 * Manages the Lock, Campaign and Acquire RPCs that wait on this member. `AcquireCall` does the waiting. This file
 * limits the number of waiters, grants a lease to a caller without one, and cleans up.
 *
 * An RPC that ends before it acquires the lock would leave its key in the queue, where it would get the lock unnoticed.
 * So the key is deleted, unless another call with the same lease has written it since (F10). A lease that was granted
 * for the RPC is revoked. A member that shuts down rejects these commands as `stopped`, and they are not retried. The
 * keys thus stay, so that clients can retry on another member and keep their position.
 *
 * `acquire` does all of this. The HTTP lock (http/acquisition.ts) combines `admit`, `join` and `cleanUp` itself.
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
import { rpcError, toRpcError, UnavailableError } from '../wire/errors.ts';
import { AcquireCall, type AcquireRequest, type AcquireResult } from './acquire-call.ts';
import { LagMonitor } from './lag-monitor.ts';

/** TTL of the lease that the server grants to a caller without one, as in etcd. The server never renews it. */
const sessionTtlSeconds = 60;

const internalContext: RequestContext = {
  caller: internalCaller,
  timeoutMs: undefined,
  signal: new AbortController().signal,
};

/** An RPC that is within the limit on lock waiters. `admit` creates it. */
export interface AdmittedRpc {
  readonly ctx: CallContext;
  readonly client: Client;
  /** The admission cost of each of its writes. */
  readonly costUs: number;
  /** Set by `join`. Its `writeRevision` tells whether there is a key to clean up. */
  call?: AcquireCall;
  /** Set by `cleanUp`. Resolves when the deletion has ended. */
  cleanup?: Promise<void>;
}

/**
 * The RPCs on this member with the same lock and lease, which share one key. If one that fails deleted the key, it
 * would end the wait of the others. So only the last one to end cleans up.
 */
interface KeyUsage {
  calls: number;
  /**
   * The write for which the key is to be deleted, or 0. `abandonCommand` deletes the key only if that write is still
   * its last. Suppose that call A has written at revision 5, and call B at 7:
   *
   *     ends first    ends last     value    the key
   *     A fails       B fails       7        is deleted
   *     A fails       B succeeds    0        stays
   *     B succeeds    A fails       5        stays, because the deletion finds revision 7
   */
  abandonedRevision: number;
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
    return this.admit(request.requestBytes, ctx, (rpc) =>
      request.lease === NO_LEASE ? this.#joinWithNewLease(rpc, request) : this.#joinWithGivenLease(rpc, request),
    );
  }

  /**
   * Calls `run`, unless there are too many lock waiters. If `run` cleans up, it must do so before its promise settles,
   * or in a callback that it has added to that promise, which then runs before the one added here.
   */
  admit<T>(requestBytes: number, ctx: CallContext, run: (rpc: AdmittedRpc) => Promise<T>): Promise<T> {
    const client = this.#api.admission.getClient(ctx);
    const weight = lockWaiterWeight(requestBytes);
    const costUs = lockCostUs(requestBytes);
    client.recordRequest(requestBytes, costUs);
    if (!client.tryReserve('lock_waiters', weight)) return Promise.reject(rpcError('tooManyRequests'));
    const rpc: AdmittedRpc = { ctx, client, costUs };
    const result = run(rpc);
    // An RPC counts against the limit on lock waiters until its key is deleted, which limits pending cleanups too.
    const release = (): void => client.release('lock_waiters', weight);
    const onEnd = (): void => (rpc.cleanup === undefined ? release() : void rpc.cleanup.then(release, release));
    result.then(onEnd, onEnd);
    return result;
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

  /** Like `acquire`, but the caller cleans up. */
  join(rpc: AdmittedRpc, request: AcquireRequest): Promise<AcquireResult> {
    const { ctx, client, costUs } = rpc;
    const { member, admission } = this.#api;
    return toPromise((waiter) => {
      const call = new AcquireCall(member, this.#lagMonitor, request, ctx, waiter);
      rpc.call = call;
      admission.writes.run(client.writes, costUs, () => call.start()).catch((error: unknown) => waiter.failed(error));
    });
  }

  #joinWithGivenLease(rpc: AdmittedRpc, request: AcquireRequest): Promise<AcquireResult> {
    const { name, lease } = request;
    const id = `${lease} ${byteString(name)}`;
    const usage = this.#keyUsage.get(id) ?? { calls: 0, abandonedRevision: 0 };
    this.#keyUsage.set(id, usage);
    usage.calls++;
    const onEnd = (hasFailed: boolean): void => {
      const { writeRevision } = rpc.call as AcquireCall;
      if (writeRevision > usage.abandonedRevision) usage.abandonedRevision = hasFailed ? writeRevision : 0;
      if (--usage.calls > 0) return;
      this.#keyUsage.delete(id);
      if (usage.abandonedRevision > 0) {
        this.cleanUp(rpc, abandonCommand(candidateKey(queuePrefix(name), lease), usage.abandonedRevision));
      }
    };
    const result = this.join(rpc, request);
    result.then(
      () => onEnd(/* hasFailed */ false),
      () => onEnd(/* hasFailed */ true),
    );
    return result;
  }

  /** The new lease is not shared, so cleanup revokes it. That deletes the key even if the join's outcome is unknown. */
  async #joinWithNewLease(rpc: AdmittedRpc, request: AcquireRequest): Promise<AcquireResult> {
    const lease = await this.#api.admission.writes.run(rpc.client.writes, rpc.costUs, () => this.grant(rpc.ctx));
    let holdsLock = false;
    try {
      const result = await this.join(rpc, { ...request, lease });
      holdsLock = result !== 'gone';
      return result;
    } finally {
      if (!holdsLock) this.cleanUp(rpc, { type: 'revoke', id: lease });
    }
  }

  /** Deletes the key of an RPC in the background. No client receives an error from this, so only a bug is reported. */
  cleanUp(rpc: AdmittedRpc, command: Command): void {
    rpc.cleanup = this.#proposeWithRetries(rpc, command).catch(
      (error: unknown) => void toRpcError(error, this.#api.onBug),
    );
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
