/**
 * A request for the lock of one name. It runs within a `Wait`, which enforces its timeout and signal, and repeats
 * `#attempt` after an outage. Each attempt enters the lock's queue as a new `Candidate` (queue.ts).
 */

import { Deadline } from '../deadline.ts';
import type { LockMessage } from '../diagnostics.ts';
import { hasCode, LeaseError, withFlags } from '../errors.ts';
import { isResponse, Limiter } from '../limiter.ts';
import { decodeUtf8 } from '../listing/text.ts';
import { type Duration, type KeyLike, toBytes, type WireRange } from '../values.ts';
import type { AcquiredKey } from './candidate-key.ts';
import type { ImplicitSessions, SessionHandle } from './implicit-sessions.ts';
import { exclusive, type Mode, semaphoreMode, shared } from './mode.ts';
import { Candidate, type QueueParts } from './queue.ts';
import { queueRange } from './queue-txns.ts';
import type { Session } from './session.ts';
import { Wait, type WaitOptions } from './wait.ts';

/**
 * How many requests may be getting their session or writing their key at once. The others wait for a permit before any
 * work is done for them, so that a burst neither blocks the event loop nor delays the calls of running callbacks.
 */
const enteringMax = 128;

/** Shared by all lock requests of a client. */
export interface RequestParts extends QueueParts {
  readonly sessions: ImplicitSessions;
  readonly entering: Limiter;
}

export function createRequestParts(parts: QueueParts, sessions: ImplicitSessions): RequestParts {
  return { ...parts, sessions, entering: new Limiter(parts.context.clock, enteringMax) };
}

interface RequestArguments {
  readonly kind: LockMessage['kind'];
  readonly isTry: boolean;
  readonly name: KeyLike;
  /** See `LockOptions` and `SemaphoreOptions`. */
  readonly options: {
    readonly session?: Session | undefined;
    readonly ttl?: Duration | undefined;
    readonly signal?: AbortSignal | undefined;
    readonly limit?: number;
    readonly slot?: boolean | undefined;
  };
  /** The value of its key. */
  readonly value: Uint8Array;
  /** Shared by all names of the call. Undefined without the option `timeout`; with `Infinity`, it is infinite. */
  readonly deadline: Deadline | undefined;
  /** Set while the call holds other names, which it must release if this request gives up its place. */
  readonly onGiveUp: (() => void) | undefined;
}

/** What ends a request. Unless `fails` says otherwise, it retries in an outage. */
interface Policy extends Pick<WaitOptions, 'fails' | 'deadline'> {
  readonly waitsForHolder: boolean;
}

/** It needs no deadline, because the client's default timeout bounds each of its RPCs. */
const singleAttempt: Policy = { waitsForHolder: false, fails: 'always' };

function choosePolicy({ isTry, deadline, options }: RequestArguments): Policy {
  if (deadline === undefined) {
    if (isTry) return singleAttempt;
    // Without a timeout or a signal, nothing else would end the wait of a client whose endpoints are wrong.
    return { waitsForHolder: true, fails: options.signal === undefined ? 'ifUnreached' : undefined };
  }
  if (deadline.totalMs === 0) return singleAttempt;
  return { waitsForHolder: !isTry, deadline: Number.isFinite(deadline.totalMs) ? deadline : undefined };
}

export class LockRequest {
  /** Names the lock on the diagnostics channels. */
  readonly lock: LockMessage;
  /** Names the lock in messages. */
  readonly subject: string;
  readonly #parts: RequestParts;
  readonly #args: RequestArguments;
  readonly #queue: WireRange;
  readonly #mode: Mode;
  readonly #policy: Policy;
  /** Whether it has one of the permits of `entering`. */
  #hasPermit = false;

  /** Throws `invalid_argument`. */
  constructor(parts: RequestParts, args: RequestArguments) {
    const { kind, name, options } = args;
    this.lock = { name: decodeUtf8(toBytes(name)), kind };
    this.subject = `${kind} ${JSON.stringify(this.lock.name)}`;
    this.#parts = parts;
    this.#args = args;
    this.#queue = queueRange(name, parts.context.namespace);
    this.#mode = kind === 'semaphore' ? semaphoreMode(options.limit) : kind === 'lock' ? exclusive : shared;
    this.#policy = choosePolicy(args);
  }

  /** Resolves to undefined if the lock is not free, and the request does not wait for its holder. */
  async run(): Promise<AcquiredKey | undefined> {
    const { signal, session } = this.#args.options;
    const { fails, deadline } = this.#policy;
    try {
      return await Wait.run(this.#parts.context, { signal, subject: this.subject, fails, deadline }, (wait) =>
        wait.retry(() => this.#attempt(wait)),
      );
    } catch (error) {
      if (!(error instanceof LeaseError)) throw error;
      // The callback has not run and the key is being deleted, so nothing was applied. A lost lease is retryable if the
      // client created the session, because the next call gets a new one.
      const retryable = error.retryable || (error.code === 'lease_lost' && session === undefined);
      throw withFlags(error, { retryable, mayHaveApplied: false });
    }
  }

  /** Gets a permit and a session, and enters the queue with a new key. */
  async #attempt(wait: Wait): Promise<AcquiredKey | undefined> {
    const { entering, sessions } = this.#parts;
    const { session, ttl } = this.#args.options;
    if (!entering.tryAcquire(1)) await this.#waitForPermit(wait);
    this.#hasPermit = true;
    let candidate: Candidate | undefined;
    try {
      candidate = this.#createCandidate(await sessions.acquire(session, ttl, wait.signal), wait);
      return await (this.#policy.waitsForHolder ? candidate.acquire() : candidate.tryAcquire());
    } catch (error) {
      this.#returnPermit(isResponse(error));
      const wasIdleLeaseRevoked = candidate?.reliesOnIdleLease === true && hasCode(error, 'lease_lost');
      if (!wasIdleLeaseRevoked) throw error;
    }
    // The request has reused the lease of an earlier lock, which someone had revoked. That revocation was not aimed at
    // this request, so it starts again. The session has been discarded, so it gets another lease.
    return await this.#attempt(wait);
  }

  #createCandidate(handle: SessionHandle, wait: Wait): Candidate {
    const { kind, options, value, onGiveUp } = this.#args;
    const claimsSlot = kind === 'semaphore' && options.slot === true;
    // The permit covers only the entry, and not the wait in the queue.
    const onEntryResponse = (): void => this.#returnPermit(true);
    return new Candidate(
      this.#parts,
      { queue: this.#queue, mode: this.#mode, handle, value, claimsSlot, onEntryResponse, onGiveUp },
      wait,
    );
  }

  /**
   * A request that waits here sends nothing, and would never notice an outage. So if an outage is to end it, it fails
   * when the requests ahead of it get no response for the client's timeout. Otherwise only `wait.signal` ends it.
   */
  #waitForPermit(wait: Wait): Promise<void> {
    const { context, entering } = this.#parts;
    const timeoutMs = wait.endsAtFailure ? context.timeoutMs : Number.POSITIVE_INFINITY;
    // As a default timeout, it is extended by each response to another request.
    const deadline = Deadline.of({ clock: context.clock, timeoutMs }, { signal: wait.signal });
    const reason = (): string => context.explain('earlier lock requests of this client have got no response yet');
    return wait.whileBlockedBy(reason, () => context.calls.waitForPermit(entering, 1, deadline));
  }

  /** `hasResponse` tells the limiter that the cluster responds, which extends the deadlines in `#waitForPermit`. */
  #returnPermit(hasResponse: boolean): void {
    if (!this.#hasPermit) return;
    this.#hasPermit = false;
    this.#parts.entering.release(1, hasResponse);
  }
}
