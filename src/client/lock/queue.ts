/**
 * The queue of a lock or an election. A candidate watches only the keys just ahead of it, so a release does not wake all waiters. It is
 * admitted when one linearizable read shows its own key and no blocker. A wait that ends early deletes its key. Keeps V9.
 */
import { unlessAborted, withAnySignal } from '../abort.ts';
import type { Core } from '../core.ts';
import { LeaseError, withFlags } from '../errors.ts';
import { type KeyRange, keyId, type WireRange, withoutNamespace } from '../values.ts';
import type { Lanes } from '../watch/lanes.ts';
import { Watch } from '../watch/watch.ts';
import type { Cleanup } from './cleanup.ts';
import { type Blockers, blockersOf, type Mode } from './mode.ts';
import {
  candidateKey,
  type Entry,
  entered,
  enterTxn,
  type Position,
  positionOf,
  positionTxn,
  type QueueKey,
  type Revisions,
} from './queue-wire.ts';
import type { SessionUse } from './session.ts';
import { lostError, type Wait } from './wait.ts';

/** Shared by all locks and elections of a client. */
export interface QueueParts {
  readonly core: Core;
  /** The client's watch streams. */
  readonly lanes: Lanes;
  readonly cleanup: Cleanup;
}

/** An admitted key. Its holder must delete it in the end. */
export interface Place extends Revisions {
  /** Full key. */
  readonly key: Uint8Array;
  /** See `Removal`. */
  readonly unsettled: boolean;
  readonly use: SessionUse;
}

export interface Candidacy {
  readonly queue: WireRange;
  readonly mode: Mode;
  readonly value: Uint8Array;
  /** Passed on to the place, or ended if the candidate is not admitted. */
  readonly use: SessionUse;
}

/** Above this many keys, a waiter opens one watch on the whole queue instead of one per key. */
const keyWatchesMax = 16;

/** One key's passage through a queue. Used once. */
export class Candidate {
  readonly #parts: QueueParts;
  readonly #wait: Wait;
  readonly #use: SessionUse;
  readonly #value: Uint8Array;
  readonly #at: QueueKey;
  /** Requests to create the key that got no response, and may still be applied. */
  #unanswered = 0;
  #queued = false;

  constructor(parts: QueueParts, { queue, mode, value, use }: Candidacy, wait: Wait) {
    this.#parts = parts;
    this.#wait = wait;
    this.#use = use;
    this.#value = value;
    this.#at = { queue, mode, key: candidateKey(queue, mode, use.session.id, use.session.nextSerial()) };
  }

  /** Enters the queue and waits until it is admitted. */
  async acquire(): Promise<Place> {
    const admitted = await this.#underSession(async (signal) => {
      const entry = await this.#enter(false, signal);
      if (entry === undefined) throw new LeaseError('internal', 'the queue was not entered');
      return entry.admitted ? entry : await this.#untilAdmitted(entry.token, signal);
    });
    return this.#take(admitted);
  }

  /** Like `acquire`, but resolves to undefined instead of waiting for other keys. */
  async tryAcquire(): Promise<Place | undefined> {
    const admitted = await this.#underSession(async (signal) => {
      const entry = await this.#enter(true, signal);
      if (entry === undefined || entry.admitted) return entry;
      const position = await this.#position(entry.token, signal);
      return blockersOf(this.#at.mode, position) === undefined ? position : undefined;
    });
    if (admitted !== undefined) return this.#take(admitted);
    // Awaited, so that the caller's next attempt does not queue behind this one.
    await unlessAborted(this.#leave(), this.#wait.signal);
    return undefined;
  }

  /** Runs `step` until the wait or the session ends. Leaves the queue if it fails. */
  async #underSession<T>(step: (signal: AbortSignal) => Promise<T>): Promise<T> {
    try {
      return await withAnySignal([this.#wait.signal, this.#use.session.signal], step);
    } catch (error) {
      const reported = this.#errorOf(error);
      // Not awaited: a cancelled caller returns at once, even if no member responds.
      void this.#leave();
      throw reported;
    }
  }

  #errorOf(error: unknown): unknown {
    if (!(error instanceof LeaseError)) return error;
    const use = this.#use;
    if (error.code === 'lease_not_found') {
      use.discard();
      return new LeaseError('lease_lost', 'the cluster does not know the lease', { cause: error });
    }
    // The client replaces a session of its own that an outage has ended.
    const { lost } = use.session.lease;
    const replaceable = use.implicit && (lost === 'unreachable' || lost === 'expired');
    return replaceable ? withFlags(error, { retryable: true }) : error;
  }

  #take({ token, modRevision, revision }: Revisions): Place {
    const use = this.#use;
    const { key } = this.#at;
    const ended = [this.#wait.signal, use.session.signal].find(({ aborted }) => aborted);
    if (ended !== undefined) {
      void this.#leave();
      throw lostError(ended);
    }
    this.#parts.cleanup.untrack(key);
    return { key, token, modRevision, revision, unsettled: this.#unanswered > 0, use };
  }

  /** Never rejects. */
  async #leave(): Promise<void> {
    const { cleanup } = this.#parts;
    const removal = { key: this.#at.key, token: undefined, unsettled: this.#unanswered > 0, use: this.#use };
    if (this.#queued || removal.unsettled) await cleanup.remove(removal).catch(() => {});
    else {
      cleanup.untrack(removal.key);
      await this.#use.giveBack();
    }
  }

  async #enter(onlyIfFree: boolean, signal: AbortSignal): Promise<Entry | undefined> {
    const { core, cleanup } = this.#parts;
    const onAttempt = (): void => {
      this.#unanswered++;
      cleanup.track(this.#at.key);
    };
    const request = enterTxn(this.#at, this.#use.session.id, this.#value, onlyIfFree);
    const response = await this.#wait.retry(
      () => core.calls.call('txn', request, { kind: 'repeatable', onAttempt }, { signal }),
      signal,
    );
    this.#unanswered--;
    const entry = entered(this.#at, response);
    this.#queued = entry !== undefined;
    return entry;
  }

  async #untilAdmitted(token: bigint, signal: AbortSignal): Promise<Revisions> {
    for (;;) {
      const position = await this.#position(token, signal);
      const blockers = blockersOf(this.#at.mode, position);
      if (blockers === undefined) return position;
      this.#wait.obstacle = 'earlier requests were still in its queue';
      await this.#untilDeleted(blockers, position.revision, signal);
    }
  }

  async #position(token: bigint, signal: AbortSignal): Promise<Position> {
    const { calls } = this.#parts.core;
    const request = positionTxn(this.#at, token);
    const response = await this.#wait.retry(() => calls.call('txn', request, { kind: 'read' }, { signal }), signal);
    const position = positionOf(this.#at, response, token);
    if (position !== undefined) return position;
    throw new LeaseError('lease_lost', "the waiter's key was deleted, or its lease was revoked");
  }

  /** Resolves when enough blockers or the candidate's own key may have been deleted after `revision`, or when `signal` aborts. */
  async #untilDeleted({ keys, count }: Blockers, revision: bigint, signal: AbortSignal): Promise<void> {
    const { core, lanes } = this.#parts;
    const local = (key: Uint8Array): Uint8Array => withoutNamespace(key, core.namespace);
    const own = local(this.#at.key);
    const ownId = keyId(own);
    const blockers = new Set(keys.map(local).map(keyId));
    const ranges: readonly KeyRange[] =
      keys.length < keyWatchesMax ? [own, ...keys.map(local)] : [{ prefix: local(this.#at.queue.key) }];
    const watches = ranges.map((range) => new Watch(lanes, range, { from: revision + 1n, only: 'delete', signal }));
    const follow = async (watch: Watch): Promise<void> => {
      for await (const event of watch) {
        // Any other event is a resync, after which deletions may have been missed.
        if (event.type !== 'delete') return;
        const id = keyId(event.key);
        blockers.delete(id);
        if (id === ownId || keys.length - blockers.size >= count) return;
      }
    };
    try {
      await Promise.race(watches.map(follow));
    } finally {
      for (const watch of watches) watch.close();
    }
  }
}
