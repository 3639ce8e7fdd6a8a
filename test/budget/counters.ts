/** Counters of a cluster's work, summed over all members. */

export interface Counters {
  /** An entry counts once for each member that writes it. */
  walEntries: number;
  /** WAL writes, each with one sync. */
  walSyncs: number;
  /** Rounded up to whole sectors, as on disk. */
  walBytes: number;
  /** Each backend batch is one LevelDB batch with one sync. */
  backendBatches: number;
  backendRecords: number;
  backendBytes: number;
  /** Peer traffic, including framing. */
  peerMessages: number;
  peerBytes: number;
  /** Iterations of the Raft loop. */
  turns: number;
  /** Responses to clients, excluding HTTP/2 framing. */
  responses: number;
  responseBytes: number;
  /** Writes to a transport. One write can carry several responses of a stream. */
  writes: number;
}

export type Counter = keyof Counters;

export function zeroCounters(): Counters {
  return {
    walEntries: 0,
    walSyncs: 0,
    walBytes: 0,
    backendBatches: 0,
    backendRecords: 0,
    backendBytes: 0,
    peerMessages: 0,
    peerBytes: 0,
    turns: 0,
    responses: 0,
    responseBytes: 0,
    writes: 0,
  };
}
