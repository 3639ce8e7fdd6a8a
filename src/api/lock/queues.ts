/**
 * Manages the Lock and Campaign RPCs waiting on this member: admission, server-granted leases and cleanup. An RPC that ends before it
 * acquires the lock removes its key, unless another RPC on this member shares it, and revokes any lease that was granted for it. A member
 * that shuts down leaves the keys, so that clients can retry on another member and keep their position.
 */

import { byteString } from '../../base/bytes.ts';
import { ShardedMap } from '../../base/collections/sharded-map.ts';
import { queueLeaveAttemptsMax } from '../../base/limits.ts';
import { internalCaller } from '../../state/auth/caller.ts';
import { type Command, type LeaseId, NO_LEASE } from '../../state/commands/command.ts';
import { lockCostUs, lockWaiterWeight } from '../admission/costs.ts';
import type { Member, RequestContext } from '../member.ts';
import { type Api, write } from '../method.ts';
import { rpcError, toRpcError, UnavailableError } from '../wire/errors.ts';
import type { CallContext } from '../wire/transport.ts';
import { AcquireCall, type AcquireRequest, type Acquisition, type QueueHost } from './acquire-call.ts';
import { LockKeyOrder } from './key-order.ts';

/** TTL of the lease that the server grants to a caller without one, as in etcd. The server never renews it. */
const sessionTtlSeconds = 60;

const internalContext: RequestContext = {
  caller: internalCaller,
  timeoutMs: undefined,
  signal: new AbortController().signal,
};

export class LockQueues {
  readonly #api: Api;
  readonly #order = new LockKeyOrder();
  readonly #keyUsage: QueueHost['keyUsage'] = new ShardedMap();

  constructor(api: Api) {
    this.#api = api;
  }

  /** Joins the queue. Resolves when the key is first, or with 'gone' if it is deleted before that. */
  acquire(request: AcquireRequest, ctx: CallContext): Promise<Acquisition | 'gone'> {
    const client = this.#api.admission.getClient(ctx);
    const [weight, costUs] = [lockWaiterWeight(request.bytes), lockCostUs(request.bytes)];
    client.record(1, request.bytes, costUs);
    if (!client.acquire('lock_waiters', weight)) return Promise.reject(rpcError('tooManyRequests'));
    let cleanup: Promise<void> | undefined;
    const { writes } = this.#api.admission;
    const hasLease = request.lease !== NO_LEASE;
    const key = hasLease ? `${request.lease} ${byteString(request.name)}` : Symbol('key of a new lease');
    const host: QueueHost = {
      member: this.#api.member,
      keyUsage: this.#keyUsage,
      leave: (command) => {
        const propose = (): Promise<unknown> =>
          writes.run(client.lockCleanups, costUs, () => this.#api.member.propose(command(), internalContext));
        cleanup = this.#order
          .leave(key, () => leaveWithRetries(this.#api.member, propose))
          .catch((error: unknown) => void toRpcError(error, this.#api.onBug));
      },
    };
    const join = (lease: LeaseId): Promise<Acquisition | 'gone'> =>
      new Promise((done, failed) => {
        const call = new AcquireCall(host, { ...request, lease }, ctx, hasLease, done, failed);
        this.#order.join(key, (joined) => writes.run(client.writes, costUs, () => call.start(joined))).catch(failed);
      });
    const grant = (): Promise<LeaseId> => writes.run(client.writes, costUs, () => this.grant(ctx));
    const acquire = hasLease
      ? join(request.lease)
      : grant().then((lease) => revokeUnlessAcquired(host, lease, join(lease)));
    // A call counts against the limit on lock waiters until its key is removed, which limits pending cleanups too.
    const release = (): void => client.release('lock_waiters', weight);
    const onEnd = (): void => (cleanup === undefined ? release() : void cleanup.then(release, release));
    acquire.then(onEnd, onEnd);
    return acquire;
  }

  /** Grants a lease for a caller without one. */
  async grant(ctx: CallContext): Promise<LeaseId> {
    const { options } = this.#api.member;
    const ttlSeconds = Math.max(sessionTtlSeconds, options.minTtlSeconds);
    const command: Command = { type: 'grant', id: options.newLeaseId(), ttlMs: ttlSeconds * 1_000 };
    const { result } = await write(this.#api.member, command, 'grant', ctx, 0);
    this.#api.metrics.leaseGranted(ttlSeconds);
    return result.id;
  }
}

/** For a server-granted lease, which only this call uses. Revoking it removes the key even if the outcome of the join is unknown. */
async function revokeUnlessAcquired(
  host: QueueHost,
  lease: LeaseId,
  waiting: Promise<Acquisition | 'gone'>,
): Promise<Acquisition | 'gone'> {
  let result: Acquisition | 'gone' = 'gone';
  try {
    result = await waiting;
    return result;
  } finally {
    if (result === 'gone') host.leave(() => ({ type: 'revoke', id: lease }));
  }
}

/** Retries a few times. If all attempts fail, the key is deleted when its lease expires. */
async function leaveWithRetries(member: Member, propose: () => Promise<unknown>): Promise<void> {
  for (let attempt = 1; attempt <= queueLeaveAttemptsMax; attempt++) {
    try {
      await propose();
      return;
    } catch (error) {
      if (!(error instanceof UnavailableError)) throw error;
      if (error.reason === 'stopped') return;
      await new Promise<void>((resolve) => member.clock.after(member.options.electionTimeoutMs, resolve));
    }
  }
}
