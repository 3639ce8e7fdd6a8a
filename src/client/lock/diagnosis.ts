/**
 * Explains why a request waits in a queue, and finds waits that cannot end by themselves. It rejects a request behind
 * the lock whose callback made it, and warns of one behind a foreign key, and of a campaign behind a nested name.
 * A request that is admitted within `searchDelayMs` causes no further call, and all waiters of a client in one queue
 * share their searches.
 */

import type { KeyValue } from '../../proto/generated/messages.ts';
import type { Timer } from '../clock.ts';
import type { Core } from '../core.ts';
import { invalidArgument, type LeaseError } from '../errors.ts';
import { escapeControls } from '../listing/escape.ts';
import { parseSuffix } from '../listing/lock-key.ts';
import { decodeUtf8 } from '../listing/text.ts';
import { concatBytes, hasPrefix, keyId, toBytes, type WireRange, withoutNamespace } from '../values.ts';
import { type CallbackScope, enclosingScopes } from './callback-scope.ts';
import { searchForeignKey } from './foreign-keys.ts';
import { exclusive, type Predecessors } from './mode.ts';
import { isNested, type QueueKey } from './queue-txns.ts';
import type { Wait } from './wait.ts';

/** The wait before the first search for a foreign key. It doubles while a search has to be continued or repeated. */
const searchDelayMs = 1_000;
const searchDelayMsMax = 60_000;
/** A callback may start a request without awaiting it. It has this long to finish before the request is rejected. */
const callbackGraceMs = 5_000;
/** The warnings that a client remembers in order not to repeat them. */
const rememberedWarningsMax = 1_000;

/** A request that has entered a queue and was not admitted. */
interface Waiter extends QueueKey {
  readonly token: bigint;
  /** Names the lock or election. */
  readonly subject: string;
  readonly isCampaign: boolean;
  /** The callbacks that made the request, if their keys are in this queue. */
  readonly scopes: readonly CallbackScope[];
  readonly predecessors: () => Predecessors;
  hasWarned: boolean;
}

interface Request {
  readonly predecessors: () => Predecessors;
  readonly reject: (error: LeaseError) => void;
}

/** The diagnosis of one wait. */
export interface Diagnosis {
  /** Returns the best known reason for the wait. */
  explain(): string;
  close(): void;
}

/** Diagnoses the waits of one client. */
export class WaitDiagnoses {
  readonly #core: Core;
  readonly #queues = new Map<string, QueueDiagnosis>();
  readonly #warned = new Set<string>();

  constructor(core: Core) {
    this.#core = core;
  }

  /** Must be called in the asynchronous context of the request. */
  open(queueKey: QueueKey, token: bigint, { subject, isCampaign }: Wait, { predecessors, reject }: Request): Diagnosis {
    const id = keyId(queueKey.queue.key);
    const queue =
      this.#queues.get(id) ??
      new QueueDiagnosis(this.#core, queueKey.queue, (cause, message) => this.#warn(`${id} ${cause}`, message));
    this.#queues.set(id, queue);
    const scopes = enclosingScopes().filter(({ key }) => hasPrefix(key, queueKey.queue.key));
    const waiter: Waiter = {
      ...queueKey,
      token,
      subject,
      isCampaign,
      scopes,
      predecessors,
      hasWarned: false,
    };
    const rejectIfOwnLock = (): void => {
      const explanation = queue.explainOwnLock(waiter);
      if (explanation !== undefined) reject(invalidArgument(`${subject} would wait forever: ${explanation}`));
    };
    const graceTimer =
      scopes.length === 0 ? undefined : this.#core.clock.after(callbackGraceMs, rejectIfOwnLock, 'background');
    queue.add(waiter);
    return {
      explain: () => queue.explain(waiter),
      close: () => {
        graceTimer?.cancel();
        queue.remove(waiter);
        if (queue.isEmpty) this.#queues.delete(id);
      },
    };
  }

  #warn(id: string, message: string): void {
    if (this.#warned.has(id)) return;
    if (this.#warned.size === rememberedWarningsMax) this.#warned.clear();
    this.#warned.add(id);
    process.emitWarning(escapeControls(message), 'LeaseholdWarning');
  }
}

/** Emits a warning, unless one with this `cause` was emitted for the queue before. */
type Warn = (cause: string, message: string) => void;

/** The waiters of one client in one queue. It is discarded with the last of them. */
class QueueDiagnosis {
  readonly #core: Core;
  readonly #queue: WireRange;
  readonly #warn: Warn;
  readonly #waiters = new Set<Waiter>();
  /** The callbacks that have a request in this queue, with the number of their requests. */
  readonly #waitingScopes = new Map<CallbackScope, number>();
  /** The callbacks of other clients whose keys a search has seen, which shows that they use the same cluster. */
  readonly #listedScopes = new WeakSet<CallbackScope>();
  #foreign: KeyValue | undefined;
  /** The revision at which the next search starts. */
  #next = 0n;
  /** Set while a search is scheduled or running. */
  #searchTimer: Timer | undefined;

  constructor(core: Core, queue: WireRange, warn: Warn) {
    this.#core = core;
    this.#queue = queue;
    this.#warn = warn;
  }

  get isEmpty(): boolean {
    return this.#waiters.size === 0;
  }

  add(waiter: Waiter): void {
    this.#waiters.add(waiter);
    for (const scope of waiter.scopes) this.#waitingScopes.set(scope, (this.#waitingScopes.get(scope) ?? 0) + 1);
    if (this.#searchTimer === undefined) this.#scheduleSearch(searchDelayMs);
  }

  remove(waiter: Waiter): void {
    this.#waiters.delete(waiter);
    for (const scope of waiter.scopes) {
      const requests = (this.#waitingScopes.get(scope) ?? 0) - 1;
      if (requests > 0) this.#waitingScopes.set(scope, requests);
      else this.#waitingScopes.delete(scope);
    }
    if (this.isEmpty) this.#searchTimer?.cancel();
  }

  explain(waiter: Waiter): string {
    return this.explainOwnLock(waiter) ?? this.#explainForeignKey(waiter) ?? this.#explainPredecessors(waiter);
  }

  /** Locks may be nested on purpose, and are released. The leader of a nested election stays as long as it runs. */
  #warnOfNestedName(oldestFirst: readonly KeyValue[]): void {
    const nested = oldestFirst.find(({ key }) => isNested(key, this.#queue.key));
    if (nested === undefined) return;
    const explanation = `it waits for the key ${this.#quote(nested.key)} of a nested name; use names that are not nested`;
    for (const waiter of this.#waiters) {
      if (waiter.isCampaign && nested.createRevision < waiter.token) this.#warnOnce(waiter, 'nested', explanation);
    }
  }

  #warnOnce(waiter: Waiter, cause: string, explanation: string | undefined): void {
    if (explanation === undefined || waiter.hasWarned) return;
    waiter.hasWarned = true;
    this.#warn(cause, `${waiter.subject} is blocked: ${explanation}`);
  }

  #scheduleSearch(delayMs: number): void {
    this.#searchTimer = this.#core.clock.after(delayMs, () => void this.#search(delayMs), 'background');
  }

  async #search(delayMs: number): Promise<void> {
    // After a failure, `#next` stays, so the search is repeated. The wait itself reports permanent errors.
    const result = await searchForeignKey(this.#core, this.#queue, this.#next).catch(() => undefined);
    if (result !== undefined) {
      this.#foreign = result.foreign;
      this.#next = result.next;
      const listed = new Set(result.listed.map(({ key }) => keyId(key)));
      for (const scope of this.#waitingScopes.keys()) if (listed.has(keyId(scope.key))) this.#listedScopes.add(scope);
      if (result.foreign !== undefined) {
        const cause = `key ${keyId(result.foreign.key)}`;
        for (const waiter of this.#waiters) this.#warnOnce(waiter, cause, this.#explainForeignKey(waiter));
      }
      this.#warnOfNestedName(result.listed);
    }
    this.#searchTimer = undefined;
    const isUnfinished = [...this.#waiters].some(({ token }) => token > this.#next);
    if (isUnfinished) this.#scheduleSearch(Math.min(2 * delayMs, searchDelayMsMax));
  }

  explainOwnLock({ mode, scopes, predecessors }: Waiter): string | undefined {
    const isHolding = (scope: CallbackScope): boolean =>
      (scope.core === this.#core || this.#listedScopes.has(scope)) && scope.isHolding();
    const ownMode = concatBytes(this.#queue.key, toBytes(mode.tag));
    const hasOwnMode = ({ key }: CallbackScope): boolean => mode !== exclusive && hasPrefix(key, ownMode);
    const holding = scopes.filter(isHolding);
    let blocker = holding.find((scope) => !hasOwnMode(scope));
    if (blocker === undefined && holding.length > 0) {
      // The request could share the lock with its callback, unless a request of another mode has queued between them,
      // or every slot belongs to a callback that waits for one more.
      const otherMode = predecessors().otherMode;
      const slots = [...this.#waitingScopes.keys()].filter((scope) => isHolding(scope) && hasOwnMode(scope)).length;
      if (slots >= mode.capacity || (otherMode !== undefined && this.#isRequest(otherMode))) blocker = holding[0];
    }
    if (blocker === undefined) return undefined;
    const remedy = this.#isRequest(blocker.key)
      ? 'locks are not reentrant, so pass the held lock to the inner function, or acquire it after the callback'
      : `a lock waits for every older key under ${this.#quote(this.#queue.key)}, so use names that are not nested`;
    return `it waits for the key ${this.#quote(blocker.key)}, which is held by the callback that requested it; ${remedy}`;
  }

  #explainForeignKey({ token }: Waiter): string | undefined {
    const foreign = this.#foreign;
    if (foreign === undefined || foreign.createRevision >= token) return undefined;
    const fault = foreign.lease === 0n ? 'has no lease and never expires' : 'belongs to no lock or election';
    return `it waits for the key ${this.#quote(foreign.key)}, which ${fault}; ${this.#foreignKeyRemedy()}`;
  }

  /** Uses only the names of the nearest keys, which are known before any search. */
  #explainPredecessors({ mode, predecessors }: Waiter): string {
    const { sameMode, otherMode } = predecessors();
    const keys = [...(sameMode.length >= mode.capacity ? sameMode : []), ...(otherMode ? [otherMode] : [])];
    const other = keys.find((key) => !this.#isRequest(key));
    if (other === undefined) return 'earlier requests were still in its queue';
    return `it waits for the key ${this.#quote(other)}; ${this.#foreignKeyRemedy()}`;
  }

  #foreignKeyRemedy(): string {
    const prefix = this.#quote(this.#queue.key);
    return `every older key under ${prefix} blocks it, so move that key, or use a name with nothing else under it`;
  }

  /** Whether the key has the form of a request for this name, as opposed to a nested one. */
  #isRequest(key: Uint8Array): boolean {
    return parseSuffix(decodeUtf8(key.subarray(this.#queue.key.length))) !== undefined;
  }

  #quote(key: Uint8Array): string {
    return escapeControls(JSON.stringify(decodeUtf8(withoutNamespace(key, this.#core.namespace))));
  }
}
