/**
 * Legal and illegal histories of lease expiry: L3, L4, L7, L12, L14. Each case controls the clock and when members run.
 */

import type { MemberId } from '../../../../src/core/raft/entry.ts';
import type { Raft } from '../../../../src/core/raft/raft.ts';
import type { Command, LeaseId } from '../../../../src/core/store/commands/command.ts';
import { ExpiryChecks } from '../lease/expiry-checks.ts';
import { LessorTimes } from '../lease/lessor-time.ts';
import { PromotionDeadlines } from '../lease/promotion-deadlines.ts';
import { Tenures } from '../lease/tenures.ts';
import { type HistoryCase, Scenario } from './scenario.ts';

const members: readonly MemberId[] = [1n, 2n, 3n];
const tickMs = 50;
const graceMs = 500;

/** A scenario with a primary that runs one turn per tick unless it is stalled. */
class PrimaryScenario {
  readonly scenario = new Scenario();
  readonly #times = new LessorTimes();
  readonly #deadlines = new PromotionDeadlines(this.#times);
  readonly #tenures = new Tenures(this.#times, this.#deadlines, graceMs);
  readonly #expiry = new ExpiryChecks({ graceMs, tickMs }, this.#times, this.scenario.incarnations, this.#tenures);
  #nowMs = 0;
  #leader: MemberId = 1n;

  constructor() {
    for (const id of members) {
      this.#times.booted(id, () => this.#nowMs);
      this.#times.turn(id);
      this.#deadlines.restored(id);
    }
    this.promote(1n, 1);
  }

  /** Makes `id` the primary in `term`, and applies the term's first entry. */
  promote(id: MemberId, term: number): void {
    this.#leader = id;
    this.scenario.term = term;
    this.#times.turn(id);
    this.log();
  }

  /** Reports a member's state after a turn. */
  turned(id: MemberId, role: string, primaryTerm: number | undefined, appliedTerm: number): void {
    const { term } = this.scenario;
    const raft = { role, term, lastIndex: this.scenario.machine.appliedIndex } as Raft;
    this.#tenures.turned({ id, raft, primaryTerm, appliedTerm }, this.#nowMs);
  }

  /** Advances the clock, running the primary at every tick. */
  runTo(untilMs: number): void {
    while (this.#nowMs < untilMs) {
      this.#nowMs = Math.min(untilMs, this.#nowMs + tickMs);
      this.#times.turn(this.#leader);
    }
  }

  /** Advances the clock in one jump, and then runs the primary. */
  stallTo(untilMs: number): void {
    this.#nowMs = untilMs;
    this.#times.turn(this.#leader);
  }

  /** The primary proposes an entry with these commands, and it is applied at once. */
  log(...commands: Command[]): void {
    const { scenario } = this;
    const before = scenario.state.log.at(-1)?.entry.term ?? 0;
    const clients = commands.filter((command) => command.type === 'grant');
    const items = clients.length > 0 ? clients.map((command) => scenario.write(command, this.#nowMs)) : commands;
    const { entry, applied } = scenario.applyUnchecked(...items);
    if (before < scenario.term) {
      this.#tenures.termOpened(scenario.term, scenario.incarnations.alive, scenario.machine.appliedIndex - 1, before);
    }
    this.turned(this.#leader, 'leader', scenario.term, scenario.term);
    const record = scenario.state.appliedOn({ id: 1n, machine: scenario.machine }, entry, applied, this.#nowMs, 1n);
    if (record === undefined) return;
    const events = scenario.incarnations.applied(record);
    this.#deadlines.checkpointed(entry.index, events.checkpointed);
    for (const id of members) this.#deadlines.appliedBy(id, entry.index);
    this.#tenures.appliedBy(this.#leader, entry.index, entry.term);
    this.#tenures.applied(entry.index, entry.term);
    this.#expiry.applied(record, events);
    const tenure = this.#tenures.of(scenario.term);
    for (const incarnation of events.granted) {
      if (tenure !== undefined) this.#expiry.grantedOnPrimary(incarnation, tenure);
    }
  }

  grant(id: LeaseId, ttlMs: number): void {
    this.log({ type: 'grant', id, ttlMs });
  }

  expire(...ids: LeaseId[]): void {
    const leases = ids.map((id) => ({ id, stamp: this.scenario.stampOf(id) }));
    this.log({ type: 'expire', term: this.scenario.term, leases });
  }

  /** The member ends a turn in the middle of the next entry. */
  applying(id: MemberId): void {
    this.#deadlines.applying(id);
  }

  /** A keep-alive reaches the leader of `term`. */
  keepAliveArrived(id: LeaseId, term: number): void {
    this.#expiry.keepAliveArrived(id, term);
  }

  checkpoint(id: LeaseId, remainingMs: number): void {
    this.log({
      type: 'checkpoint',
      term: this.scenario.term,
      leases: [{ id, stamp: this.scenario.stampOf(id), remainingMs }],
    });
  }
}

/**
 * Lease 7 is due before lease 8 in term 2, but expires after it. Before the promotion, a keep-alive for 7 reaches the
 * leader of `term`.
 */
function expireOutOfOrder(primary: PrimaryScenario, term: number): void {
  primary.grant(7n, 60_000);
  primary.runTo(31_000);
  primary.checkpoint(7n, 30_000);
  primary.grant(8n, 59_000);
  primary.keepAliveArrived(7n, term);
  primary.promote(2n, 2);
  primary.runTo(91_100);
  primary.expire(8n, 7n);
}

/**
 * A checkpoint of 30 s is applied from 31,000 to 31,100 ms. With the margin for clock drift, the lease is due at 61,060
 * ms or later.
 */
function checkpointedInSteps(primary: PrimaryScenario, expiredMs: number): void {
  primary.grant(7n, 60_000);
  primary.runTo(31_000);
  primary.applying(1n);
  primary.runTo(31_100);
  primary.checkpoint(7n, 30_000);
  primary.promote(1n, 2);
  primary.runTo(expiredMs);
  primary.expire(7n);
}

function historyCase(name: string, expected: string, run: (primary: PrimaryScenario) => void): HistoryCase {
  return {
    name,
    expected,
    run: () => {
      const primary = new PrimaryScenario();
      // Leases granted during the promotion have different bounds.
      primary.runTo(1_000);
      run(primary);
    },
  };
}

export const badExpiryHistories: readonly HistoryCase[] = [
  historyCase('a checkpoint is counted from before its entry began', 'L3', (primary) =>
    checkpointedInSteps(primary, 61_059),
  ),
  historyCase('a follower is primary', 'L3', (primary) => primary.turned(2n, 'follower', 1, 1)),
  historyCase('a leader is primary before applying an entry of its term', 'L3', (primary) => {
    primary.scenario.term = 2;
    primary.turned(2n, 'leader', 2, 1);
  }),
  historyCase('a new leader expires a lease by the deadline of its predecessor', 'L3', (primary) => {
    primary.grant(7n, 10_000);
    primary.runTo(9_000);
    primary.promote(2n, 2);
    primary.runTo(11_500);
    primary.expire(7n);
  }),
  historyCase('a lease expires immediately after a stall', 'L12', (primary) => {
    primary.grant(7n, 10_000);
    primary.runTo(3_000);
    primary.stallTo(11_500);
    primary.expire(7n);
  }),
  historyCase('an unrenewed lease never expires', 'L4', (primary) => {
    primary.grant(7n, 2_000);
    primary.runTo(5_000);
    primary.grant(8n, 60_000);
    primary.runTo(6_000);
    primary.grant(9n, 60_000);
  }),
  historyCase('a client’s command is proposed between a deadline and the expiry', 'L4', (primary) => {
    primary.grant(7n, 2_000);
    primary.runTo(3_010);
    primary.grant(8n, 60_000);
    primary.expire(7n);
  }),
  historyCase('every new leader restarts the TTL', 'L7', (primary) => {
    primary.grant(7n, 60_000);
    let nowMs = 1_000;
    for (let term = 2; term < 9; term++) {
      nowMs += 55_000;
      primary.runTo(nowMs);
      for (const more of [0, 100]) {
        primary.runTo(nowMs + more);
        primary.grant(BigInt(1_000 * term + more), 1_000_000);
      }
      primary.promote(BigInt((term % 3) + 1), term);
    }
  }),
  historyCase('two decisions about one lease are in flight at once', 'L7', (primary) => {
    primary.grant(7n, 60_000);
    primary.runTo(30_000);
    primary.checkpoint(7n, 30_000);
    primary.stallTo(29_000);
    primary.checkpoint(7n, 29_000);
  }),
  historyCase('leases expire out of deadline order', 'L14', (primary) => {
    primary.grant(7n, 3_000);
    primary.runTo(2_000);
    primary.grant(8n, 3_000);
    primary.runTo(5_100);
    primary.expire(8n, 7n);
  }),
  historyCase('leases expire out of order after a renewal that reached only the previous leader', 'L14', (primary) =>
    expireOutOfOrder(primary, 1),
  ),
];

export const legalExpiryHistories: readonly HistoryCase[] = [
  historyCase('a checkpoint is counted from the first step of its entry', 'legal', (primary) =>
    checkpointedInSteps(primary, 61_060),
  ),
  historyCase('a renewal that waits for a promotion changes the order', 'legal', (primary) =>
    expireOutOfOrder(primary, 2),
  ),
  historyCase('a new leader resumes from the checkpoint, and the lease expires slightly late', 'legal', (primary) => {
    primary.grant(7n, 60_000);
    primary.runTo(31_000);
    primary.checkpoint(7n, 30_000);
    primary.promote(2n, 2);
    primary.runTo(62_200);
    primary.expire(7n);
  }),
  historyCase('a stall delays an expiry', 'legal', (primary) => {
    primary.grant(7n, 10_000);
    primary.runTo(3_000);
    primary.stallTo(20_000);
    primary.grant(8n, 60_000);
    primary.runTo(28_000);
    primary.expire(7n);
  }),
  historyCase('leases that are due together expire in deadline order', 'legal', (primary) => {
    primary.grant(7n, 3_000);
    primary.runTo(2_000);
    primary.grant(8n, 3_000);
    primary.stallTo(5_100);
    primary.runTo(8_200);
    primary.expire(7n, 8n);
  }),
];
