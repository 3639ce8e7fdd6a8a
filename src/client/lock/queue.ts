/**
 * The queue of a lock or an election. A candidate watches only the keys just ahead of it, so a release does not wake
 * all waiters. It is admitted when one linearizable read shows its own key and no blocker (see `findBlockers`). A wait
 * that ends early deletes its key. So does a candidate that cannot read its queue although its lease lives on, because
 * its key would reach the front unnoticed. Its caller then tries again with a new candidate.
 * Invariants: V9 (lock waiters eventually acquire), V14 (unused locks are granted).
 */

import { unlessAborted, withAnySignal } from '../abort.ts';
import type { Timer } from '../clock.ts';
import type { Core } from '../core.ts';
import { LeaseError, withFlags } from '../errors.ts';
import { type KeyRange, keyId, type WireRange, withoutNamespace } from '../values.ts';
import type { WatchStreamPool } from '../watch/stream-pool.ts';
import { Watch } from '../watch/watch.ts';
import { type BlockerChecks, checkIntervalMs } from './blocker-checks.ts';
import type { Cleanup } from './cleanup.ts';
import type { WaitDiagnoses } from './diagnosis.ts';
import { type Blockers, findBlockers, type Mode } from './mode.ts';
import {
  candidateKey,
  type Entry,
  enterTxn,
  type Position,
  parseEntry,
  parsePosition,
  positionTxn,
  type QueueKey,
  type Revisions,
} from './queue-txns.ts';
import type { SessionHandle } from './session.ts';
import { lostError, type Wait } from './wait.ts';

/** Shared by all locks and elections of a client. */
export interface QueueContext {
  readonly core: Core;
  readonly watchPool: WatchStreamPool;
  readonly cleanup: Cleanup;
  readonly blockerChecks: BlockerChecks;
  readonly diagnoses: WaitDiagnoses;
}

/** An admitted key, which its holder must eventually delete. */
export interface AcquiredKey extends Revisions {
  /** The key, including the client's namespace. */
  readonly key: Uint8Array;
  /** An unanswered request to create the key may still arrive, and create it again after its deletion. */
  readonly createInDoubt: boolean;
  readonly handle: SessionHandle;
}

export interface CandidateOptions {
  readonly queue: WireRange;
  readonly mode: Mode;
  readonly value: Uint8Array;
  /** Passed on to the `AcquiredKey`, or released if the candidate is not admitted. */
  readonly handle: SessionHandle;
}

/** With this many blockers or more, a waiter opens one watch on the whole queue instead of one per key. */
const keyWatchesMax = 16;

/** A single attempt to acquire a lock or win an election. */
export class Candidate {
  readonly #context: QueueContext;
  readonly #wait: Wait;
  readonly #handle: SessionHandle;
  readonly #value: Uint8Array;
  readonly #queueKey: QueueKey;
  /** A request to create the key got no response, and may still be applied. */
  #createInDoubt = false;
  #queued = false;
  /** Aborts when the candidate has not learned its position for too long. */
  readonly #givenUp = new AbortController();
  #giveUpTimer: Timer | undefined;

  constructor(context: QueueContext, { queue, mode, value, handle }: CandidateOptions, wait: Wait) {
    this.#context = context;
    this.#wait = wait;
    this.#handle = handle;
    this.#value = value;
    this.#queueKey = { queue, mode, key: candidateKey(queue, mode, handle.session.id, handle.session.nextSerial()) };
  }

  /** Enters the queue and waits until it is admitted. */
  async acquire(): Promise<AcquiredKey> {
    const admitted = await this.#underSession(async (signal) => {
      const entry = await this.#enter('always', signal);
      if (entry === undefined) throw new LeaseError('internal', 'the queue was not entered');
      return entry.admitted ? entry : await this.#waitForAdmission(entry.token, signal);
    });
    return this.#complete(admitted);
  }

  /** Like `acquire`, but resolves to undefined instead of waiting for other keys. */
  async tryAcquire(): Promise<AcquiredKey | undefined> {
    const admitted = await this.#underSession(async (signal) => {
      const entry = await this.#enter('ifFree', signal);
      if (entry === undefined || entry.admitted) return entry;
      const position = await this.#readPosition(entry.token, signal);
      return findBlockers(this.#queueKey.mode, position) === undefined ? position : undefined;
    });
    if (admitted !== undefined) return this.#complete(admitted);
    // Awaited, so that the caller's next attempt does not queue behind this one.
    await unlessAborted(this.#leave(), this.#wait.signal);
    return undefined;
  }

  /** Runs `action` until the wait or the session ends, or the candidate gives up. Leaves the queue if it fails. */
  async #underSession<T>(action: (signal: AbortSignal) => Promise<T>): Promise<T> {
    this.#restartGiveUpTimer();
    try {
      return await withAnySignal([this.#wait.signal, this.#handle.session.signal, this.#givenUp.signal], action);
    } catch (error) {
      const reported = this.#translateError(error);
      // Not awaited: a cancelled caller returns at once, even if no member responds.
      void this.#leave();
      throw reported;
    } finally {
      this.#giveUpTimer?.cancel();
    }
  }

  /**
   * Call whenever the candidate has learned its position. The next check gets a whole TTL, so the candidate keeps its
   * place in any outage that its lease survives, and at least the time that any other call gets.
   */
  #restartGiveUpTimer(): void {
    const { clock, timeoutMs } = this.#context.core;
    const { session } = this.#handle;
    const limitMs = checkIntervalMs + Math.max(session.ttl, timeoutMs);
    this.#giveUpTimer?.cancel();
    this.#giveUpTimer = clock.after(limitMs, () => {
      const message = `the queue of ${this.#wait.subject} could not be read for ${limitMs} ms`;
      this.#givenUp.abort(new LeaseError('unavailable', message, { retryable: true }));
      this.#handle.discard();
      // Such a session has no name for a second key.
      if (session.isSingleKey) void session.lease.detach();
    });
  }

  #translateError(error: unknown): unknown {
    if (!(error instanceof LeaseError)) return error;
    const handle = this.#handle;
    if (error.code === 'lease_not_found') {
      handle.discard();
      return new LeaseError('lease_lost', 'the lease was not found', { cause: error });
    }
    // If the client created the session and lost it in an outage, a retry gets a new session and may succeed.
    const { lost } = handle.session.lease;
    const replaceable = handle.implicit && (lost === 'unreachable' || lost === 'expired');
    return replaceable ? withFlags(error, { retryable: true }) : error;
  }

  #complete({ token, modRevision, revision }: Revisions): AcquiredKey {
    const handle = this.#handle;
    const { key } = this.#queueKey;
    const ended = [this.#wait.signal, handle.session.signal].find(({ aborted }) => aborted);
    if (ended !== undefined) {
      void this.#leave();
      throw lostError(ended);
    }
    this.#context.cleanup.untrack(key);
    return { key, token, modRevision, revision, createInDoubt: this.#createInDoubt, handle };
  }

  /** Leaves the queue and releases the session handle. Never rejects. */
  async #leave(): Promise<void> {
    const { cleanup } = this.#context;
    const removal = {
      key: this.#queueKey.key,
      token: undefined,
      createInDoubt: this.#createInDoubt,
      handle: this.#handle,
    };
    if (this.#queued || removal.createInDoubt) await cleanup.remove(removal).catch(() => {});
    else {
      cleanup.untrack(removal.key);
      await this.#handle.release();
    }
  }

  async #enter(when: 'always' | 'ifFree', signal: AbortSignal): Promise<Entry | undefined> {
    const { core, cleanup } = this.#context;
    const onAttempt = (inDoubt: boolean): void => {
      this.#createInDoubt ||= inDoubt;
      cleanup.track(this.#queueKey.key);
    };
    const onFailure = (error: unknown): never => {
      this.#createInDoubt ||= !(error instanceof LeaseError) || error.mayHaveApplied;
      throw error;
    };
    const request = enterTxn(this.#queueKey, this.#handle.session.id, this.#value, when);
    const response = await this.#wait.retry(
      () => core.calls.call('txn', request, { kind: 'repeatable', onAttempt }, { signal }).catch(onFailure),
      signal,
    );
    const entry = parseEntry(this.#queueKey, response);
    this.#queued = entry !== undefined;
    return entry;
  }

  async #waitForAdmission(token: bigint, signal: AbortSignal): Promise<Revisions> {
    this.#wait.outlastsAlarms = true;
    const diagnosis = this.#context.diagnoses.open(this.#queueKey, token, this.#wait);
    try {
      for (;;) {
        const position = await this.#readPosition(token, signal);
        const blockers = findBlockers(this.#queueKey.mode, position);
        if (blockers === undefined) return position;
        this.#restartGiveUpTimer();
        diagnosis.update(position);
        this.#wait.blockedBy = diagnosis.explain;
        await this.#waitForDeletions(blockers, position.revision, signal);
      }
    } finally {
      diagnosis.close();
    }
  }

  async #readPosition(token: bigint, signal: AbortSignal): Promise<Position> {
    const { calls } = this.#context.core;
    const request = positionTxn(this.#queueKey, token);
    const response = await this.#wait.retry(() => calls.call('txn', request, { kind: 'read' }, { signal }), signal);
    const position = parsePosition(this.#queueKey, response, token);
    if (position !== undefined) return position;
    throw new LeaseError('lease_lost', "the waiter's key was deleted, or its lease was revoked");
  }

  /** Resolves when enough blockers or the candidate's key may have been deleted after `revision`, or on abort. */
  async #waitForDeletions(blockers: Blockers, revision: bigint, signal: AbortSignal): Promise<void> {
    const { core, watchPool, blockerChecks } = this.#context;
    const { keys, count } = blockers;
    const stripNamespace = (key: Uint8Array): Uint8Array => withoutNamespace(key, core.namespace);
    const own = stripNamespace(this.#queueKey.key);
    const ownId = keyId(own);
    const blockerKeys = keys.map(stripNamespace);
    const remainingIds = new Set(blockerKeys.map(keyId));
    const ranges: readonly KeyRange[] =
      keys.length < keyWatchesMax ? [...blockerKeys, own] : [{ prefix: stripNamespace(this.#queueKey.queue.key) }];
    const watches = ranges.map((range) => new Watch(watchPool, range, { from: revision + 1n, only: 'delete', signal }));
    const follow = async (watch: Watch): Promise<void> => {
      for await (const event of watch) {
        // Any other event is a resync: the history was compacted, so deletions may have been missed.
        if (event.type !== 'delete') return;
        const id = keyId(event.key);
        remainingIds.delete(id);
        if (id === ownId || keys.length - remainingIds.size >= count) return;
      }
    };
    let stopChecks = (): void => {};
    const checkedFree = new Promise<void>((resolve) => {
      const onChecked = (isBlocked: boolean): void => (isBlocked ? this.#restartGiveUpTimer() : resolve());
      stopChecks = blockerChecks.add({ blockers, revision, onChecked });
    });
    try {
      await Promise.race([...watches.map(follow), checkedFree]);
    } finally {
      stopChecks();
      for (const watch of watches) watch.close();
    }
  }
}
