/**
 * Produces the log messages for when the cluster begins to reject writes for lack of space, and when it accepts them
 * again. `SpaceMonitor` supplies a sample about once per second. `HealthLog` names the members that have a shortage.
 */

/**
 * `limit`: the state's tables have reached their maximum size, regardless of the host's memory. `alarm`: a stored
 * NOSPACE alarm.
 */
export type SpaceCause = 'shortage' | 'limit' | 'quota' | 'alarm';

export interface SpaceSample {
  readonly cause: SpaceCause | undefined;
  readonly limitsHistory: boolean;
  readonly revision: number;
}

export class SpaceLog {
  #loggedCause: SpaceCause | undefined;

  /** Returns the message to log for this sample, if any. */
  update(sample: SpaceSample): { readonly level: 'info' | 'warn'; readonly text: string } | undefined {
    const { cause } = sample;
    if (cause === this.#loggedCause) return undefined;
    this.#loggedCause = cause;
    if (cause === undefined) return { level: 'info', text: 'accepting puts and grants again' };
    return { level: 'warn', text: `rejecting puts and grants: ${describeCause(cause, sample)}` };
  }
}

function describeCause(cause: SpaceCause, { limitsHistory, revision }: SpaceSample): string {
  const shrink = limitsHistory
    ? 'delete unneeded keys'
    : `run leasectl compaction --physical ${revision}, or delete unneeded keys and compact at the latest revision`;
  switch (cause) {
    case 'shortage':
      return `no majority of the members has free disk space and memory; free some, or ${shrink}`;
    case 'limit':
      return `the state has reached the maximum size for a member; ${shrink}`;
    case 'quota':
      return `the state has reached its quota; ${shrink}, or raise --quota-backend-bytes`;
    case 'alarm':
      return 'the NOSPACE alarm was raised by an operator or before an upgrade; to clear it, run leasectl alarm disarm';
  }
}
