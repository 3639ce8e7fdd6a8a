/**
 * Who was on lease duty when, told from outside: one reign per term. Checks at once that only the leader is on duty, and only once an
 * entry of its own term is applied (L3). Keeps for every reign until when each lease was to live as it began, when each entry
 * was proposed, and how far its lessor time is known to have brought something about ("credit").
 */
import type { Raft } from '../../../src/raft/raft.ts';
import type { Index, MemberId, Term } from '../../../src/store/entry.ts';
import { fail } from './fail.ts';
import type { LessorTime, LessorTimes } from './lessor-time.ts';
import type { Life } from './lives.ts';
import type { TimeKnown } from './time-known.ts';

/** One term of duty. */
export interface Reign {
  readonly term: Term;
  readonly member: MemberId;
  readonly began: LessorTime;
  /**
   * Up to where deadlines had come at the newest turn whose entries are all chosen: what was due by then must be among them. The turn
   * of the newest chosen entry itself may have more of them under way, and proposals may have been barred before it (R14).
   */
  creditMs: number;
  /** Of the turn of its newest chosen entry. */
  pending: { readonly atMs: number; readonly dueMs: number };
  /** Turns up to this time give no credit: their expires met a freeze in the log, or were not decided because of it (L17). */
  frozenMs: number;
  /** The longest from proposal to its own application, in lessor time. */
  latency: number;
}

/** When the leader of its term took an entry into its log. */
export interface Proposed {
  readonly term: Term;
  readonly atMs: number;
  readonly time: LessorTime;
  /** How far `dueMs` has caught up after a stall while older entries waited. Leases named in those could not be decided about. */
  readonly caughtUpMs: number;
}

/** What these checks need of a member. */
export interface DutyWatched {
  readonly id: MemberId;
  readonly raft: Raft;
  readonly dutyTerm: Term | undefined;
  readonly appliedTerm: Term;
}

export class Reigns {
  readonly #times: LessorTimes;
  readonly #byTerm = new Map<Term, Reign>();
  readonly #list: Reign[] = [];
  readonly #known: TimeKnown;
  readonly #graceMs: number;
  /** Leases that were there when a term's first entry was applied; and the entry before it. */
  readonly #opened = new Map<Term, { readonly lives: readonly Life[]; readonly before: Index; readonly term: Term }>();
  readonly #until = new Map<Term, ReadonlyMap<Life, number>>();
  readonly #proposed: (Proposed | undefined)[] = [];
  readonly #applied = new Map<MemberId, Index>();
  /** The same as of the end of the last turn: a turn decides before it applies. */
  readonly #appliedBefore = new Map<MemberId, Index>();
  readonly #lastIndex = new Map<MemberId, { term: Term; index: Index }>();

  constructor(times: LessorTimes, known: TimeKnown, graceMs: number) {
    this.#times = times;
    this.#known = known;
    this.#graceMs = graceMs;
  }

  /** The newest one. */
  get newest(): Reign | undefined {
    return this.#list.at(-1);
  }

  of(term: Term): Reign | undefined {
    return this.#byTerm.get(term);
  }

  /** Those of terms after `term`, oldest first. */
  after(term: Term): readonly Reign[] {
    return this.#list.filter((reign) => reign.term > term);
  }

  proposedAt(index: Index): Proposed | undefined {
    return this.#proposed[index];
  }

  /** Of a life that was there when the reign began: until when it was to live, in the leader's time. */
  untilAtStart(term: Term, life: Life): number | undefined {
    return this.#until.get(term)?.get(life);
  }

  /** After every turn. */
  turned({ id, raft, dutyTerm, appliedTerm }: DutyWatched, nowMs: number): void {
    const leads = raft.role === 'leader';
    if (dutyTerm !== undefined) {
      if (!leads || raft.term !== dutyTerm)
        fail('L3', `member ${id} is on duty for term ${dutyTerm}, and is a ${raft.role} of term ${raft.term}`);
      if (appliedTerm !== dutyTerm)
        fail(
          'L3',
          `member ${id} is on duty for term ${dutyTerm} and has applied no entry of it, only of ${appliedTerm}`,
        );
      if (!this.#byTerm.has(dutyTerm)) this.#begin(id, dutyTerm, nowMs);
    }
    if (leads) this.#notes(id, raft, nowMs);
    this.#appliedBefore.set(id, this.#applied.get(id) ?? 0);
  }

  /** The first entry of a term was applied, for the first time anywhere, behind the entry `before` of `term`. */
  termOpened(opened: Term, alive: ReadonlyMap<unknown, Life>, before: Index, term: Term): void {
    this.#opened.set(opened, { lives: [...alive.values()], before, term });
  }

  /** An entry was applied for the first time anywhere: what its leader did before proposing it has come about. */
  applied(index: Index, term: Term): void {
    const proposed = this.#proposed[index];
    const reign = this.#byTerm.get(term);
    if (reign === undefined || proposed?.term !== term) return;
    if (proposed.atMs > reign.pending.atMs) {
      if (reign.pending.dueMs > reign.frozenMs) reign.creditMs = Math.max(reign.creditMs, reign.pending.dueMs);
      reign.pending = { atMs: proposed.atMs, dueMs: proposed.time.dueMs - proposed.caughtUpMs };
    }
    // What the leader itself has not applied yet holds up what it may decide.
    const oldest = this.#proposed[(this.#applied.get(reign.member) ?? 0) + 1];
    if (oldest?.term === term) this.#took(reign, oldest);
  }

  /** The entry that was just applied began or met a freeze. */
  frozenAt(index: Index, term: Term): void {
    const proposed = this.#proposed[index];
    const reign = this.#byTerm.get(term);
    if (reign !== undefined && proposed?.term === term) reign.frozenMs = proposed.time.dueMs;
  }

  /** A member applied an entry, whoever was first. */
  appliedBy(id: MemberId, index: Index, term: Term): void {
    this.#applied.set(id, index);
    const reign = this.#byTerm.get(term);
    const proposed = this.#proposed[index];
    if (reign?.member === id && proposed?.term === term) this.#took(reign, proposed);
  }

  #took(reign: Reign, { time }: Proposed): void {
    reign.latency = Math.max(reign.latency, this.#times.of(reign.member).nowMs - time.nowMs);
  }

  #begin(id: MemberId, term: Term, nowMs: number): void {
    const began = this.#times.of(id);
    const pending = { atMs: nowMs, dueMs: began.dueMs };
    const reign = { term, member: id, began, creditMs: began.dueMs, pending, frozenMs: 0, latency: 0 };
    const opened = this.#opened.get(term);
    const until = new Map<Life, number>();
    for (const life of opened?.lives ?? [])
      until.set(life, this.#known.until(id, life, opened?.before ?? 0, opened?.term ?? 0, this.#graceMs));
    this.#until.set(term, until);
    this.#until.delete(term - 8);
    this.#byTerm.set(term, reign);
    // A leader of an older term may come on duty late; in the order of terms it stands where it belongs.
    this.#list.push(reign);
    this.#list.sort((a, b) => a.term - b.term);
  }

  /** Notes when the entries were proposed that are new in a leader's log. */
  #notes(id: MemberId, raft: Raft, nowMs: number): void {
    const { term, lastIndex } = raft;
    const known = this.#lastIndex.get(id);
    const from = known?.term === term ? known.index : lastIndex - 1;
    if (lastIndex === known?.index && known.term === term) return;
    const time = this.#times.of(id);
    const oldest = this.#proposed[(this.#appliedBefore.get(id) ?? 0) + 1];
    const caughtUpMs = oldest?.term === term ? Math.max(0, lagOf(oldest.time) - lagOf(time)) : 0;
    for (let index = from + 1; index <= lastIndex; index++)
      this.#proposed[index] = { term, atMs: nowMs, time, caughtUpMs };
    this.#lastIndex.set(id, { term, index: lastIndex });
  }
}

function lagOf({ nowMs, dueMs }: LessorTime): number {
  return nowMs - dueMs;
}
