/**
 * Checks the runs of one job (F11, F12, V16). Time is counted in real periods from the start of the simulation, which
 * the instances' clocks do not show.
 */
import type { JobContext } from '../../../src/client/client.ts';
import { Violation } from '../violation.ts';

/** What happened in one real period. */
export class PeriodFacts {
  /** The instances that were down, paused or cut off at some time. */
  readonly faultyInstances = new Set<number>();
  /** The instances whose call ended without running the job, although it was not known to have succeeded. */
  readonly unsatisfied = new Set<number>();
  lostMajority = false;
  /** The leader changed, which can set back the cluster's measurement of time. */
  changedLeader = false;
  /** An earlier run held the lock for more than a third of the period. */
  wasOverrun = false;
  /** An occurrence later than all before was started. */
  advanced = false;
}

export interface Rules {
  readonly retry: boolean;
  /** All clocks differ by whole periods, so that all instances call at the same time. */
  readonly isInPhase: boolean;
  /** The cluster does not report its time. */
  readonly isEtcd: boolean;
}

export class JobChecks {
  readonly #rules: Rules;
  readonly #started = new Set<string>();
  /** By occurrence. */
  readonly #succeededTokens = new Map<string, bigint>();
  readonly #running = new Set<JobContext>();
  readonly #periods: PeriodFacts[] = [];
  #lastToken = 0n;
  #latestMs = Number.NEGATIVE_INFINITY;

  constructor(rules: Rules) {
    this.#rules = rules;
  }

  facts(period: number): PeriodFacts {
    this.#periods[period] ??= new PeriodFacts();
    return this.#periods[period];
  }

  /** Returns a function to call when the job or its process ends. */
  onJobStart(job: JobContext): () => void {
    const { occurrence, token } = job;
    const other = [...this.#running].find((each) => each.held());
    if (other !== undefined) throw new Violation('F12', `${occurrence} started while ${other.occurrence} was running`);
    if (token <= this.#lastToken) throw new Violation('F12', `the token ${token} follows ${this.#lastToken}`);
    if (this.#rules.retry ? this.#succeededTokens.has(occurrence) : this.#started.has(occurrence)) {
      throw new Violation('F11', `${occurrence} was run again`);
    }
    this.#lastToken = token;
    this.#started.add(occurrence);
    this.#running.add(job);
    return () => this.#running.delete(job);
  }

  /** Takes each value of the job's record. `limitMs` is the latest period that any clock can have reached. */
  onRecord(text: string, period: number, limitMs: number): void {
    const { occurrence, result, token } = JSON.parse(text).lastRun;
    const startMs = Date.parse(occurrence);
    if (startMs < this.#latestMs) throw new Violation('F11', `${occurrence} was recorded after a later period`);
    if (startMs > limitMs) throw new Violation('F11', `${occurrence} was started before its time`);
    if (this.#succeededTokens.has(occurrence)) throw new Violation('F11', `${occurrence} changed after its success`);
    if (result === 'succeeded') this.#succeededTokens.set(occurrence, BigInt(token));
    if (startMs > this.#latestMs) this.facts(period).advanced = true;
    this.#latestMs = startMs;
  }

  /**
   * Checks the periods from 1 to `count` for V16, and counts how each was judged. `hasLatestClock` tells whether an
   * instance's clock is the latest that has run the job.
   */
  checkProgress(
    count: number,
    instances: readonly number[],
    hasLatestClock: (instance: number, period: number) => boolean,
  ): Record<string, number> {
    const counts = {
      'periods checked': 0,
      'periods run by a clock that is behind': 0,
      'periods missed on etcd after an election': 0,
    };
    let changedLeader = false;
    for (let period = 1; period < count; period++) {
      // Out of phase, the run of a period can pass from an instance that calls early to one that calls late.
      const window = [this.facts(period), ...(this.#rules.isInPhase ? [] : [this.facts(period + 1)])];
      const before = this.facts(period - 1);
      changedLeader = (changedLeader && !before.advanced) || [before, ...window].some((each) => each.changedLeader);
      const healthy = instances.filter((each) => window.every(({ faultyInstances }) => !faultyInstances.has(each)));
      if (healthy.length === 0 || window.some(({ lostMajority, wasOverrun }) => lostMajority || wasOverrun)) continue;
      const isBehind = !healthy.some((instance) => hasLatestClock(instance, period));
      const knowsTime = (instance: number): boolean =>
        !this.#rules.isEtcd || !changedLeader || hasLatestClock(instance, period);
      counts['periods checked']++;
      if (window.some(({ advanced }) => advanced)) counts['periods run by a clock that is behind'] += Number(isBehind);
      else if (!healthy.some(knowsTime)) counts['periods missed on etcd after an election']++;
      else throw new Violation('V16', `nothing ran in period ${period}, although instance ${healthy[0]} was healthy`);
      const unsatisfied = healthy.find((each) => knowsTime(each) && this.facts(period).unsatisfied.has(each));
      if (this.#rules.retry && this.#rules.isInPhase && unsatisfied !== undefined) {
        throw new Violation('V16', `instance ${unsatisfied} did not repeat the failed run of period ${period}`);
      }
    }
    return counts;
  }
}
