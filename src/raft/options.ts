/** The inputs of the `Raft` constructor: its settings and the state recovered from disk. */
import type { Entry, HardState, Index, LogBase, MemberId } from '../storage/format/entry.ts';
import type { Configuration } from '../storage/format/membership.ts';

export interface RaftOptions {
  readonly id: MemberId;
  /** The boot number, which increases at every start of this member. */
  readonly boot: number;
  /** Shortest election timeout, in ticks; the longest is just under twice that. etcd's default is 10. */
  readonly electionTicks: number;
  /** Ticks between heartbeats. */
  readonly heartbeatTicks: number;
  /** Entry payload bytes in one append; the default is in `base/limits.ts`. */
  readonly appendBytesMax?: number | undefined;
  /** The only source of randomness: seeded numbers in [0, 1), different in every boot. */
  random(): number;
}

export interface RaftInitialState {
  readonly hardState: HardState;
  readonly base: LogBase;
  /** The configuration at `base`, or a later one from the backend. The log's configuration entries apply on top of it. */
  readonly configuration: Configuration;
  readonly entries: readonly Entry[];
  /** The backend's applied index. Invariant: applied >= base.index, unless `needsSnapshot`. */
  readonly applied: Index;
  /**
   * Set if the backend is lost and the log does not begin at 1. The member neither campaigns nor applies entries until it installs a
   * snapshot.
   */
  readonly needsSnapshot: boolean;
}
