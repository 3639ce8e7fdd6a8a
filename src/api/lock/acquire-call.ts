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
import type { Waiter } from '../wire/waiter.ts';

export interface AcquireRequest {
  readonly name: Uint8Array;
  /** With NO_LEASE, the server grants a lease. */
  readonly lease: LeaseId;
  readonly value: Uint8Array;
  /** Whether `value` replaces the value of a lease that is already in the queue. */
  readonly replacesValue: boolean;
  readonly requestBytes: number;
}

/** Describes a key that has reached the front of its queue. */
interface Acquisition {
  readonly key: Uint8Array;
  /** The fencing token: the create revision of the key. */
  readonly token: number;
  readonly lease: LeaseId;
  /** Revision of the store when the key entered the queue, or was found in it. */
  readonly joinRevision: number;
  /** Revision of the store at which the key was found to be first. */
  readonly acquireRevision: number;
}

/** 'gone' means that the key was deleted while it waited. */
export type AcquireResult = Acquisition | 'gone';

/** The RPCs on this member that share one key. */
export interface KeyUsage {
  calls: number;
  /** Whether one of them has acquired the lock, in which case the others must not remove the key when they fail. */
  acquired: boolean;
}

/** Deletes a key in the background. `buildCommand` is called when the deletion is about to be proposed. */
export type DeleteKey = (buildCommand: () => Command) => void;

export class AcquireCall {
  readonly #member: Member;
  /** Shared by all calls, and indexed by `usageId`. */
  readonly #usageByKey: ShardedMap<KeyUsage>;
  readonly #request: AcquireRequest;
  readonly #ctx: CallContext;
  readonly #result: Waiter<AcquireResult>;
  readonly #deleteKey: DeleteKey | undefined;
  #candidate: Candidate | undefined;
  #keyUsage: KeyUsage | undefined;
  #joinRevision = 0;
  #queueWaiter: QueueWaiter | undefined;
  /** Whether the RPC is idle until the next call of `#wake`. */
  #isIdle = false;

  /** If the RPC fails before it has acquired the lock, its key is deleted with `deleteKey`, if that is given. */
  constructor(
    member: Member,
    usageByKey: ShardedMap<KeyUsage>,
    request: AcquireRequest,
    ctx: CallContext,
    result: Waiter<AcquireResult>,
    deleteKey?: DeleteKey,
  ) {
    this.#member = member;
    this.#usageByKey = usageByKey;
    this.#request = request;
    this.#ctx = ctx;
    this.#result = result;
    this.#deleteKey = deleteKey;
  }

  /** Enters the queue. If that fails, the returned promise rejects and `result` is not notified. */
  async start(onJoined: () => void): Promise<void> {
    if (hasCallEnded(this.#ctx)) throw rpcError('canceled');
    const { name, lease, value, requestBytes } = this.#request;
    const prefix = queuePrefix(name);
    const member = this.#member;
    const revisionBefore = member.state.revision;
    try {
      const { result, revision } = await write(
        member,
        joinCommand(prefix, lease, value),
        'txn',
        this.#ctx,
        requestBytes,
      );
      onJoined();
      this.#onJoined(parseJoinResult(prefix, lease, result, revision), revision);
    } catch (error) {
      // The join may have been applied, or may be applied later. Either way, its key is created after `revisionBefore`, so the cleanup
      // deletes only such a key and spares that of an earlier call.
      if (error instanceof UnavailableError)
        this.#deleteKey?.(() => leaveUnknownCommand(candidateKey(prefix, lease), revisionBefore));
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
    const { lease, value, requestBytes } = this.#request;
    write(this.#member, proclaimCommand(key, createRevision, value, lease), 'txn', this.#ctx, requestBytes).then(
      ({ result }) => (result.succeeded ? this.#waitUntilFirst(first) : this.#fail(rpcError('electionNotLeader'))),
      this.#fail,
    );
  }

  #waitUntilFirst(first: boolean): void {
    if (first) {
      this.#onAcquired(this.#joinRevision);
      return;
    }
    this.#queueWaiter = new QueueWaiter(this.#member.hub, this.#candidate as Candidate, this.#wake);
    onCallEnd(this.#ctx, this.#wake);
    this.#scheduleCheck();
  }

  /** Called while the node applies entries, so the check is deferred. */
  readonly #wake = (): void => {
    if (!this.#isIdle) return;
    this.#isIdle = false;
    this.#scheduleCheck();
  };

  /**
   * Checks the position through the scheduler, because one log entry may wake thousands of waiters. `confirmed` means that a barrier was
   * passed since the key was found to be first.
   */
  #scheduleCheck(confirmed = false): void {
    readScheduler
      .step(this.#ctx.peer)
      .then(() => this.#checkPosition(confirmed))
      .catch(this.#fail);
  }

  #checkPosition(confirmed: boolean): void {
    if (hasCallEnded(this.#ctx)) throw rpcError('canceled');
    const { state } = this.#member;
    if (state.authorizer.enabled) this.#checkPermissions();
    this.#isIdle = true;
    const position = (this.#queueWaiter as QueueWaiter).check(state);
    if (position === 'waiting') return;
    this.#isIdle = false;
    if (position === 'gone') this.#end('gone');
    else if (confirmed) this.#onAcquired(state.revision);
    else this.#tryBarrier().then((passed) => this.#scheduleCheck(passed), this.#fail);
  }

  /** The caller may have lost a permission while it waited. It must still be allowed to read the queue and to write its key (A1). */
  #checkPermissions(): void {
    const { prefix, key, createRevision } = this.#candidate as Candidate;
    const { authorizer } = this.#member.state;
    throwIfDenied(authorizer.checkRead(this.#ctx.caller, oldestKeyRange(prefix)));
    throwIfDenied(authorizer.checkTxn(this.#ctx.caller, leaveCommand(key, createRevision)));
  }

  /** Waits for a read barrier. Returns false if there is no leader or the request timed out, so that the caller retries. */
  async #tryBarrier(): Promise<boolean> {
    try {
      await this.#member.barrier({ timeoutMs: undefined, signal: this.#ctx.signal });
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

  #end(result: AcquireResult): void {
    this.#releaseKey();
    this.#result.done(result);
  }

  readonly #fail = (error: unknown): void => {
    const { key, createRevision } = this.#candidate as Candidate;
    const { calls, acquired } = this.#keyUsage as KeyUsage;
    if (calls === 1 && !acquired) this.#deleteKey?.(() => leaveCommand(key, createRevision));
    this.#releaseKey();
    this.#result.failed(error);
  };

  #retainKey(candidate: Candidate): KeyUsage {
    const id = usageId(candidate);
    const keyUsage = this.#usageByKey.get(id) ?? { calls: 0, acquired: false };
    keyUsage.calls++;
    this.#usageByKey.set(id, keyUsage);
    return keyUsage;
  }

  #releaseKey(): void {
    this.#queueWaiter?.close();
    if (--(this.#keyUsage as KeyUsage).calls === 0) this.#usageByKey.delete(usageId(this.#candidate as Candidate));
  }
}

function usageId({ key, createRevision }: Candidate): string {
  return `${createRevision} ${byteString(key)}`;
}
