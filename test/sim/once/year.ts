/**
 * Three instances with skewed clocks have a daily and a monthly schedule in each of five time zones, on a simulated
 * cluster. The simulation skips to just before each scheduled time, often injects a fault, and waits for the result.
 */
import { Prng } from '../../../src/base/prng.ts';
import { Client, type JobContext, LeaseError, type ScheduleFailure } from '../../../src/client/client.ts';
import { sleep } from '../../../src/client/clock.ts';
import type { TestMember } from '../../../src/testing/member.ts';
import { type ClientProcess, TestCluster } from '../../../src/testing/test-cluster.ts';
import { asOnEtcd } from '../../client/as-on-etcd.ts';
import { onHost } from '../../client/on-host.ts';
import type { RunReport, Trace } from '../api/run.ts';
import { Violation } from '../violation.ts';
import { scheduledTimes } from './calendar.ts';
import { ScheduleChecks } from './schedule-checks.ts';
import { SkippingClock } from './skipping-clock.ts';

const [hourMs, dayMs] = [3_600_000, 86_400_000];
/** Each zone skips or repeats its time in 2026, or both, on that day of some month. */
const zones = [
  { timeZone: 'Europe/Berlin', hour: 2, minute: 30, day: 29 },
  { timeZone: 'Europe/London', hour: 1, minute: 30, day: 25 },
  { timeZone: 'America/New_York', hour: 1, minute: 30, day: 1 },
  { timeZone: 'America/Santiago', hour: 0, minute: 0, day: 6 },
  { timeZone: 'Australia/Lord_Howe', hour: 2, minute: 15, day: 4 },
] as const;
/** After the faults have ended, everything that is due has run within this time. */
const settleMsMax = 90_000;

interface Job {
  readonly cron: string;
  readonly timeZone: string;
  readonly checks: ScheduleChecks;
}

interface Instance {
  readonly process: ClientProcess;
  readonly clock: SkippingClock;
  /** Ends its running jobs for the checks. */
  readonly jobs: Set<(endMs: number) => void>;
}

class JobFailure extends Error {}

/** Rejects with a `Violation`. An odd seed hides the cluster's time, as on etcd. `firstDay` counts from 1 January. */
export async function runYear(seed: bigint, { firstDay = 0, days = 365 } = {}, trace?: Trace): Promise<RunReport> {
  let members: readonly TestMember[] = [];
  await using cluster = await TestCluster.start({ seed, look: (all) => (members = all) });
  // The library warns if it cannot record a result.
  const { emitWarning } = process;
  process.emitWarning = () => {};
  try {
    const counts = await cluster.until(new Year(cluster, members, seed, trace).run(firstDay, days), { within: '10d' });
    return { fingerprint: cluster.fingerprint, simulatedMs: days * dayMs, counts };
  } finally {
    process.emitWarning = emitWarning;
  }
}

class Year {
  readonly #cluster: TestCluster;
  readonly #members: readonly TestMember[];
  readonly #random: Prng;
  readonly #trace: Trace | undefined;
  readonly #isEtcd: boolean;
  readonly #jobs = new Map<string, Job>();
  readonly #instances: Instance[] = [];
  readonly #counts: Record<string, number> = {};
  #skippedMs = 0;
  #fail: (error: unknown) => void = () => {};

  constructor(cluster: TestCluster, members: readonly TestMember[], seed: bigint, trace: Trace | undefined) {
    this.#cluster = cluster;
    this.#members = members;
    this.#random = new Prng(seed, 'year');
    this.#trace = trace;
    this.#isEtcd = (seed & 1n) === 1n;
  }

  async run(firstDay: number, days: number): Promise<Record<string, number>> {
    const failed = new Promise<never>((_, reject) => {
      this.#fail = reject;
    });
    const startMs = Date.UTC(2026, 0, 1 + firstDay, 12);
    this.#random.pick(this.#members).host.jumpWall(this.#random.pick([0, 400 * dayMs, -3 * hourMs]));
    await this.#skipTo(startMs);
    this.#createJobs([startMs, startMs + (days + 70) * dayMs]);
    this.#watchKeys().catch(this.#fail);
    await Promise.race([failed, this.#passDays(startMs + days * dayMs)]);
    return this.#counts;
  }

  get #nowMs(): number {
    return this.#cluster.clock.wallMs() + this.#skippedMs;
  }

  #sleep(ms: number): Promise<void> {
    return sleep(this.#cluster.clock, ms);
  }

  #count(name: string, detail = ''): void {
    this.#counts[name] = (this.#counts[name] ?? 0) + 1;
    this.#trace?.(`${new Date(this.#nowMs).toISOString()} ${name} ${detail}`);
  }

  async #skipTo(timeMs: number): Promise<void> {
    const ms = Math.max(0, timeMs - this.#nowMs);
    this.#skippedMs += ms;
    for (const { host } of this.#members) host.jumpWall(ms);
    // The members learn each other's clocks.
    await this.#sleep(2_000);
    for (const { clock } of this.#instances) clock.skip(ms);
  }

  #createJobs(span: readonly [number, number]): void {
    for (const { timeZone, hour, minute, day: dayOfMonth } of zones) {
      for (const day of ['*', dayOfMonth]) {
        const times = scheduledTimes(
          timeZone,
          (time) => time.hour === hour && time.minute === minute && (day === '*' || time.day === day),
          span,
        );
        const name = `${timeZone.split('/')[1]} ${day === '*' ? 'daily' : 'monthly'}`;
        const [attempts, catchUpMs] = [
          this.#random.pick([1, 3]),
          this.#random.pick([undefined, 12 * hourMs, 3 * dayMs]),
        ];
        const checks = new ScheduleChecks({ name, times, attempts, catchUpMs, skewMs: this.#isEtcd ? 3_100 : 1_100 });
        this.#jobs.set(name, { cron: `${minute} ${hour} ${day} * *`, timeZone, checks });
      }
    }
  }

  async #watchKeys(): Promise<void> {
    for await (const event of this.#cluster.client().watch({ prefix: 'once:' }, { from: 1n })) {
      if (event.type !== 'put' && event.type !== 'delete') continue;
      const [, name = '', suffix = ''] = /^once:([\w ]+)(.*)$/.exec(event.keyText) ?? [];
      this.#jobs.get(name)?.checks.onChange(suffix, event.type === 'put' ? event.kv : undefined, this.#nowMs);
    }
  }

  /** Replaces the instance with a new process. Half of them write the expressions differently, as after a change. */
  async #start(index: number): Promise<void> {
    const [cluster, random] = [this.#cluster, this.#random];
    const process = cluster.process();
    const clock = new SkippingClock(process.clock);
    clock.skip(this.#skippedMs);
    const smallMs = random.between(0, 6_000) - 3_000;
    process.jumpWall(this.#isEtcd ? smallMs : random.pick([0, smallMs, -5 * hourMs, 2 * dayMs, 300 * dayMs]));
    const instance: Instance = { process, clock, jobs: new Set() };
    this.#instances[index] = instance;
    const settings = { endpoints: cluster.endpoints, clock, connect: process.connect };
    const client = onHost(`host-${index}`, () => new Client(settings));
    if (this.#isEtcd) asOnEtcd(client);
    const seconds = random.pick(['', '0 ']);
    const onError = (error: unknown, { kind }: ScheduleFailure): void => {
      const isExpected = error instanceof JobFailure || (error instanceof LeaseError && error.code !== 'internal');
      if (kind === 'stuck' || !isExpected) this.#fail(error);
      this.#count(`reported as ${kind}`, String(error));
    };
    const open = ({ cron, timeZone, checks }: Job): Promise<unknown> => {
      const { name, attempts, catchUpMs: catchUp } = checks.rules;
      const options = { cron: seconds + cron, timeZone, attempts, catchUp, onError, ttl: '5s' };
      return client.schedule(name, options, (job) => this.#job(instance, checks, job));
    };
    await Promise.all([...this.#jobs.values()].map(open));
  }

  async #job({ clock, jobs }: Instance, checks: ScheduleChecks, job: JobContext): Promise<void> {
    const end = checks.onJobStart(job, this.#nowMs);
    this.#count(job.attempt > 1 ? 'further attempts' : 'first attempts', `${checks.rules.name} ${job.occurrence}`);
    jobs.add(end);
    await sleep(clock, this.#random.between(1, 1_000), job.signal);
    jobs.delete(end);
    end(this.#nowMs);
    if (this.#random.chance(0.15)) throw new JobFailure('the job failed');
  }

  async #passDays(endMs: number): Promise<void> {
    const random = this.#random;
    await Promise.all([0, 1, 2].map((index) => this.#start(index)));
    const times = [...new Set([...this.#jobs.values()].flatMap(({ checks }) => checks.rules.times))];
    for (const timeMs of times.filter((each) => each < endMs).sort((a, b) => a - b)) {
      if (timeMs < this.#nowMs) continue;
      await this.#skipTo(timeMs - 6_000);
      const hasFault = random.chance(0.3);
      if (hasFault && random.chance(0.5)) await this.#waitForRun(timeMs + 4_000);
      else await this.#sleep(Math.max(0, timeMs - this.#nowMs + random.between(0, 1_500) - 500));
      if (hasFault && random.chance(0.1)) await this.#stopEverything();
      else if (hasFault) await (random.chance(0.7) ? this.#faultInstance() : this.#faultMembers());
      await this.#sleep(timeMs + 1 - this.#nowMs);
      await this.#settle(hasFault);
    }
  }

  /** On etcd, a run starts by its instance's clock, so a fault at the scheduled time would rarely hit it. */
  async #waitForRun(endMs: number): Promise<void> {
    while (this.#nowMs < endMs && this.#instances.every(({ jobs }) => jobs.size === 0)) await this.#sleep(100);
  }

  async #settle(hadFault: boolean): Promise<void> {
    const all = [...this.#jobs.values()].map(({ checks }) => checks);
    for (const endMs = this.#nowMs + settleMsMax; ; await this.#sleep(250)) {
      const unsettled = all.map((checks) => checks.findUnsettled(this.#nowMs)).find((each) => each !== undefined);
      if (unsettled === undefined && this.#instances.every(({ jobs }) => jobs.size === 0)) break;
      if (this.#nowMs > endMs) throw new Violation('V18', `${unsettled} has neither run nor been recorded as missed`);
    }
    for (const checks of all) for (const outcome of checks.checkSettled(this.#nowMs, hadFault)) this.#count(outcome);
  }

  #kill({ process, jobs }: Instance): void {
    process.kill();
    for (const end of jobs) end(0);
    jobs.clear();
  }

  /** All instances, or all members, are down for hours or days. */
  async #stopEverything(): Promise<void> {
    const [cluster, random] = [this.#cluster, this.#random];
    const ms = random.pick([random.between(1, 20), random.between(20, 100)]) * hourMs + 600_000;
    const stopsMembers = random.chance(0.4);
    this.#count(stopsMembers ? 'outage of the cluster' : 'outage of the instances', `for ${ms} ms`);
    if (stopsMembers) for (const index of [0, 1, 2]) cluster.kill(index);
    else for (const instance of this.#instances) this.#kill(instance);
    await this.#sleep(1_000);
    await this.#skipTo(this.#nowMs + ms);
    if (stopsMembers) for (const index of [0, 1, 2]) cluster.restart(index);
    else await Promise.all([0, 1, 2].map((index) => this.#start(index)));
  }

  /** Prefers an instance that runs a job. */
  async #faultInstance(): Promise<void> {
    const random = this.#random;
    const running = this.#instances.filter(({ jobs }) => jobs.size > 0);
    const instance = random.pick(running.length > 0 ? running : this.#instances);
    const fault = random.pick(['crash', 'pause', 'suspend', 'both', 'requests', 'answers'] as const);
    const name = ['crash', 'pause', 'suspend'].includes(fault) ? fault : 'partition';
    this.#count(`instance ${name}${running.length > 0 ? ' in a run' : ''}`);
    if (fault === 'crash') this.#kill(instance);
    else if (fault === 'pause' || fault === 'suspend') instance.process[fault]();
    else instance.process.isolate(fault);
    await this.#sleep(random.between(300, 12_000));
    if (fault === 'crash') await this.#start(this.#instances.indexOf(instance));
    else if (name === 'partition') instance.process.heal();
    else instance.process.resume({ first: random.pick(['timers', 'messages']) });
  }

  async #faultMembers(): Promise<void> {
    const [cluster, random] = [this.#cluster, this.#random];
    const first = random.chance(0.6) ? (cluster.leader ?? 0) : random.between(0, 2);
    const members = random.chance(0.3) ? [first, (first + 1) % 3] : [first];
    const fault = random.pick(['kill', 'pause', 'isolate'] as const);
    this.#count(members.length === 1 ? `member ${fault}` : 'no majority', `${members}`);
    for (const member of members) cluster[fault](member);
    await this.#sleep(random.between(300, 12_000));
    if (fault === 'isolate') cluster.heal();
    else for (const member of members) cluster[fault === 'kill' ? 'restart' : 'resume'](member);
  }
}
