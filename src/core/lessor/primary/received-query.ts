/** A renewal or time-to-live request on the leader. */
import type { Index } from '../../raft/entry.ts';
import type { LeaseId } from '../../store/commands/command.ts';
import type { LeaseTime } from './time.ts';

export interface ReceivedQuery<Key> {
  /** Identifies the caller; opaque here. */
  readonly key: Key;
  readonly kind: 'keepAlive' | 'timeToLive';
  readonly id: LeaseId;
  /**
   * Identifies the round that will confirm it, which begins after its arrival. Later queries never have a lower one.
   */
  ticket: number;
  /** When it reached the primary. A renewed TTL counts from this time. */
  receiptMs: LeaseTime;
  /** The read index of its round, set by the queue. A query that arrives with one needs no round or ticket. */
  readIndex?: Index | undefined;
  /** Its position in the order of arrival, from 1, which the queue sets. */
  arrivalNumber: number;
  /** Whether it has been deferred or blocked, which the queue sets. The wait for a round does not count. */
  hasWaitedForEntry: boolean;
}

/** Whether everything that was committed before the query was sent is applied. */
export function isCaughtUp({ readIndex }: ReceivedQuery<unknown>, applied: Index): boolean {
  return readIndex !== undefined && readIndex <= applied;
}
