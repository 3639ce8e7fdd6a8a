/**
 * The queues of locks and elections (`lock/queue.ts`) on this member: how many calls may wait, the leases that the server grants for them,
 * and the cleanup. A call that ends before its turn removes its key, unless another call of this member shares it, and revokes a lease that
 * was granted for it. A member that stops leaves the keys, so that callers can ask another one and keep their place.
 */
import { queueCallsMax, queueLeaveAttemptsMax } from '../base/limits.ts';
import { PartedMap } from '../base/parted-map.ts';
import { memberItself } from '../state/auth/caller.ts';
import { type Command, type LeaseId, NO_LEASE } from '../state/command.ts';
import { rpcError, UnavailableError } from '../wire/errors.ts';
import type { CallContext } from '../wire/transport.ts';
import { FewAtOnce } from './few-at-once.ts';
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
  readonly #callsMax: number;
  readonly #hall: QueueHall;
  /** Those that enter or leave. */
  readonly #few: FewAtOnce;
  #calls = 0;

  constructor(member: Member, observer: LeaseObserver, callsMax = queueCallsMax) {
    this.#member = member;
    this.#observer = observer;
    this.#callsMax = callsMax;
    this.#few = new FewAtOnce(member.clock);
    this.#hall = { member, sharers: new PartedMap(), leave: (command) => this.#leave(command) };
  }

  /** Enters the queue and resolves at the key's turn, or with 'gone' if the key is deleted before. */
  turn(request: QueueRequest, ctx: CallContext): Promise<Turn | 'gone'> {
    if (this.#calls >= this.#callsMax) return Promise.reject(rpcError('tooManyRequests'));
    this.#calls++;
    const hasLease = request.lease !== NO_LEASE;
    const turn = hasLease ? this.#turn(request, ctx, true) : this.#turnOfOwnSession(request, ctx);
    turn.then(this.#ended, this.#ended);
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

  #turn(request: QueueRequest, ctx: CallContext, leaves: boolean): Promise<Turn | 'gone'> {
    return new Promise((done, failed) => {
      this.#few.add(new QueueCall(this.#hall, request, ctx, leaves, done, failed));
    });
  }

  /** Only this call uses the lease, so revoking it removes the key, whatever happened to it. */
  async #turnOfOwnSession(request: QueueRequest, ctx: CallContext): Promise<Turn | 'gone'> {
    const lease = await this.grant(ctx);
    let turn: Turn | 'gone' = 'gone';
    try {
      turn = await this.#turn({ ...request, lease }, ctx, false);
      return turn;
    } finally {
      if (turn === 'gone') this.#leave(() => ({ type: 'revoke', id: lease }));
    }
  }

  readonly #ended = (): void => {
    this.#calls--;
  };

  /** Leaves in the background. Counts as a call until done, so that there is a limit. */
  #leave(command: () => Command): void {
    this.#calls++;
    this.#few.add({ start: () => leaveInTheEnd(this.#member, command()).then(this.#ended, this.#ended) });
  }
}

/** Tries a few times. If all fail, the key ends with its lease. */
async function leaveInTheEnd(member: Member, command: Command): Promise<void> {
  const patience: Patience = { caller: memberItself, timeoutMs: undefined, signal: neverOver };
  for (let attempt = 1; attempt <= queueLeaveAttemptsMax; attempt++) {
    try {
      await member.propose(command, patience);
      return;
    } catch (error) {
      if (!(error instanceof UnavailableError)) throw error;
      if (error.why === 'stopped') return;
      await new Promise<void>((resolve) => member.clock.after(member.options.electionTimeoutMs, resolve));
    }
  }
}
