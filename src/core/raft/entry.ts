/** The basic types of the replicated log (Raft thesis §3), shared by Raft, storage and the peer transport. */

/** A member ID: a nonzero uint64. Use it as a `Map` key, never as an object key. */
export type MemberId = bigint;
/** No member: an empty vote, an unknown leader. */
export const NO_MEMBER: MemberId = 0n;

/** Raft term; starts at 0, and the first leader has term 1. A safe integer. */
export type Term = number;
/** Log index; the first entry has index 1. A safe integer. */
export type Index = number;

/** The type of an entry's payload. `empty` is the no-op entry that a new leader appends. */
export type EntryKind = 'empty' | 'commands' | 'configuration';

/** An immutable log entry. The transport, the log and the state machine share its `payload`. */
export interface Entry {
  readonly index: Index;
  readonly term: Term;
  readonly kind: EntryKind;
  readonly payload: Uint8Array;
}

/** State that must be on disk before a member sends messages. One record, so that term and vote are saved together. */
export interface HardState {
  readonly term: Term;
  /** The member voted for in `term`; `NO_MEMBER` without a vote. */
  readonly vote: MemberId;
  /** Highest index known here to be committed. Saved lazily, with other writes; a lower bound. */
  readonly commit: Index;
}

/** The last compacted entry, which directly precedes the log's first entry. It is (0, 0) if nothing was compacted. */
export interface LogBase {
  readonly index: Index;
  readonly term: Term;
}

/**
 * The contents of one write, synced together. Entries may overwrite a suffix of the log: they replace everything from
 * `entries[0].index` on.
 */
export interface WriteGroup {
  readonly hardState: HardState | undefined;
  readonly entries: readonly Entry[];
}
