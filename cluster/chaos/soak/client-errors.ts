/** Decides whether the operations of a soak run explain its clients' errors. Times are in ms since its start. */
import type { DynamicCluster } from '../../launcher/dynamic-cluster.ts';
import type { MemberProcess } from '../../launcher/member-process.ts';
import { nowMs } from '../now.ts';
import { formatClock } from '../timeline.ts';
import type { ErrorListener } from './clients.ts';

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

/** Collects the errors of a run, and checks them at the end of each period. */
export class ClientErrorLog {
  count = 0;
  readonly #cluster: DynamicCluster;
  readonly #onViolation: (text: string) => void;
  readonly #startedMs = nowMs();
  readonly #unchecked: ClientError[] = [];
  readonly #periods: Period[] = [];
  /** The members' processes when the current period began. */
  #pids: readonly number[];

  constructor(cluster: DynamicCluster, onViolation: (text: string) => void) {
    this.#cluster = cluster;
    this.#onViolation = onViolation;
    this.#pids = cluster.members.map(({ pid }) => pid);
  }

  readonly add: ErrorListener = (endpoint, durationMs, error) => {
    const failedMs = nowMs() - this.#startedMs;
    this.#unchecked.push({ endpoint, sentMs: failedMs - durationMs, failedMs, message: String(error) });
    this.count++;
  };

  /** `leader` led when the operation began. `targetsLeader` means that the operation deposes whichever member leads. */
  endPeriod(name: string, leader?: MemberProcess, targetsLeader = false): void {
    const { members } = this.#cluster;
    const serving = members.filter(({ running, pid }) => running && this.#pids.includes(pid));
    this.#pids = members.map(({ pid }) => pid);
    this.#periods.push({
      name,
      fromMs: this.#periods.at(-1)?.toMs ?? 0,
      toMs: nowMs() - this.#startedMs,
      serving: serving.map(({ endpoint }) => endpoint),
      changesLeader: targetsLeader || (leader !== undefined && !serving.includes(leader)),
    });
    for (const text of checkClientErrors(this.#unchecked.splice(0), this.#periods)) this.#onViolation(text);
  }
}
