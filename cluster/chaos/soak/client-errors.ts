/** Decides whether the operations of a soak run explain its clients' errors. Times are in ms since its start. */
import { formatClock } from '../timeline.ts';

/** One failed attempt at one member, even if the client then succeeded at another. */
export interface ClientError {
  readonly endpoint: string;
  readonly sentMs: number;
  readonly failedMs: number;
  readonly message: string;
}

/** An operation, until all members serve again, or the time between two operations. */
export interface Period {
  readonly name: string;
  readonly fromMs: number;
  readonly toMs: number;
  /** The endpoints at which one process served throughout. */
  readonly serving: readonly string[];
  /** Whether the operation stops, removes or replaces the leader. */
  readonly changesLeader: boolean;
}

/** The errors of a member that is absent, starting or stopping. */
const outageErrors = /\bUNAVAILABLE\b/;
/** The errors of any member while the leader changes. */
const electionErrors = /etcdserver: (no leader|leader changed|request timed out)/;

/** Returns a violation for each error that no period during its request explains. */
export function checkClientErrors(errors: readonly ClientError[], periods: readonly Period[]): string[] {
  return errors.flatMap(({ endpoint, sentMs, failedMs, message }) => {
    const overlapping = periods.filter(({ fromMs, toMs }) => fromMs <= failedMs && sentMs <= toMs);
    const isExplained = overlapping.some(
      ({ serving, changesLeader }) =>
        (!serving.includes(endpoint) && outageErrors.test(message)) || (changesLeader && electionErrors.test(message)),
    );
    if (isExplained) return [];
    const names = overlapping.map(({ name }) => name).join(', ');
    return [`unexplained client error at ${formatClock(failedMs)} (${names}) from ${endpoint}: ${message}`];
  });
}
