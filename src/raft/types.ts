/** Types shared by Raft and its callers. */
import type { Index, Term } from '../storage/format/entry.ts';
import type { Configuration } from '../storage/format/membership.ts';

/** The last entry that a snapshot includes, and the configuration at that entry. */
export interface SnapshotMeta {
  readonly index: Index;
  readonly term: Term;
  readonly configuration: Configuration;
}

/** A member's role in its term (Raft thesis §3.4, §9.6). */
export type Role = 'follower' | 'preCandidate' | 'candidate' | 'leader';
