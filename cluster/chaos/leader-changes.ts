/**
 * The leader changes of a chaos run, each of which may delay expiry. An injected fault counts as one. Other elections,
 * which an overloaded machine can cause, are found from the Raft terms of linearizable reads.
 */

/** A possible leader change, and how long the cluster was unavailable after it. */
export interface LeaderChange {
  readonly atMs: number;
  readonly leaderlessMs: number;
  /** The members' `--election-timeout`. */
  readonly electionMs: number;
}

export class LeaderChanges {
  /** `endMs` is when the fault had been undone and a write had succeeded. */
  readonly faults: (LeaderChange & { readonly endMs: number })[] = [];
  readonly #elections: LeaderChange[] = [];
  readonly #electionMs: number;
  /** The latest read with the highest term. */
  #lastRead: { readonly term: number; readonly sentMs: number } | undefined;

  constructor(electionMs: number) {
    this.#electionMs = electionMs;
  }

  addFault(atMs: number, leaderlessMs: number, endMs: number): void {
    this.faults.push({ atMs, leaderlessMs, endMs, electionMs: this.#electionMs });
  }

  /** Call for each successful read, in order. */
  addRead(term: number, sentMs: number, receivedMs: number): void {
    const last = this.#lastRead;
    if (last !== undefined && term < last.term) return;
    if (last !== undefined && term > last.term) {
      this.#elections.push({ atMs: last.sentMs, leaderlessMs: receivedMs - last.sentMs, electionMs: this.#electionMs });
    }
    this.#lastRead = { term, sentMs };
  }

  /** All elections except the first during each fault. */
  get unplanned(): readonly LeaderChange[] {
    return this.#match().unplanned;
  }

  /** In time order. */
  get all(): readonly LeaderChange[] {
    const { planned, unplanned } = this.#match();
    return [...planned, ...unplanned].sort((a, b) => a.atMs - b.atMs);
  }

  /** Extends each fault to the end of its first election. A write can succeed earlier, under a short-lived leader. */
  #match(): { readonly planned: LeaderChange[]; readonly unplanned: LeaderChange[] } {
    const unplanned = [...this.#elections];
    const planned = this.faults.map((fault) => {
      const election = unplanned.find(
        ({ atMs, leaderlessMs }) => atMs <= fault.endMs && atMs + leaderlessMs >= fault.atMs,
      );
      if (election === undefined) return fault;
      unplanned.splice(unplanned.indexOf(election), 1);
      return {
        ...fault,
        leaderlessMs: Math.max(fault.leaderlessMs, election.atMs + election.leaderlessMs - fault.atMs),
      };
    });
    return { planned, unplanned };
  }
}
