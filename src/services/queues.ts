/**
 * The queues of locks and elections (`lock/queue.ts`) on this member: how many calls may wait, the leases that the server grants for them,
 * and the cleanup. A call that ends before its turn removes its key, unless another call of this member shares it, and revokes a lease that
 * was granted for it. A member that stops leaves the keys, so that callers can ask another one and keep their place.
 */

import { byteString } from '../base/bytes.ts';
import { queueLeaveAttemptsMax } from '../base/limits.ts';
import { PartedMap } from '../base/parted-map.ts';
import { memberItself } from '../state/auth/caller.ts';
import { type Command, type LeaseId, NO_LEASE } from '../state/command.ts';
import { rpcError, UnavailableError } from '../wire/errors.ts';
import type { CallContext } from '../wire/transport.ts';
import type { Admission } from './admission/admission.ts';
import { lockCostUs, lockWaiterWeight } from './admission/costs.ts';
import type { LeaseObserver } from './lease-wire.ts';
import { LockKeyOrder } from './lock-key-order.ts';
import type { Member, Patience } from './member.ts';
import { QueueCall, type QueueHall, type QueueRequest, type Turn } from './queue-call.ts';
import { write } from './write.ts';

/** TTL of a session that the server grants, as in etcd. It is never renewed. */
const sessionTtlSeconds = 60;

const asMember: Patience = { caller: memberItself, timeoutMs: undefined, signal: new AbortController().signal };

export class Queues {
  readonly #member: Member;
  readonly #observer: LeaseObserver;
  readonly #admission: Admission;
  readonly #order = new LockKeyOrder();
  readonly #sharers: QueueHall['sharers'] = new PartedMap();

  constructor(member: Member, observer: LeaseObserver, admission: Admission) {
    this.#member = member;
    this.#observer = observer;
    this.#admission = admission;
  }

  /** Enters the queue and resolves at the key's turn, or with 'gone' if the key is deleted before. */
  turn(request: QueueRequest, ctx: CallContext): Promise<Turn | 'gone'> {
    const client = this.#admission.clientOf(ctx);
    const [weight, costUs] = [lockWaiterWeight(request.bytes), lockCostUs(request.bytes)];
    client.record(1, request.bytes, costUs);
    if (!client.acquire('lock_waiters', weight)) return Promise.reject(rpcError('tooManyRequests'));
    let cleanup: Promise<void> | undefined;
    const { writes } = this.#admission;
    const hasLease = request.lease !== NO_LEASE;
    const key = hasLease ? `${request.lease} ${byteString(request.name)}` : Symbol('key of a new lease');
    const hall: QueueHall = {
      member: this.#member,
      sharers: this.#sharers,
      leave: (command) => {
        const propose = (): Promise<unknown> =>
          writes.run(client.lockCleanups, costUs, () => this.#member.propose(command(), asMember));
        cleanup = this.#order.leave(key, () => leaveInTheEnd(this.#member, propose));
      },
    };
    const join = (lease: LeaseId): Promise<Turn | 'gone'> =>
      new Promise((done, failed) => {
        const call = new QueueCall(hall, { ...request, lease }, ctx, hasLease, done, failed);
        this.#order.join(key, (joined) => writes.run(client.writes, costUs, () => call.start(joined))).catch(failed);
      });
    const grant = (): Promise<LeaseId> => writes.run(client.writes, costUs, () => this.grant(ctx));
    const turn = hasLease ? join(request.lease) : grant().then((lease) => revokeUnlessFirst(hall, lease, join(lease)));
    // A call counts until its key is removed, which limits pending cleanups too.
    const release = (): void => client.release('lock_waiters', weight);
    const ended = (): void => (cleanup === undefined ? release() : void cleanup.then(release, release));
    turn.then(ended, ended);
    return turn;
  }

  /** Grants a lease for a caller without one. */
  async grant(ctx: CallContext): Promise<LeaseId> {
    const { options } = this.#member;
    const ttlSeconds = Math.max(sessionTtlSeconds, options.minTtlSeconds);
    const command: Command = { type: 'grant', id: options.newLeaseId(), ttlMs: ttlSeconds * 1_000 };
    const { result } = await write(this.#member, command, 'grant', ctx, 0);
    this.#observer.leaseGranted(ttlSeconds);
    return result.id;
  }
}

/** Only this call uses the lease, so revoking it removes the key, whatever happened to it. */
async function revokeUnlessFirst(
  hall: QueueHall,
  lease: LeaseId,
  waiting: Promise<Turn | 'gone'>,
): Promise<Turn | 'gone'> {
  let turn: Turn | 'gone' = 'gone';
  try {
    turn = await waiting;
    return turn;
  } finally {
    if (turn === 'gone') hall.leave(() => ({ type: 'revoke', id: lease }));
  }
}

/** Tries a few times. If all fail, the key ends with its lease. */
async function leaveInTheEnd(member: Member, propose: () => Promise<unknown>): Promise<void> {
  for (let attempt = 1; attempt <= queueLeaveAttemptsMax; attempt++) {
    try {
      await propose();
      return;
    } catch (error) {
      if (!(error instanceof UnavailableError)) throw error;
      if (error.why === 'stopped') return;
      await new Promise<void>((resolve) => member.clock.after(member.options.electionTimeoutMs, resolve));
    }
  }
}
