/**
 * The queues of locks and elections (`lock/queue.ts`) on this member: how many calls may wait, the leases that the server grants for them,
 * and the cleanup. A call that ends before its turn removes its key, unless another call of this member shares it, and revokes a lease that
 * was granted for it. A member that stops leaves the keys, so that callers can ask another one and keep their place.
 */
import { queueLeaveAttemptsMax } from '../base/limits.ts';
import { PartedMap } from '../base/parted-map.ts';
import { memberItself } from '../state/auth/caller.ts';
import { type Command, type LeaseId, NO_LEASE } from '../state/command.ts';
import { rpcError, UnavailableError } from '../wire/errors.ts';
import type { CallContext } from '../wire/transport.ts';
import type { Admission } from './admission/admission.ts';
import { lockCostUs, lockWaiterWeight } from './admission/costs.ts';
import type { LeaseObserver } from './lease-wire.ts';
import type { Member, Patience } from './member.ts';
import { QueueCall, type QueueHall, type QueueRequest, type Turn } from './queue-call.ts';
import { write } from './write.ts';

/** TTL of a session that the server grants, as in etcd. It is never renewed. */
const sessionTtlSeconds = 60;

/** Of members that leave a queue. */
const neverOver = new AbortController().signal;

export class Queues {
  readonly #member: Member;
  readonly #observer: LeaseObserver;
  readonly #admission: Admission;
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
    const hall: QueueHall = {
      member: this.#member,
      sharers: this.#sharers,
      admit: (work) => this.#admission.writes.run(client.writes, costUs, work),
      leave: (command) => {
        cleanup = leaveInTheEnd(hall, command);
      },
    };
    const turn =
      request.lease === NO_LEASE ? this.#turnOfOwnSession(hall, request, ctx) : join(hall, request, ctx, true);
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

  /** Only this call uses the lease, so revoking it removes the key, whatever happened to it. */
  async #turnOfOwnSession(hall: QueueHall, request: QueueRequest, ctx: CallContext): Promise<Turn | 'gone'> {
    const lease = await hall.admit(() => this.grant(ctx));
    let turn: Turn | 'gone' = 'gone';
    try {
      turn = await join(hall, { ...request, lease }, ctx, false);
      return turn;
    } finally {
      if (turn === 'gone') hall.leave(() => ({ type: 'revoke', id: lease }));
    }
  }
}

function join(hall: QueueHall, request: QueueRequest, ctx: CallContext, leaves: boolean): Promise<Turn | 'gone'> {
  return new Promise((done, failed) => {
    hall.admit(() => new QueueCall(hall, request, ctx, leaves, done, failed).start()).catch(failed);
  });
}

/** Tries a few times. If all fail, the key ends with its lease. */
async function leaveInTheEnd({ member, admit }: QueueHall, command: () => Command): Promise<void> {
  const patience: Patience = { caller: memberItself, timeoutMs: undefined, signal: neverOver };
  for (let attempt = 1; attempt <= queueLeaveAttemptsMax; attempt++) {
    try {
      await admit(() => member.propose(command(), patience));
      return;
    } catch (error) {
      if (!(error instanceof UnavailableError)) throw error;
      if (error.why === 'stopped') return;
      await new Promise<void>((resolve) => member.clock.after(member.options.electionTimeoutMs, resolve));
    }
  }
}
