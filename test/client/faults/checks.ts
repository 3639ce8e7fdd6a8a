/**
 * Checks the lock invariants after every simulation step. F6: a running process never considers itself the holder of a
 * lock that the cluster has given to another. F7: after a pause of a TTL, the first check reports the loss, and no
 * write is sent after a check that should have. Violations by naive holders are counted instead of thrown.
 */
import type { TestMember } from '../../../src/testing/member.ts';
import type { Contender } from './contender.ts';
import type { Hold } from './hold.ts';
import type { OwnerOracle } from './oracle.ts';
import type { CheckMethod } from './plan.ts';
import type { Store } from './store.ts';
import { Violation } from './violation.ts';

export class Checks {
  readonly #oracle: OwnerOracle;
  readonly #store: Store;
  readonly #nowMs: () => number;
  readonly contenders: Contender[] = [];
  /** How often another client acquired the lock while a naive holder still considered it held. */
  overlaps = 0;
  /** The number of first checks after a pause, and how many of them reported a loss. */
  readonly firstChecks = { all: 0, lost: 0 };
  /** Holds that expired while their process was running, and whose signal a timer had aborted. */
  timedOut = 0;
  sharedHolds = 0;

  constructor(oracle: OwnerOracle, store: Store, nowMs: () => number) {
    this.#oracle = oracle;
    this.#store = store;
    this.#nowMs = nowMs;
  }

  afterStep(members: readonly TestMember[]): void {
    const changed = this.#oracle.refresh(members);
    for (const contender of this.contenders) {
      const { hold } = contender;
      if (hold === undefined || this.#oracle.owns(hold.token) || !contender.running) continue;
      // A resumed process gets until `graceUntilMs` to run its timers.
      if (this.#nowMs() > contender.graceUntilMs) this.#assertSignalAborted(contender, hold);
      if (changed) this.#assertNotHeld(contender, hold);
    }
  }

  /** Called when a contender acquires the lock, before its first check. */
  onAcquired(contender: Contender, hold: Hold): void {
    if (hold.sharing !== undefined) this.#assertCompatible(contender, hold);
    if (this.#oracle.owns(hold.token) || !hold.held()) return;
    if (contender.plan.checkMethod === 'naive') this.overlaps++;
    else throw this.#violation(exclusionInvariant(hold), contender, hold, 'acquired a lock that it does not own');
  }

  /** Compares what the current owners requested, so that a key with the wrong mode is detected too. */
  #assertCompatible(contender: Contender, hold: Hold): void {
    if (!hold.held()) return;
    const others = this.contenders.flatMap((other) =>
      other.hold && this.#oracle.owns(other.hold.token) ? [other.hold] : [],
    );
    if (others.length > 0) this.sharedHolds++;
    if (others.some(({ sharing }) => sharing !== hold.sharing)) {
      throw this.#violation('F9', contender, hold, 'shares the lock with a holder of another mode');
    }
    if (typeof hold.sharing === 'number' && others.length >= hold.sharing) {
      throw this.#violation('F8', contender, hold, `is holder ${others.length + 1} of ${hold.sharing}`);
    }
  }

  /**
   * Called when a process resumes or its wall clock jumps, before it runs any code. `lostMs` is the larger gap of its
   * two clocks.
   */
  onResumed(contender: Contender, lostMs: number): void {
    const { hold } = contender;
    const method = contender.checkOnResume();
    if (hold === undefined || method === undefined) return;
    const isHeld = appearsHeld(hold, method);
    this.firstChecks.all++;
    if (!isHeld) this.firstChecks.lost++;
    if (!isHeld && hold.held()) throw this.#violation('F7', contender, hold, `reported lost by ${method}, then held`);
    if (isHeld && lostMs >= hold.ttlMs) {
      throw this.#violation('F7', contender, hold, `reports held by ${method} after ${lostMs.toFixed(3)} ms`);
    }
    if (isHeld && !this.#oracle.owns(hold.token)) {
      throw this.#violation('F7', contender, hold, `reports held by ${method}`);
    }
  }

  /** Called when a contender sends a write after checking its hold. */
  onWrite(contender: Contender, hold: Hold, delayMs: number): void {
    const stale = !this.#oracle.owns(hold.token);
    const { checkMethod } = contender.plan;
    // A holder that relies on a timer is notified shortly after its process resumes.
    const isGuaranteed =
      checkMethod !== 'naive' && !(checkMethod === 'timer' && this.#nowMs() <= contender.graceUntilMs);
    if (stale && isGuaranteed) {
      throw this.#violation('F7', contender, hold, 'wrote after a check that should have failed');
    }
    // Only exclusive holders can be fenced by the greatest token.
    if (hold.sharing === undefined) this.#store.write(hold.token, delayMs, stale);
  }

  /** Checks the tokens that the store accepted during the round. */
  checkStore(): void {
    let newest = 0n;
    for (const token of this.#store.accepted) {
      if (token < newest) throw new Violation('F4', this.#nowMs(), `the store accepted ${token} after ${newest}`);
      if (!this.#oracle.tokens.has(token)) throw new Violation('F3', this.#nowMs(), `${token} never owned the lock`);
      newest = token;
    }
  }

  #assertSignalAborted(contender: Contender, hold: Hold): void {
    if (hold.hasFired() || contender.plan.checkMethod === 'naive') return;
    throw this.#violation('F6', contender, hold, 'its signal has not aborted');
  }

  /** Runs in the same step in which another client acquires the lock. */
  #assertNotHeld(contender: Contender, hold: Hold): void {
    if (contender.plan.checkMethod === 'naive') {
      if (contender.considersHeld()) this.overlaps++;
      return;
    }
    if (hold.hasFired()) this.timedOut++;
    if (hold.held()) throw this.#violation('F6', contender, hold, 'reports held');
  }

  #violation(invariant: string, contender: Contender, hold: Hold, description: string): Violation {
    const text = `${contender.name} (${contender.plan.checkMethod}, ttl ${hold.ttlMs} ms) with token ${hold.token} ${description}`;
    return new Violation(invariant, this.#nowMs(), `${text}; owners: ${this.#oracle.owners.join() || 'none'}`);
  }
}

function exclusionInvariant({ sharing }: Hold): string {
  if (sharing === undefined) return 'F3';
  return sharing === 'read' ? 'F9' : 'F8';
}

/** Returns whether the hold appears to be held when checked with this method. */
export function appearsHeld(hold: Hold, method: CheckMethod): boolean {
  if (method === 'held' || method === 'naive') return hold.held();
  // `AbortSignal.any` bypasses the check in `aborted`, and so depends on the one in the getter. The token
  // selects the way, by its second bit, because all tokens of a bare key can have the same parity.
  if (method === 'signal') {
    return !(hold.token % 4n < 2n ? hold.cachedSignal : AbortSignal.any([hold.readSignal()])).aborted;
  }
  if (method === 'timer') return !hold.hasFired();
  try {
    return hold.guard !== undefined;
  } catch {
    return false;
  }
}
