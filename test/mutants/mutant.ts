/**
 * A mutant is a small, deliberate bug that breaks one guarantee. `plant.ts` applies it to a copy of the source, and
 * `searches.ts` runs simulations on it. It is caught when an invariant from `caughtBy` fails.
 */

/** Replaces `find`, which must occur exactly once in `file`. */
export interface Edit {
  readonly file: string;
  readonly find: string;
  readonly replace: string;
}

/**
 * The simulation to run: a simulator profile (`sim:usual`), Raft alone (`raft`, or `changes` with membership changes),
 * the client library (`holders`, or `busy-holders` with concurrent calls), clients of the API layer (`api`), members
 * with a cluster file (`enrollment`), instances that call `once`, `schedule` or `partitions` (by those names),
 * schedules with an operator (`operation`), a scripted scenario (`scenario:cut-at-every-stage`), or a stored input that
 * once failed (`regression:V2-60`).
 */
export type SearchName =
  | 'raft'
  | 'changes'
  | 'holders'
  | 'busy-holders'
  | 'api'
  | 'http-locks'
  | 'enrollment'
  | 'once'
  | 'schedule'
  | 'operation'
  | 'partitions'
  | `${'sim' | 'scenario' | 'regression'}:${string}`;

export interface Mutant {
  /**
   * For example `M22`. A variant adds a letter. Prefixes: O etcd's bugs, C model checker cases, T remaining TTLs, Y
   * locks, Z compaction and nested transactions, Q corruption detection, H client library, U authentication, X rare
   * cases, P partial failures, BL apply backlog, E expiry under load, N recovery, FC follower commit, CF cluster
   * files, LH lost history, HT renewal thread, J jobs, PT partitions, G bugs that a regression input found, M all
   * others.
   */
  readonly id: string;
  /** What the change does, in one line. */
  readonly what: string;
  readonly edits: readonly Edit[];
  /** The invariants that are expected to fail. `fuzz` stands for any check of a fuzz target. */
  readonly caughtBy: readonly string[];
  /** Tried in this order. */
  readonly searches: readonly SearchName[];
  /**
   * Marks a mutant that must *not* be caught: the reason why it is harmless, and the mutant that also removes that
   * reason.
   */
  readonly equivalent?: { readonly because: string; readonly pair: string };
  /** The second line of defence that is removed with it, if there is one. */
  readonly without?: string;
}

export function edit(file: string, find: string, replace: string): Edit {
  return { file, find, replace };
}
