/**
 * Five instances with skewed clocks call `client.once` in every period, on a simulated cluster. Instances and members
 * crash, pause and are cut off, often while they run the job.
 */
import { Prng } from '../../../src/base/prng.ts';
import { type Client, type JobContext, LeaseError } from '../../../src/client/client.ts';
import { sleep } from '../../../src/client/clock.ts';
import type { TestMember } from '../../../src/testing/member.ts';
import { type ClientProcess, TestCluster } from '../../../src/testing/test-cluster.ts';
import { asOnEtcd } from '../../client/as-on-etcd.ts';
import type { RunReport, Trace } from '../api/run.ts';
import { JobChecks, type Rules } from './checks.ts';

const everyMs = 20_000;
/** Timers fire up to this much early or late. A real period begins twice as long before its scheduled time. */
const jitterMs = 400;
const farAheadMs = 1_000_000 * everyMs;

interface Instance {
  readonly index: number;
  /** What its wall clock adds to the real time. */
  skewMs: number;
  process: ClientProcess;
  isFaulty: boolean;
  /** Ends its running jobs for the checks. */
  readonly jobs: Set<() => void>;
}

class JobFailure extends Error {}

/**
 * Rejects with a `Violation`. The lowest four bits of the seed choose `retry`, the phases, a clock far ahead, and etcd.
 */
export async function runJobs(seed: bigint, periods: number, trace?: Trace): Promise<RunReport> {
  let members: readonly TestMember[] = [];
  await using cluster = await TestCluster.start({ seed, look: (all) => (members = all) });
  // A member's clock is wrong if no instance's is ahead, because two wrong clocks can outvote the others.
  if ((seed & 4n) === 0n) members[Number(seed % 3n)]?.host.jumpWall(farAheadMs);
  // The library warns of the clocks.
  const { emitWarning } = process;
  process.emitWarning = () => {};
  try {
    const counts = await cluster.until(new Run(cluster, seed, periods, trace).run(), {
      within: (periods + 9) * everyMs,
    });
    return { fingerprint: cluster.fingerprint, simulatedMs: periods * everyMs, counts };
  } finally {
    process.emitWarning = emitWarning;
  }
}

class Run {
  readonly #cluster: TestCluster;
  readonly #random: Prng;
  readonly #periods: number;
  readonly #trace: Trace | undefined;
  readonly #rules: Rules;
  readonly #checks: JobChecks;
  readonly #instances: Instance[] = [];
  /** The real time at which period 0 is scheduled. */
  readonly #originMs: number;
  /** The period in which a clock jumps far ahead, for three periods. */
  readonly #aheadPeriod: number;
  readonly #counts: Record<string, number> = {};
  /** The runs that take about a period, with the period in which each started. */
  readonly #longJobs = new Map<JobContext, number>();
  #hasMajority = true;
  #fail: (error: unknown) => void = () => {};

  constructor(cluster: TestCluster, seed: bigint, periods: number, trace: Trace | undefined) {
    this.#cluster = cluster;
    this.#random = new Prng(seed, 'jobs');
    this.#periods = periods;
    this.#trace = trace;
    this.#rules = { retry: (seed & 1n) === 1n, isInPhase: (seed & 2n) === 0n, isEtcd: (seed & 8n) !== 0n };
    this.#aheadPeriod = (seed & 4n) === 0n ? Number.POSITIVE_INFINITY : Math.floor(periods * 0.8);
    this.#checks = new JobChecks(this.#rules);
    this.#originMs = (Math.floor(cluster.clock.wallMs() / everyMs) + 2) * everyMs;
  }

  async run(): Promise<Record<string, number>> {
    const failed = new Promise<never>((_, reject) => {
      this.#fail = reject;
    });
    for (let index = 0; index < 5; index++) {
      const phaseMs = this.#rules.isInPhase ? 0 : this.#random.between(0, everyMs);
      const skewMs = index < 2 ? 0 : -(this.#random.between(1, 6) * everyMs + phaseMs);
      this.#instances.push({
        index,
        skewMs,
        process: this.#cluster.process(),
        isFaulty: false,
        jobs: new Set(),
      });
    }
    // A correct clock runs period 0.
    for (const instance of this.#instances) this.#start(instance, instance.skewMs === 0 ? 0 : 1);
    this.#watchRecord().catch(this.#fail);
    this.#sample().catch(this.#fail);
    await Promise.race([failed, this.#injectFaults()]);
    const hasLatestClock = (index: number, period: number): boolean => index < 2 && period < this.#aheadPeriod;
    const indexes = this.#instances.map(({ index }) => index);
    return { ...this.#counts, ...this.#checks.checkProgress(this.#periods, indexes, hasLatestClock) };
  }

  /** The real time in periods. */
  get #now(): number {
    return (this.#cluster.clock.wallMs() - this.#originMs + 2 * jitterMs) / everyMs;
  }

  get #period(): number {
    return Math.max(0, Math.floor(this.#now));
  }

  #sleep(ms: number): Promise<void> {
    return sleep(this.#cluster.clock, ms);
  }

  #count(name: string, detail = ''): void {
    this.#counts[name] = (this.#counts[name] ?? 0) + 1;
    this.#trace?.(`${this.#now.toFixed(2)} ${name} ${detail}`);
  }

  /** Starts the scheduler of a new process. After a pause, it calls once for the last period that it missed. */
  #start(instance: Instance, firstPeriod: number): void {
    const { process, skewMs } = instance;
    process.jumpWall(skewMs);
    const client = this.#rules.isEtcd ? asOnEtcd(process.client()) : process.client();
    const phaseMs = ((-skewMs % everyMs) + everyMs) % everyMs;
    const schedule = (period: number): void => {
      const atMs = this.#originMs + period * everyMs + phaseMs + this.#random.between(0, 2 * jitterMs) - jitterMs;
      process.clock.after(atMs - this.#cluster.clock.wallMs(), () => {
        this.#call(instance, client).catch(this.#fail);
        schedule(Math.max(period + 1, Math.ceil(this.#now - phaseMs / everyMs)));
      });
    };
    schedule(firstPeriod);
  }

  async #call(instance: Instance, client: Client): Promise<void> {
    const facts = this.#checks.facts(this.#period);
    const options = { every: `${everyMs}ms`, retry: this.#rules.retry, ttl: '5s' };
    let hasRun = false;
    try {
      const result = await client.once('job', options, (job) => {
        hasRun = true;
        return this.#job(instance, job);
      });
      this.#count(result.ran ? 'ran' : `skipped: ${result.reason}`, `${result.occurrence} by ${instance.index}`);
      if (result.ran || result.reason === 'succeeded') return;
    } catch (error) {
      const isExpected = error instanceof JobFailure || (error instanceof LeaseError && error.code !== 'internal');
      if (!isExpected) throw error;
      this.#count(hasRun ? 'failed' : 'rejected', `by ${instance.index}: ${error.message}`);
    }
    if (!hasRun) facts.unsatisfied.add(instance.index);
  }

  async #job({ process, jobs }: Instance, job: JobContext): Promise<void> {
    const endForChecks = this.#checks.onJobStart(job);
    const end = (): void => {
      endForChecks();
      this.#longJobs.delete(job);
    };
    const random = this.#random;
    jobs.add(end);
    const isLong = random.chance(0.02);
    if (isLong) this.#longJobs.set(job, this.#period);
    await sleep(
      process.clock,
      isLong ? random.between(0.5 * everyMs, 1.3 * everyMs) : random.between(1, 1_000),
      job.signal,
    );
    jobs.delete(end);
    end();
    if (random.chance(0.15)) throw new JobFailure('the job failed');
  }

  async #watchRecord(): Promise<void> {
    for await (const event of this.#cluster.client().watch('once:job:last', { from: 1n })) {
      if (event.type !== 'put') continue;
      const aheadMs = this.#rules.isEtcd && this.#period >= this.#aheadPeriod ? farAheadMs : 0;
      // A clock that is out of phase may call, and be corrected, up to a quarter of a period early.
      const limitMs = this.#originMs + (this.#now + (this.#rules.isInPhase ? 0.13 : 0.5)) * everyMs + aheadMs;
      this.#trace?.(`${this.#now.toFixed(2)} recorded ${event.kv.text.slice(30, 120)}`);
      // A call in the last eighth of a period belongs to the next.
      this.#checks.onRecord(event.kv.text, Math.floor(this.#now + 1 / 8), limitMs);
    }
  }

  async #sample(): Promise<void> {
    for (let term = 0; this.#period <= this.#periods; await this.#sleep(250)) {
      const facts = this.#checks.facts(this.#period);
      const lastTerm = term;
      const { leader } = this.#cluster;
      if (leader !== undefined) ({ term } = this.#cluster.status(leader));
      facts.changedLeader ||= term !== lastTerm;
      facts.lostMajority ||= !this.#hasMajority;
      for (const [job, startPeriod] of this.#longJobs) {
        facts.wasOverrun ||= this.#now % 1 > 1 / 3 && job.held() && (this.#period > startPeriod || this.#rules.retry);
      }
      for (const { index, isFaulty } of this.#instances) if (isFaulty) facts.faultyInstances.add(index);
    }
  }

  /** Begins at most one fault in a period, usually while its job runs. */
  async #injectFaults(): Promise<void> {
    const random = this.#random;
    let isMemberFaulty = false;
    for (let period = 2; period <= this.#periods + 1; period++) {
      const delayMs = random.pick([random.between(0, 900), random.between(400, 1_800), random.between(0, everyMs - 1)]);
      await this.#sleep((period - this.#now) * everyMs + delayMs);
      const ms = random.pick([random.between(300, 8_000), random.between(everyMs, 4 * everyMs)]);
      if (period === this.#aheadPeriod) this.#jumpAhead().catch(this.#fail);
      else if (random.chance(0.4)) this.#faultInstances(ms);
      else if (random.chance(0.3) && !isMemberFaulty) {
        isMemberFaulty = true;
        this.#faultMembers(ms).then(() => (isMemberFaulty = false), this.#fail);
      }
    }
  }

  async #jumpAhead(): Promise<void> {
    const instance = this.#instances[4] as Instance;
    const byMs = farAheadMs - Math.ceil(instance.skewMs / everyMs) * everyMs;
    this.#count('clock far ahead');
    for (const stepMs of [byMs, -byMs]) {
      instance.skewMs += stepMs;
      instance.process.jumpWall(stepMs);
      // The jump ends its leases and waits.
      this.#checks.facts(this.#period).faultyInstances.add(instance.index);
      await this.#sleep(3 * everyMs);
    }
  }

  /** Chooses the instance that runs the job, any one, both with a correct clock, or all but one. */
  #faultInstances(ms: number): void {
    const random = this.#random;
    const all = this.#instances;
    const running = all.filter(({ jobs }) => jobs.size > 0);
    const spared = random.pick(all);
    const choices = [running, running, running, [spared], all.slice(0, 2), all.filter((each) => each !== spared)];
    for (const instance of random.pick(choices)) {
      if (!instance.isFaulty) this.#faultInstance(instance, ms).catch(this.#fail);
    }
  }

  async #faultInstance(instance: Instance, ms: number): Promise<void> {
    const { process, jobs, index } = instance;
    const fault = this.#random.pick(['crash', 'pause', 'suspend', 'both', 'requests', 'answers'] as const);
    const name = ['crash', 'pause', 'suspend'].includes(fault) ? fault : 'partition';
    this.#count(`instance ${name}${jobs.size > 0 ? ' in a run' : ''}`, `${index} for ${ms} ms`);
    instance.isFaulty = true;
    if (fault === 'crash') process.kill();
    else if (fault === 'pause' || fault === 'suspend') process[fault]();
    else process.isolate(fault);
    if (fault === 'crash') for (const end of jobs) end();
    await this.#sleep(ms);
    if (fault === 'crash') {
      jobs.clear();
      instance.process = this.#cluster.process();
      this.#start(instance, this.#period + 1);
    } else if (fault === 'pause' || fault === 'suspend') {
      process.resume({ first: this.#random.pick(['timers', 'messages']) });
    } else process.heal();
    // A suspension delays the timer that is pending, so the next call can be late by as much.
    if (fault === 'suspend') await this.#sleep(everyMs);
    instance.isFaulty = false;
  }

  async #faultMembers(ms: number): Promise<void> {
    const cluster = this.#cluster;
    const first = this.#random.chance(0.6) ? (cluster.leader ?? 0) : this.#random.between(0, 2);
    const members = this.#random.chance(0.2) ? [first, (first + 1) % 3] : [first];
    const fault = this.#random.pick(['kill', 'pause', 'isolate'] as const);
    this.#count(members.length === 1 ? `member ${fault}` : 'no majority', `${members} for ${ms} ms`);
    this.#hasMajority = members.length === 1;
    for (const member of members) cluster[fault](member);
    await this.#sleep(ms);
    if (fault === 'isolate') cluster.heal();
    else for (const member of members) cluster[fault === 'kill' ? 'restart' : 'resume'](member);
    while (cluster.leader === undefined) await this.#sleep(100);
    this.#hasMajority = true;
  }
}
