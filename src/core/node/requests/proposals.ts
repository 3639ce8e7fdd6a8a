/**
 * Tracks the commands of this member's clients from submission to outcome. `Proposer` sends them. Each command carries
 * its `Origin`, so a member can respond to its own clients when it applies the command, without a message from the
 * leader.
 *
 * A command is either unsent, or sent to the leader of one term, which may have proposed it. Once an entry of a newer
 * term is applied, no entry of the older term can follow, so its remaining commands are safely sent again.
 * Invariants: K3 (at most once), V3 (every request gets a response).
 */

import { assert } from '../../../base/assert.ts';
import { AscendingMap } from '../../../base/collections/ascending-map.ts';
import { waitingBytesMax, waitingRequestsMax } from '../../../base/limits.ts';
import { type ActiveTime, addMs } from '../../lessor/primary/time.ts';
import type { MemberId, Term } from '../../raft/entry.ts';
import type { Caller } from '../../store/commands/caller.ts';
import { encodeCommand } from '../../store/commands/codec.ts';
import type { Command, Origin, OriginatedCommand } from '../../store/commands/command.ts';
import type { Outcome } from '../../store/commands/outcome.ts';
import type { ForwardRejection } from '../peer-message.ts';
import type { ProposalResponse, RejectReason, UnavailableReason } from './response.ts';

/** The `sentTerm` of an unsent command. */
const UNSENT: Term = 0;

/** A command that waits for its outcome. */
export interface Proposal {
  readonly seq: number;
  readonly command: Command;
  readonly encoded: Uint8Array;
  /** The size counted against `waitingBytesMax`. It is capped, so that one huge command does not fill the queue. */
  readonly countedBytes: number;
  readonly reply: (response: ProposalResponse) => void;
  deadlineMs: ActiveTime;
  sentTerm: Term;
  /** The term in which this member, as the leader, last found space for the command. */
  spaceTerm: Term | undefined;
  /** When the command last became unsent. `extendDeadlines` moves it forward. */
  queuedAtMs: ActiveTime;
}

export class Proposals {
  readonly #member: MemberId;
  readonly #boot: number;
  readonly #electionTimeoutMs: number;
  readonly #waiting = new AscendingMap<Proposal>();
  /** In the order of submission. */
  #unsent: Proposal[] = [];
  #waitingBytes = 0;
  #seq = 0;

  /** A command fails if it stays unsent for `electionTimeoutMs`. */
  constructor(member: MemberId, boot: number, electionTimeoutMs: number) {
    this.#member = member;
    this.#boot = boot;
    this.#electionTimeoutMs = electionTimeoutMs;
  }

  /** Commands that wait for an outcome. */
  get count(): number {
    return this.#waiting.size;
  }

  /**
   * Queues a command, or rejects it if too many are waiting. `rewrittenBytes` is the size of existing values that it
   * writes again (puts with `ignoreValue`), which counts towards the limit like its own size.
   */
  submit(
    command: Command,
    timeoutMs: number,
    reply: (response: ProposalResponse) => void,
    nowMs: ActiveTime,
    caller?: Caller,
    rewrittenBytes = 0,
  ): void {
    if (this.#waiting.size >= waitingRequestsMax || this.#waitingBytes >= waitingBytesMax) {
      reply({ type: 'unavailable', reason: 'overloaded' });
      return;
    }
    const seq = ++this.#seq;
    const origin: Origin = { member: this.#member, boot: this.#boot, seq };
    const encoded = encodeCommand({ origin, command, caller });
    const proposal: Proposal = {
      seq,
      command,
      encoded,
      countedBytes: Math.min(encoded.length, waitingBytesMax / 4) + rewrittenBytes,
      reply,
      deadlineMs: addMs(nowMs, timeoutMs),
      sentTerm: UNSENT,
      spaceTerm: undefined,
      queuedAtMs: nowMs,
    };
    this.#waiting.add(seq, proposal);
    this.#waitingBytes += proposal.countedBytes;
    this.#unsent.push(proposal);
  }

  /** Returns the unsent commands in order. They stay unsent until `markSent`. */
  unsent(): readonly Proposal[] {
    return this.#unsent;
  }

  /** Fails the unsent commands for which this leader of `term` has no space. Each is checked once per term. */
  checkSpace(term: Term, hasSpace: (command: Command) => boolean): void {
    this.#unsent = this.#unsent.filter((proposal) => {
      const fits = proposal.spaceTerm === term || hasSpace(proposal.command);
      if (fits) proposal.spaceTerm = term;
      else this.#fail(proposal, 'noSpace');
      return fits;
    });
  }

  /** Marks the first `count` unsent commands as sent to the leader of `term`. */
  markSent(count: number, term: Term): void {
    assert(term > UNSENT && count <= this.#unsent.length, 'K3: the commands must be unsent and the term valid');
    for (let i = 0; i < count; i++) (this.#unsent[i] as Proposal).sentTerm = term;
    this.#unsent = count === this.#unsent.length ? [] : this.#unsent.slice(count);
  }

  /**
   * Fails commands that the leader of `term` did not propose. They are not sent again. If they were, the second copy
   * might be proposed, and a duplicate of the rejection would tell the client that an applied command had failed (K3).
   */
  reject(seqs: readonly number[], term: Term, reason: ForwardRejection['reason']): void {
    for (const seq of seqs) {
      const proposal = this.#waiting.get(seq);
      if (proposal === undefined || proposal.sentTerm !== term) continue;
      if (reason === 'overloaded' || reason === 'noSpace') this.#fail(proposal, reason);
      else this.#complete(proposal, { type: 'outcome', outcome: { ok: false, revision: 0, reason } });
    }
  }

  /** Responds to the client of an applied command, if it is local and still waiting. */
  resolve(origin: Origin, outcome: Outcome): void {
    if (!this.#isLocal(origin)) return;
    const proposal = this.#waiting.get(origin.seq);
    if (proposal === undefined) return;
    assert(proposal.sentTerm !== UNSENT, 'K3: an applied command must have been sent');
    this.#complete(proposal, { type: 'outcome', outcome });
  }

  /** Requeues the commands sent in terms before `term`. Once an entry of `term` is applied, they can never commit. */
  onTermApplied(term: Term, nowMs: ActiveTime): void {
    for (const proposal of this.#waiting.values()) {
      if (proposal.sentTerm === UNSENT || proposal.sentTerm >= term) continue;
      proposal.sentTerm = UNSENT;
      proposal.queuedAtMs = nowMs;
      this.#unsent.push(proposal);
    }
    this.#unsent.sort((a, b) => a.seq - b.seq);
  }

  /** A snapshot replaces entries that this member never applies, so the outcome of every sent command is unknown. */
  onSnapshotInstalled(): void {
    for (const proposal of this.#waiting.values()) if (proposal.sentTerm !== UNSENT) this.#fail(proposal, 'unknown');
  }

  /** Extends the timeouts by the time for which a long command has blocked all others. */
  extendDeadlines(ms: number): void {
    for (const proposal of this.#waiting.values()) {
      proposal.deadlineMs = addMs(proposal.deadlineMs, ms);
      proposal.queuedAtMs = addMs(proposal.queuedAtMs, ms);
    }
  }

  /** Fails commands that have timed out, except those being applied, whose outcome is certain to come. */
  expire(nowMs: ActiveTime, hasLeader: boolean, applying: readonly OriginatedCommand[] = []): void {
    const exempt = new Set<number>();
    for (const { origin } of applying) if (this.#isLocal(origin)) exempt.add(origin.seq);
    for (const proposal of this.#waiting.values()) {
      if (exempt.has(proposal.seq)) continue;
      const isUnsent = proposal.sentTerm === UNSENT;
      if (isUnsent && nowMs - proposal.queuedAtMs >= this.#electionTimeoutMs) {
        this.#fail(proposal, hasLeader ? 'overloaded' : 'noLeader');
      } else if (nowMs >= proposal.deadlineMs) {
        this.#fail(proposal, isUnsent && !hasLeader ? 'noLeader' : 'timedOut');
      }
    }
    this.#unsent = this.#unsent.filter((proposal) => this.#waiting.has(proposal.seq));
  }

  /**
   * Fails all commands, at shutdown or when the state is invalid. One that was sent may still take effect, so it fails
   * as `unknown`, or as `stopped`, which implies that too.
   */
  failAll(reason: RejectReason): void {
    for (const proposal of this.#waiting.values()) {
      this.#fail(proposal, reason !== 'stopped' && proposal.sentTerm !== UNSENT ? 'unknown' : reason);
    }
    this.#unsent = [];
  }

  #isLocal({ member, boot, seq }: Origin): boolean {
    return member === this.#member && boot === this.#boot && seq !== 0;
  }

  #fail(proposal: Proposal, reason: UnavailableReason): void {
    this.#complete(proposal, { type: 'unavailable', reason });
  }

  #complete(proposal: Proposal, response: ProposalResponse): void {
    this.#waiting.delete(proposal.seq);
    this.#waitingBytes -= proposal.countedBytes;
    proposal.reply(response);
  }
}
