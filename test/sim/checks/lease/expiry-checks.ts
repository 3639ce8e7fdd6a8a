/**
 * Checks the primary as a black box, by what it proposes and when.
 *
 * L3: no lease expires before the TTL that remained at promotion has elapsed.
 * L12: no lease expires before its deadline, and a stall delays deadlines.
 * L4: an unrenewed lease expires soon after its deadline, and before any client's command that is proposed after the
 * deadline. L7: a leader change extends a lease by a bounded time, and a lease has one decision in flight at a time.
 * L14: commands are bounded in size and in deadline order.
 */

import type { Index, Term } from '../../../../src/core/raft/entry.ts';
import type { LeaseId } from '../../../../src/core/store/commands/command.ts';
import { fail } from '../fail.ts';
import { type EntryRecord, isPrimaryCommand } from '../state-checks.ts';
import type { Incarnation, IncarnationEvents, Incarnations } from './incarnations.ts';
import { type LessorTimes, withDriftMargin } from './lessor-time.ts';
import type { Proposal, Tenure, Tenures } from './tenures.ts';

export interface ExpiryCheckOptions {
  /** The minimum remaining TTL after a failover. */
  readonly graceMs: number;
  readonly tickMs: number;
}

const leasesPerCommandMax = 1_000;
const epsilonMs = 0.01;
/** Allows for checkpoints being proposed at most ten times per second. */
const checkpointDelayMs = 200;
/** The primary rounds deadlines up, and its clock down, to whole milliseconds. */
const roundingMs = 2;

/** A lessor time within a term. */
interface TermTime {
  readonly term: Term;
  readonly nowMs: number;
}

/** The arrival of a keep-alive at a member. */
interface KeepAliveArrival extends TermTime {
  /** The term of the leader it was sent to, which may not be primary yet. 0 if unknown. */
  readonly targetTerm: Term;
}

interface LeaseTimeline {
  /** When the grant was first applied on any member. */
  firstApplied: TermTime | undefined;
  /** When the primary applied the grant. */
  granted: TermTime | undefined;
  /** A lower bound for the time of the last acknowledged renewal. */
  renewed: TermTime | undefined;
  /** The last expire, checkpoint or clear that was applied. */
  lastDecision:
    | { readonly type: string; readonly term: Term; readonly index: Index; readonly atMs: number }
    | undefined;
}

export class ExpiryChecks {
  readonly #options: ExpiryCheckOptions;
  readonly #times: LessorTimes;
  readonly #incarnations: Incarnations;
  readonly #tenures: Tenures;
  readonly #timelines = new WeakMap<Incarnation, LeaseTimeline>();
  /** Number of keep-alives in flight per lease. */
  readonly #inFlight = new Map<LeaseId, number>();
  /** The send time of each call, by call number, on the newest primary's clock. */
  readonly #sent = new Map<number, TermTime>();
  /** The last time at which a keep-alive for each lease may have reached a leader. */
  readonly #lastArrivals = new Map<LeaseId, KeepAliveArrival>();
  #lastOverdueCheckMs = 0;
  /** The last entry that started a freeze or CORRUPT alarm, or was applied during one. */
  #suspendedIndex: Index = 0;

  constructor(options: ExpiryCheckOptions, times: LessorTimes, incarnations: Incarnations, tenures: Tenures) {
    this.#options = options;
    this.#times = times;
    this.#incarnations = incarnations;
    this.#tenures = tenures;
  }

  // ── requests ──

  keepAliveSent(number: number, id: LeaseId): void {
    this.keepAlivePending(id);
    const now = this.#now();
    if (now !== undefined) this.#sent.set(number, now);
  }

  /** `incarnation` is set if the keep-alive succeeded and can only have renewed that incarnation. */
  keepAliveEnded(number: number, id: LeaseId, incarnation: Incarnation | undefined): void {
    this.keepAliveSettled(id);
    const sent = this.#sent.get(number);
    this.#sent.delete(number);
    if (incarnation === undefined || sent === undefined) return;
    const timeline = this.#timeline(incarnation);
    if (timeline.renewed === undefined || isLater(sent, timeline.renewed)) timeline.renewed = sent;
  }

  /**
   * Marks a keep-alive as pending at a client or member. It may renew the lease at any time until `keepAliveSettled`.
   */
  keepAlivePending(id: LeaseId): void {
    this.#inFlight.set(id, (this.#inFlight.get(id) ?? 0) + 1);
  }

  /**
   * `targetTerm` is the member's term if it is the leader, which may still process a request that its client has
   * abandoned.
   */
  keepAliveSettled(id: LeaseId, targetTerm: Term = 0): void {
    const open = (this.#inFlight.get(id) ?? 1) - 1;
    if (open === 0) this.#inFlight.delete(id);
    else this.#inFlight.set(id, open);
    this.keepAliveArrived(id, targetTerm);
  }

  /** Records the arrival of a keep-alive, which may be a late duplicate. */
  keepAliveArrived(id: LeaseId, targetTerm: Term = 0): void {
    // Keep the highest term, because an earlier keep-alive may still be waiting for that leader's promotion.
    const before = this.#lastArrivals.get(id)?.targetTerm ?? 0;
    this.#lastArrivals.set(id, { term: 0, nowMs: 0, ...this.#now(), targetTerm: Math.max(before, targetTerm) });
  }

  /** Records that the primary has applied a grant, which starts the TTL. */
  grantedOnPrimary(incarnation: Incarnation, tenure: Tenure): void {
    this.#timeline(incarnation).granted ??= { term: tenure.term, nowMs: this.#times.of(tenure.member).nowMs };
  }

  // ── applied entries ──

  /** Called on an entry's first application, after the incarnations and tenures have been updated. */
  applied(record: EntryRecord, { granted, ended }: IncarnationEvents): void {
    for (const incarnation of granted) this.#timeline(incarnation).firstApplied = this.#now();
    const { entry, commands, atMs } = record;
    const tenure = this.#tenures.of(entry.term);
    const proposal = this.#tenures.proposedAt(entry.index);
    for (const { command, outcome } of commands) {
      if (!isPrimaryCommand(command) || !outcome.ok) continue;
      if (command.leases.length > leasesPerCommandMax) {
        fail('L14', `${command.type} of ${command.leases.length} leases`);
      }
      if (tenure === undefined) fail('L3', `a ${command.type} in term ${entry.term}, which had no primary`);
      if (proposal?.term !== entry.term) continue;
      const expired = command.type === 'expire' ? ended : [];
      for (const incarnation of expired) this.#checkNotEarly(incarnation, tenure, proposal);
      if (command.type === 'expire') this.#checkOrder(expired, tenure);
      // If some leases were skipped for a stale stamp, the outcome does not say which.
      if (outcome.result.type !== 'done' || outcome.result.touched !== command.leases.length) continue;
      for (const { id } of command.leases) {
        const incarnation = this.#incarnations.alive.get(id) ?? expired.find((each) => each.id === id);
        if (incarnation !== undefined) this.#checkSingleDecision(incarnation, command.type, record, proposal);
      }
    }
    // The leader's own commands have sequence number 0.
    if (tenure !== undefined && proposal?.term === entry.term && commands.some(({ origin }) => origin.seq !== 0)) {
      this.#checkExpiryNotOvertaken(tenure, proposal, entry.index);
    }
    if (atMs - this.#lastOverdueCheckMs < 500) return;
    this.#lastOverdueCheckMs = atMs;
    if (tenure !== undefined && tenure === this.#tenures.newest) this.#checkOverdue(tenure, tenure.settledMs);
  }

  /** Call after `applied` for an entry that starts a freeze or CORRUPT alarm, or is applied during one. */
  suspendedAt(index: Index): void {
    this.#suspendedIndex = index;
  }

  /** Nothing is in flight at the end of a run, so the primary's current time can be used. */
  finished(): void {
    const tenure = this.#tenures.newest;
    if (tenure !== undefined) this.#checkOverdue(tenure, this.#times.of(tenure.member).dueMs - 1_000);
  }

  /** Checks that the deadline had passed on the stall-adjusted clock. */
  #checkNotEarly(incarnation: Incarnation, tenure: Tenure, { time }: Proposal): void {
    const { id, grantedMs } = incarnation;
    const untilMs = this.#tenures.deadlineAtPromotion(tenure.term, incarnation);
    if (untilMs !== undefined && time.dueMs < untilMs - epsilonMs) {
      fail('L3', `lease ${id} expired ${untilMs - time.dueMs} ms before the deadline it had at promotion`);
    }
    if (time.dueMs < tenure.promotedAt.nowMs + this.#options.graceMs - epsilonMs) {
      fail('L3', `lease ${id} is expired before clients had time to find the leader of term ${tenure.term}`);
    }
    const { granted, renewed } = this.#timeline(incarnation);
    for (const start of [granted, renewed]) {
      if (start?.term !== tenure.term || time.dueMs >= start.nowMs + withDriftMargin(grantedMs) - epsilonMs) continue;
      fail('L12', `lease ${id} of ${grantedMs} ms is expired ${time.dueMs - start.nowMs} ms after its renewal`);
    }
  }

  /** L14: the leases of a command are in deadline order, as far as their deadlines are known. */
  #checkOrder(expired: readonly Incarnation[], tenure: Tenure): void {
    let latest = Number.NEGATIVE_INFINITY;
    for (const incarnation of expired) {
      const deadline = this.#deadline(incarnation, tenure);
      if (deadline === undefined) continue;
      if (latest - deadline > 3 * this.#options.tickMs) {
        fail('L14', `lease ${incarnation.id} is expired after one that was due ${latest - deadline} ms later`);
      }
      latest = Math.max(latest, deadline);
    }
  }

  /** Returns the deadline in the primary's lessor time, or undefined if a renewal may have extended it. */
  #deadline(incarnation: Incarnation, tenure: Tenure): number | undefined {
    const lastArrival = this.#lastArrivals.get(incarnation.id);
    // A keep-alive that arrived before the promotion also counts.
    const arrivalTerm = Math.max(lastArrival?.term ?? 0, lastArrival?.targetTerm ?? 0);
    if (this.#inFlight.has(incarnation.id) || arrivalTerm >= tenure.term) return undefined;
    const untilMs = this.#tenures.deadlineAtPromotion(tenure.term, incarnation);
    if (untilMs !== undefined) return untilMs;
    const { granted } = this.#timeline(incarnation);
    if (granted?.term !== tenure.term || this.#extension(granted, tenure) > 0) return undefined;
    return Math.max(
      granted.nowMs + withDriftMargin(incarnation.grantedMs),
      tenure.promotedAt.nowMs + this.#options.graceMs,
    );
  }

  /** A lease that is granted or renewed while a promotion is in progress may also get the grace period. */
  #extension(start: TermTime, tenure: Tenure): number {
    const { tickMs, graceMs } = this.#options;
    return start.nowMs <= tenure.promotedAt.nowMs + 3 * tickMs ? graceMs : 0;
  }

  /**
   * L7: a decision about a lease must be applied before the next is proposed, except that a checkpoint delays only
   * another.
   */
  #checkSingleDecision(incarnation: Incarnation, type: string, { entry, atMs }: EntryRecord, proposal: Proposal): void {
    const timeline = this.#timeline(incarnation);
    const { lastDecision } = timeline;
    const mayOverlap = lastDecision?.type === 'checkpoint' && type !== 'checkpoint';
    if (!mayOverlap && lastDecision?.term === entry.term && proposal.atMs < lastDecision.atMs) {
      fail('L7', `two decisions about lease ${incarnation.id} at once, at ${lastDecision.index} and ${entry.index}`);
    }
    timeline.lastDecision = { type, term: entry.term, index: entry.index, atMs };
  }

  // ── L4 and L7 ──

  /**
   * L4 under load: no lease that was due when clients' commands were proposed outlives them. An expiry therefore waits
   * only for what was in the log at the deadline. This check makes no allowance for latency, so it covers the leases
   * whose deadline is known exactly: those that were granted in this term and not renewed since, with no freeze or
   * CORRUPT alarm in between.
   */
  #checkExpiryNotOvertaken(tenure: Tenure, { time }: Proposal, index: Index): void {
    for (const incarnation of this.#incarnations.alive.values()) {
      if (incarnation.grantTerm !== tenure.term || incarnation.grantIndex <= this.#suspendedIndex) continue;
      const lateMs = time.dueMs - (this.#deadline(incarnation, tenure) ?? Number.POSITIVE_INFINITY);
      if (lateMs > roundingMs) {
        fail(
          'L4',
          `lease ${incarnation.id} outlives entry ${index}, which was proposed ${lateMs} ms after its deadline`,
        );
      }
    }
  }

  /** Checks that no live lease is overdue at `dueMs`. */
  #checkOverdue(tenure: Tenure, dueMs: number): void {
    const slack = 3 * this.#options.tickMs + 2 * tenure.latency;
    for (const incarnation of this.#incarnations.alive.values()) {
      if (this.#inFlight.has(incarnation.id)) continue;
      const lastArrival = this.#lastArrivals.get(incarnation.id);
      const { firstApplied, granted } = this.#timeline(incarnation);
      // The lease was granted in this term, but the leader has not applied the grant yet.
      if (granted === undefined && incarnation.grantTerm === tenure.term) continue;
      this.#checkTimelyExpiry(incarnation, tenure, dueMs - slack, lastArrival, granted);
      this.#checkBoundedExtension(incarnation, tenure, dueMs - slack, [lastArrival, firstApplied, granted]);
    }
  }

  /** L4, within one term. */
  #checkTimelyExpiry(
    incarnation: Incarnation,
    tenure: Tenure,
    dueMs: number,
    lastArrival: KeepAliveArrival | undefined,
    granted: TermTime | undefined,
  ): void {
    const promotionDeadlineMs = this.#tenures.deadlineAtPromotion(tenure.term, incarnation);
    let untilMs = promotionDeadlineMs ?? 0;
    for (const start of [lastArrival, granted]) {
      if (start?.term === tenure.term) {
        untilMs = Math.max(
          untilMs,
          start.nowMs + withDriftMargin(incarnation.grantedMs) + this.#extension(start, tenure),
        );
      }
    }
    // A keep-alive that was waiting for the promotion takes effect at the promotion at the latest.
    if (lastArrival?.targetTerm === tenure.term) {
      untilMs = Math.max(untilMs, tenure.promotedAt.nowMs + withDriftMargin(incarnation.grantedMs));
    }
    untilMs = untilMs === 0 ? 0 : Math.max(untilMs, tenure.promotedAt.nowMs + this.#options.graceMs);
    if (untilMs > 0 && dueMs > untilMs) {
      fail(
        'L4',
        `lease ${incarnation.id} of ${incarnation.grantedMs} ms, granted at ${incarnation.grantedAtMs}, is still live in term ${tenure.term}, ${dueMs - untilMs} ms after its deadline`,
      );
    }
  }

  /**
   * L7, across all terms since the last renewal: each leader change adds at most half the TTL plus the grace period.
   */
  #checkBoundedExtension(
    incarnation: Incarnation,
    tenure: Tenure,
    dueMs: number,
    times: readonly (TermTime | undefined)[],
  ): void {
    let start: TermTime | undefined;
    for (const time of times) if (time !== undefined && (start === undefined || isLater(time, start))) start = time;
    if (start === undefined || start.term >= tenure.term) return;
    const { grantedMs } = incarnation;
    const { tickMs, graceMs } = this.#options;
    const first = this.#tenures.of(start.term);
    let elapsedMs = first === undefined ? 0 : Math.max(0, first.settledMs - start.nowMs);
    let bound =
      withDriftMargin(grantedMs) +
      4 * tickMs +
      checkpointDelayMs +
      (first === undefined ? 0 : this.#extension(start, first) + 2 * first.latency);
    for (const each of this.#tenures.after(start.term)) {
      elapsedMs += Math.max(0, (each === tenure ? dueMs : each.settledMs) - each.promotedAt.nowMs);
      bound += graceMs + withDriftMargin(grantedMs / 2) + checkpointDelayMs + 4 * tickMs + 2 * each.latency;
    }
    if (elapsedMs > bound) {
      fail(
        'L7',
        `lease ${incarnation.id} of ${grantedMs} ms survived ${elapsedMs} ms of lessor time without a renewal; the bound is ${bound}`,
      );
    }
  }

  #now(): TermTime | undefined {
    const tenure = this.#tenures.newest;
    return tenure === undefined ? undefined : { term: tenure.term, nowMs: this.#times.currentMs(tenure.member) };
  }

  #timeline(incarnation: Incarnation): LeaseTimeline {
    let timeline = this.#timelines.get(incarnation);
    if (timeline === undefined) {
      timeline = { firstApplied: undefined, granted: undefined, renewed: undefined, lastDecision: undefined };
      this.#timelines.set(incarnation, timeline);
    }
    return timeline;
  }
}

function isLater(a: TermTime, b: TermTime): boolean {
  return a.term > b.term || (a.term === b.term && a.nowMs > b.nowMs);
}
