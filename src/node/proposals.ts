/**
 * The commands of this member's own clients, from submission to outcome. Owns the waiters; `submission.ts` sends the commands. Each member
 * answers its own callers when it applies their (origin, seq), so no reply travels back.
 *
 * A waiter is *held* (not sent) or *aimed* at a term (the leader of that term may have proposed it). When this member applies the first
 * entry of a newer term, unanswered commands aimed at an older one did not happen: no entry of the older term can follow. They are held
 * again and may be proposed anew. Keeps K3 (0 or 1 times), V3 (every call ends).
 */
import { AscendingMap } from '../base/ascending-map.ts';
import { assert } from '../base/assert.ts';
import { waitingBytesMax, waitingRequestsMax } from '../base/limits.ts';
import type { Caller } from '../state/auth/caller.ts';
import { encodeCommand } from '../state/codec.ts';
import type { Command, Origin, OriginatedCommand } from '../state/command.ts';
import type { Outcome } from '../state/outcome.ts';
import type { MemberId, Term } from '../store/entry.ts';
import type { Answer, Refusing, Unavailable } from './answer.ts';
import type { ForwardRefused } from './peer-message.ts';

/** Value of `aimedAt` for held commands. */
const HELD: Term = 0;

/** One client's unanswered command. */
export interface Waiter {
  readonly seq: number;
  readonly command: Command;
  readonly encoded: Uint8Array;
  /** Bytes counted against `waitingBytesMax`. */
  readonly bytes: number;
  readonly reply: (answer: Answer) => void;
  deadlineMs: number;
  aimedAt: Term;
  heldSinceMs: number;
}

export class Proposals {
  readonly #member: MemberId;
  readonly #boot: number;
  readonly #holdMs: number;
  readonly #waiting = new AscendingMap<Waiter>();
  #held: Waiter[] = [];
  #waitingBytes = 0;
  #seq = 0;
  #oldestAim: Term = HELD;

  /** `holdMs`: how long a command may be held without a leader (one election timeout). */
  constructor(member: MemberId, boot: number, holdMs: number) {
    this.#member = member;
    this.#boot = boot;
    this.#holdMs = holdMs;
  }

  /** Commands that wait for an outcome. */
  get count(): number {
    return this.#waiting.size;
  }

  /**
   * Accepts a command and holds it. Refuses at once if too many wait. `keptBytes`: size of existing values that it writes again; they count
   * like its own bytes, so that the limit reflects the real work.
   */
  submit(
    command: Command,
    timeoutMs: number,
    reply: (answer: Answer) => void,
    nowMs: number,
    caller?: Caller,
    keptBytes = 0,
  ): void {
    if (this.#waiting.size >= waitingRequestsMax || this.#waitingBytes >= waitingBytesMax) {
      reply({ type: 'unavailable', why: 'overloaded' });
      return;
    }
    const seq = ++this.#seq;
    const origin: Origin = { member: this.#member, boot: this.#boot, seq };
    const encoded = encodeCommand({ origin, command, caller });
    const waiter: Waiter = {
      seq,
      command,
      encoded,
      bytes: Math.min(encoded.length, waitingBytesMax / 4) + keptBytes,
      reply,
      deadlineMs: nowMs + timeoutMs,
      aimedAt: HELD,
      heldSinceMs: nowMs,
    };
    this.#waiting.add(seq, waiter);
    this.#waitingBytes += waiter.bytes;
    this.#held.push(waiter);
  }

  /** The held waiters in order; those not passed to `aim` stay held. */
  held(): readonly Waiter[] {
    return this.#held;
  }

  /** The first `count` held waiters were sent, aimed at `term`. */
  aim(count: number, term: Term): void {
    assert(term > HELD && count <= this.#held.length, 'K3: only held commands are aimed, at a real term');
    for (let i = 0; i < count; i++) (this.#held[i] as Waiter).aimedAt = term;
    if (count > 0 && (this.#oldestAim === HELD || term < this.#oldestAim)) this.#oldestAim = term;
    this.#held = count === this.#held.length ? [] : this.#held.slice(count);
  }

  /**
   * The leader of `term` refused these and will not propose them. They end here: after a retry with the same leader, a second copy of this
   * refusal would wrongly apply to a command that it may have proposed (K3).
   */
  refused(seqs: readonly number[], term: Term, why: ForwardRefused['why']): void {
    for (const seq of seqs) {
      const waiter = this.#waiting.get(seq);
      if (waiter === undefined || waiter.aimedAt !== term) continue;
      if (why === 'overloaded' || why === 'noSpace') this.#fail(waiter, why);
      else this.#end(waiter, { type: 'outcome', outcome: { ok: false, revision: 0, refusal: why } });
    }
  }

  /** A command of (member, boot) was applied: answers its caller, if it is ours and still waits. */
  settle(origin: Origin, outcome: Outcome): void {
    if (!this.#isOurs(origin)) return;
    const waiter = this.#waiting.get(origin.seq);
    if (waiter === undefined) return;
    assert(waiter.aimedAt !== HELD, 'K3: a held command is in no log');
    this.#end(waiter, { type: 'outcome', outcome });
  }

  /** An entry of `term` was applied: commands aimed at older terms did not happen, and are held again. */
  termApplied(term: Term, nowMs: number): void {
    if (this.#oldestAim === HELD || this.#oldestAim >= term) return;
    this.#oldestAim = HELD;
    for (const waiter of this.#waiting.values()) {
      if (waiter.aimedAt === HELD) continue;
      if (waiter.aimedAt < term) this.#hold(waiter, nowMs);
      else if (this.#oldestAim === HELD || waiter.aimedAt < this.#oldestAim) this.#oldestAim = waiter.aimedAt;
    }
    this.#sortHeld();
  }

  /** An installed snapshot skipped entries that may include them: the outcome of all aimed commands is unknown. */
  skipped(): void {
    for (const waiter of this.#waiting.values()) if (waiter.aimedAt !== HELD) this.#fail(waiter, 'unknown');
  }

  postpone(ms: number): void {
    for (const waiter of this.#waiting.values()) {
      waiter.deadlineMs += ms;
      waiter.heldSinceMs += ms;
    }
  }

  /** Ends commands that waited too long, but for those `underWay`: their outcome is sure to come. `led`: a leader is known. */
  expire(nowMs: number, led: boolean, underWay: readonly OriginatedCommand[] = []): void {
    const spared = new Set<number>();
    for (const { origin } of underWay) if (this.#isOurs(origin)) spared.add(origin.seq);
    for (const waiter of this.#waiting.values()) {
      if (spared.has(waiter.seq)) continue;
      const held = waiter.aimedAt === HELD;
      if (held && nowMs - waiter.heldSinceMs >= this.#holdMs) this.#fail(waiter, led ? 'overloaded' : 'noLeader');
      else if (nowMs >= waiter.deadlineMs) this.#fail(waiter, held && !led ? 'noLeader' : 'timedOut');
    }
    if (this.#held.some((waiter) => !this.#waiting.has(waiter.seq)))
      this.#held = this.#held.filter((waiter) => this.#waiting.has(waiter.seq));
  }

  /** Ends all commands, at shutdown or when the state is wrong: outcomes of those already sent are then unknown. */
  end(why: Refusing): void {
    for (const waiter of this.#waiting.values())
      this.#fail(waiter, why !== 'stopped' && waiter.aimedAt !== HELD ? 'unknown' : why);
    this.#held = [];
  }

  #isOurs({ member, boot, seq }: Origin): boolean {
    return member === this.#member && boot === this.#boot && seq !== 0;
  }

  #hold(waiter: Waiter, nowMs: number): void {
    waiter.aimedAt = HELD;
    waiter.heldSinceMs = nowMs;
    this.#held.push(waiter);
  }

  /** Restores the order of submission. */
  #sortHeld(): void {
    this.#held.sort((a, b) => a.seq - b.seq);
  }

  #fail(waiter: Waiter, why: Unavailable): void {
    this.#end(waiter, { type: 'unavailable', why });
  }

  #end(waiter: Waiter, answer: Answer): void {
    this.#waiting.delete(waiter.seq);
    this.#waitingBytes -= waiter.bytes;
    waiter.reply(answer);
  }
}
