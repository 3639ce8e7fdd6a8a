/**
 * Takes one Lock or Campaign RPC through its wait queue: as in etcd, the keys under the lock's prefix, ordered by create revision. A call
 * joins by creating its key, and holds the lock when that key is first. It uses callbacks because thousands may wait, and a suspended async
 * function costs a kilobyte. After a wait, success is reported only when the key is found to be first after a linearizable read barrier
 * (F3). Invariants (docs/internals/invariants.md): A1 (roles limit access), F3 (one owner per lock).
 */
import { byteString, compareBytes } from '../../base/bytes.ts';
import type { ShardedMap } from '../../base/collections/sharded-map.ts';
import type { Command, LeaseId } from '../../state/commands/command.ts';
import {
  type Candidate,
  candidateKey,
  type JoinResult,
  joinCommand,
  leaveCommand,
  leaveUnknownCommand,
  oldestKeyRange,
  parseJoinResult,
  proclaimCommand,
  QueueWaiter,
  queuePrefix,
} from '../../state/lock/queue.ts';
import type { Member } from '../member.ts';
import { write } from '../method.ts';
import { isNoLeaderOrTimeout, rpcError, throwIfDenied, UnavailableError } from '../wire/errors.ts';
import { readScheduler } from '../wire/read-scheduler.ts';
import { type CallContext, hasCallEnded, onCallEnd } from '../wire/transport.ts';

export interface AcquireRequest {
  readonly name: Uint8Array;
  /** With NO_LEASE, the server grants a lease. */
  readonly lease: LeaseId;
  readonly value: Uint8Array;
  /** Whether `value` replaces the value of a lease that is already in the queue. */
  readonly replacesValue: boolean;
  /** Encoded size of the request. */
  readonly bytes: number;
}

/** Describes a key that has reached the front of its queue. */
export interface Acquisition {
  readonly key: Uint8Array;
  /** The fencing token: the create revision of the key. */
  readonly token: number;
  readonly lease: LeaseId;
  /** Revision of the store when the key entered the queue, or was found in it. */
  readonly joinRevision: number;
  /** Revision of the store at which the key was found to be first. */
  readonly acquireRevision: number;
}

/** The RPCs on this member that share one key. */
interface KeyUsage {
  calls: number;
  /** Whether one of them has acquired the lock, in which case the others must not remove the key when they fail. */
  acquired: boolean;
}

/** What a call needs from `LockQueues` (api/lock/queues.ts), which creates it. */
export interface QueueHost {
  readonly member: Member;
  /** Indexed by create revision and key. */
  readonly keyUsage: ShardedMap<KeyUsage>;
  /** Removes a key in the background. `command` is called when the removal is about to be proposed. */
  leave(command: () => Command): void;
}

export class AcquireCall {
  readonly #host: QueueHost;
  readonly #request: AcquireRequest;
  readonly #ctx: CallContext;
  readonly #removeOnFailure: boolean;
  readonly #done: (result: Acquisition | 'gone') => void;
  readonly #failed: (error: unknown) => void;
  #candidate: Candidate | undefined;
  #keyUsage: KeyUsage | undefined;
  #joinRevision = 0;
  #waiter: QueueWaiter | undefined;
  /** Whether the RPC is idle until the next call of `#wake`. */
  #isIdle = false;

  /**
   * With `removeOnFailure`, a key that has not acquired the lock is removed when the RPC fails. Calls `done` or `failed` once. The result
   * 'gone' means that the key was deleted while it waited.
   */
  constructor(
    host: QueueHost,
    request: AcquireRequest,
    ctx: CallContext,
    removeOnFailure: boolean,
    done: (result: Acquisition | 'gone') => void,
    failed: (error: unknown) => void,
  ) {
    this.#host = host;
    this.#request = request;
    this.#ctx = ctx;
    this.#removeOnFailure = removeOnFailure;
    this.#done = done;
    this.#failed = failed;
  }

  /** Enters the queue. If that fails it rejects, and calls neither `done` nor `failed`. */
  async start(onJoined: () => void): Promise<void> {
    if (hasCallEnded(this.#ctx)) throw rpcError('canceled');
    const { name, lease, value, bytes } = this.#request;
    const prefix = queuePrefix(name);
    const { member } = this.#host;
    const revisionBefore = member.state.revision;
    try {
      const { result, revision } = await write(member, joinCommand(prefix, lease, value), 'txn', this.#ctx, bytes);
      onJoined();
      this.#onJoined(parseJoinResult(prefix, lease, result, revision), revision);
    } catch (error) {
      // The join may have been applied, or may be applied later. Either way, its key is created after `revisionBefore`, so the cleanup
      // deletes only such a key and spares that of an earlier call.
      if (error instanceof UnavailableError && this.#removeOnFailure)
        this.#host.leave(() => leaveUnknownCommand(candidateKey(prefix, lease), revisionBefore));
      throw error;
    }
  }

  #onJoined({ candidate, created, first, value }: JoinResult, revision: number): void {
    this.#candidate = candidate;
    this.#joinRevision = revision;
    this.#keyUsage = this.#retainKey(candidate);
    const { replacesValue, value: newValue } = this.#request;
    // If the caller has gone, a key that is new or must wait is removed. A key that existed and is first stays, because an earlier call
    // with this lease may hold the lock.
    if (hasCallEnded(this.#ctx) && (created || !first)) this.#fail(rpcError('canceled'));
    else if (replacesValue && !created && compareBytes(value, newValue) !== 0) this.#proclaim(candidate, first);
    else this.#waitUntilFirst(first);
  }

  #proclaim({ key, createRevision }: Candidate, first: boolean): void {
    const { lease, value, bytes } = this.#request;
    write(this.#host.member, proclaimCommand(key, createRevision, value, lease), 'txn', this.#ctx, bytes).then(
      ({ result }) => (result.succeeded ? this.#waitUntilFirst(first) : this.#fail(rpcError('electionNotLeader'))),
      this.#fail,
    );
  }

  #waitUntilFirst(first: boolean): void {
    if (first) {
      this.#onAcquired(this.#joinRevision);
      return;
    }
    this.#waiter = new QueueWaiter(this.#host.member.hub, this.#candidate as Candidate, this.#wake);
    onCallEnd(this.#ctx, this.#wake);
    this.#scheduleCheck(false);
  }

  /** Called while the node applies entries, so the check is deferred. */
  readonly #wake = (): void => {
    if (!this.#isIdle) return;
    this.#isIdle = false;
    this.#scheduleCheck(false);
  };

  /**
   * Goes through the scheduler, because one log entry may wake thousands of waiters. `confirmed` means that a barrier was passed since the
   * key was found to be first.
   */
  #scheduleCheck(confirmed: boolean): void {
    readScheduler
      .step(this.#ctx.peer)
      .then(() => this.#checkPosition(confirmed))
      .catch(this.#fail);
  }

  #checkPosition(confirmed: boolean): void {
    if (hasCallEnded(this.#ctx)) throw rpcError('canceled');
    const { state } = this.#host.member;
    if (state.authorizer.enabled) this.#checkPermissions();
    this.#isIdle = true;
    const position = (this.#waiter as QueueWaiter).check(state);
    if (position === 'waiting') return;
    this.#isIdle = false;
    if (position === 'gone') this.#end('gone');
    else if (confirmed) this.#onAcquired(state.revision);
    else this.#confirm(this.#ctx.signal).then((passed) => this.#scheduleCheck(passed), this.#fail);
  }

  /** The caller may have lost a permission while it waited. It must still be allowed to read the queue and to write its key (A1). */
  #checkPermissions(): void {
    const { prefix, key, createRevision } = this.#candidate as Candidate;
    const { authorizer } = this.#host.member.state;
    throwIfDenied(authorizer.checkRead(this.#ctx.caller, oldestKeyRange(prefix)));
    throwIfDenied(authorizer.checkTxn(this.#ctx.caller, leaveCommand(key, createRevision)));
  }

  /** Waits for a read barrier. Returns false if there is no leader or the request timed out, so that the caller retries. */
  async #confirm(signal: AbortSignal): Promise<boolean> {
    try {
      await this.#host.member.barrier({ timeoutMs: undefined, signal });
      return true;
    } catch (error) {
      if (!isNoLeaderOrTimeout(error)) throw error;
      // The barrier has already waited before failing, so one event loop iteration is enough backoff.
      await new Promise((resolve) => setImmediate(resolve));
      return false;
    }
  }

  #onAcquired(acquireRevision: number): void {
    const { key, createRevision: token } = this.#candidate as Candidate;
    (this.#keyUsage as KeyUsage).acquired = true;
    this.#end({ key, token, lease: this.#request.lease, joinRevision: this.#joinRevision, acquireRevision });
  }

  #end(result: Acquisition | 'gone'): void {
    this.#releaseKey();
    this.#done(result);
  }

  readonly #fail = (error: unknown): void => {
    const { key, createRevision } = this.#candidate as Candidate;
    const { calls, acquired } = this.#keyUsage as KeyUsage;
    if (this.#removeOnFailure && calls === 1 && !acquired) this.#host.leave(() => leaveCommand(key, createRevision));
    this.#releaseKey();
    this.#failed(error);
  };

  #retainKey(candidate: Candidate): KeyUsage {
    const name = usageKey(candidate);
    const keyUsage = this.#host.keyUsage.get(name) ?? { calls: 0, acquired: false };
    keyUsage.calls++;
    this.#host.keyUsage.set(name, keyUsage);
    return keyUsage;
  }

  #releaseKey(): void {
    this.#waiter?.close();
    if (--(this.#keyUsage as KeyUsage).calls === 0) this.#host.keyUsage.delete(usageKey(this.#candidate as Candidate));
  }
}

function usageKey({ key, createRevision }: Candidate): string {
  return `${createRevision} ${byteString(key)}`;
}
