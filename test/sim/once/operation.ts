/**
 * Four hosts share schedules that are due each minute, on a simulated cluster. One host fails every run or is in a
 * crash loop, responses are lost, and an operator pauses, resumes and runs the jobs at random moments.
 */
import { Prng } from '../../../src/base/prng.ts';
import { Client, type JobContext, LeaseError, type ScheduleFailure } from '../../../src/client/client.ts';
import { sleep } from '../../../src/client/clock.ts';
import { type ClientProcess, TestCluster } from '../../../src/testing/test-cluster.ts';
import { asOnEtcd } from '../../client/as-on-etcd.ts';
import { onHost } from '../../client/on-host.ts';
import type { RunReport, Trace } from '../api/run.ts';
import { Violation } from '../violation.ts';
import { intervalMs, OperationChecks } from './operation-checks.ts';

const hosts = ['sick', 'b', 'c', 'd'];
const jobCount = 6;
/** This long after a fault, every instance is in contact again. */
const recoveryMs = 25_000;
const never = Number.POSITIVE_INFINITY;

interface Instance {
  readonly host: string;
  readonly process: ClientProcess;
  readonly running: Set<{ outcome?: string }>;
  isDead: boolean;
  /** It has reported a failure since its last success. */
  hasFailed?: boolean;
}

class JobFailure extends Error {}

/** Rejects with a `Violation`. An odd seed hides the cluster's time, as on etcd. */
export async function runOperation(
  seed: bigint,
  { minutes = 20, members = 3 } = {},
  trace?: Trace,
): Promise<RunReport> {
  await using cluster = await TestCluster.start({ seed, members });
  // The library warns if it cannot record a result.
  const { emitWarning } = process;
  process.emitWarning = () => {};
  try {
    const counts = await cluster.until(new Operation(cluster, seed, trace).run(minutes), { within: '1d' });
    return { fingerprint: cluster.fingerprint, simulatedMs: minutes * intervalMs, counts };
  } finally {
    process.emitWarning = emitWarning;
  }
}

class Operation {
  readonly #cluster: TestCluster;
  readonly #random: Prng;
  readonly #trace: Trace | undefined;
  readonly #isEtcd: boolean;
  /** Each client first opens this many idle schedules. After 16, its jobs share one watch. */
  readonly #idleCount: number;
  readonly #jobs: readonly (OperationChecks & { readonly catchUp: string | undefined })[];
  readonly #instances = new Map<string, Instance>();
  readonly #counts: Record<string, number> = {};
  readonly #failed = Promise.withResolvers<never>();
  #sickness: 'healthy' | 'always failing' | 'crash loop' = 'healthy';
  #losesResponses = false;
  #calmFromMs = 0;
  #isEnding = false;

  constructor(cluster: TestCluster, seed: bigint, trace: Trace | undefined) {
    const random = new Prng(seed, 'operation');
    this.#cluster = cluster;
    this.#random = random;
    this.#trace = trace;
    this.#isEtcd = (seed & 1n) === 1n;
    this.#idleCount = (seed & 2n) === 2n ? 16 : 0;
    this.#jobs = Array.from({ length: jobCount }, (_, index) =>
      Object.assign(new OperationChecks(`job${index}`, random.pick([1, 3])), {
        catchUp: random.pick([undefined, '3m']),
      }),
    );
  }

  async run(minutes: number): Promise<Record<string, number>> {
    this.#watchRecords().catch(this.#failed.reject);
    await Promise.race([this.#failed.promise, this.#passMinutes(minutes)]);
    return this.#counts;
  }

  get #nowMs(): number {
    return this.#cluster.clock.wallMs();
  }

  get #nextTimeMs(): number {
    return (Math.floor(this.#nowMs / intervalMs) + 1) * intervalMs;
  }

  #sleep(ms: number): Promise<void> {
    return sleep(this.#cluster.clock, ms);
  }

  #count(name: string, detail = ''): void {
    this.#counts[name] = (this.#counts[name] ?? 0) + 1;
    this.#trace?.(`${new Date(this.#nowMs).toISOString()} ${name} ${detail}`);
  }

  /** An error in a callback would be taken for the job's own. */
  #check<T>(check: () => T): T {
    try {
      return check();
    } catch (error) {
      this.#failed.reject(error);
      throw error;
    }
  }

  async #passMinutes(minutes: number): Promise<void> {
    await Promise.all(hosts.map((host) => this.#start(host)));
    const firstMs = this.#nextTimeMs;
    const endMs = firstMs + minutes * intervalMs;
    const operators = this.#jobs.slice(0, jobCount / 2).map((checks) => this.#operate(checks, endMs));
    await Promise.all([this.#injectFaults(endMs), ...operators]);
    [this.#sickness, this.#isEnding] = ['healthy', true];
    await this.#sleep(Math.max(0, this.#calmFromMs - this.#nowMs));
    // The start of this time reports an earlier run that was lost.
    const lastMs = this.#nextTimeMs;
    await this.#sleep(lastMs + recoveryMs - this.#nowMs);
    for (const checks of this.#jobs) {
      for (let timeMs = firstMs; timeMs <= lastMs; timeMs += intervalMs) {
        this.#count(checks.checkFate(timeMs));
      }
    }
  }

  async #watchRecords(): Promise<void> {
    for await (const event of this.#cluster.client().watch({ prefix: 'once:' }, { from: 1n, only: 'put' })) {
      if (event.type !== 'put') continue;
      this.#jobs.find(({ name }) => event.keyText === `once:${name}:last`)?.onRecord(event.kv.text);
    }
  }

  /** While responses are lost, a write is often applied although its call times out. */
  #connect(host: string, process: ClientProcess): Client {
    const options = { endpoints: this.#cluster.endpoints, clock: process.clock, connect: process.connect };
    const client = onHost(host, () => new Client(options));
    const { calls } = (this.#isEtcd ? asOnEtcd(client) : client).clientContext;
    const call = calls.call.bind(calls);
    calls.call = async (name, request, plan, settings) => {
      const response = await call(name, request, plan, settings);
      if (!this.#losesResponses || plan.kind === 'read' || !this.#random.chance(0.3)) return response;
      this.#count('lost responses', `${host} ${name}`);
      throw new LeaseError('timeout', 'the response was lost', { retryable: true, mayHaveApplied: true });
    };
    return client;
  }

  async #start(host: string): Promise<void> {
    const process = this.#cluster.process();
    process.jumpWall(this.#random.between(0, 40) - 20);
    const instance: Instance = { host, process, running: new Set(), isDead: false };
    this.#instances.set(host, instance);
    const client = this.#connect(host, process);
    const open = (checks: OperationChecks & { readonly catchUp: string | undefined }): Promise<unknown> => {
      const onError = (error: unknown, failure: ScheduleFailure): void => {
        if (instance.isDead) return;
        const isExpected = error instanceof JobFailure || (error instanceof LeaseError && error.code !== 'internal');
        if (failure.kind === 'stuck' || !isExpected) {
          this.#failed.reject(error);
          return;
        }
        if (failure.kind === 'failed') instance.hasFailed = true;
        this.#count(`reported as ${failure.kind}`, `${checks.name} ${failure.occurrence} on ${host}: ${error}`);
        this.#check(() => checks.onError(error, failure));
      };
      const { name, attempts, catchUp } = checks;
      const options = { cron: '* * * * *', attempts, catchUp, onError, ttl: '5s', timeout: never };
      return client.schedule(name, options, (job) => this.#job(instance, checks, job));
    };
    const openIdle = (_: unknown, index: number): Promise<unknown> =>
      client.schedule(`idle${index}`, { cron: '@yearly', timeout: never }, () => {});
    await Promise.all([...Array.from({ length: this.#idleCount }, openIdle), ...this.#jobs.map(open)]);
  }

  async #job(instance: Instance, checks: OperationChecks, job: JobContext): Promise<void> {
    const { host, process, running } = instance;
    if (instance.isDead) return await new Promise(() => {});
    const isCalm = this.#nowMs >= this.#calmFromMs;
    const run = this.#check(() => checks.onStart(job, host, this.#nowMs, hosts, isCalm));
    this.#count(job.attempt > 1 ? 'further attempts' : 'first attempts', `${checks.name} ${job.occurrence} on ${host}`);
    const isPunctual = this.#nowMs < Date.parse(job.occurrence) + 2_000;
    if (isCalm && isPunctual) this.#check(() => this.#checkLoad(instance, checks, job));
    running.add(run);
    const sickness = host === 'sick' ? this.#sickness : 'healthy';
    if (sickness === 'crash loop') this.#crashSoon(instance).catch(this.#failed.reject);
    await sleep(process.clock, this.#random.between(2_000, 5_000), job.signal);
    running.delete(run);
    const fails = sickness !== 'healthy' || (!this.#isEnding && this.#random.chance(0.1));
    run.outcome = fails ? 'failed' : 'succeeded';
    instance.hasFailed = fails;
    if (fails) throw new JobFailure('the job failed');
  }

  /** Starts that are on their way count as load too, so the loads need not be exactly even. */
  #checkLoad({ host, running }: Instance, checks: OperationChecks, job: JobContext): void {
    const others = [...this.#instances.values()].filter(
      (each) => each.host !== 'sick' && each.hasFailed !== true && !checks.hasFailedOn(each.host, job),
    );
    const least = Math.min(...others.map((each) => each.running.size));
    if (running.size > least + 2) {
      throw new Violation('V21', `${host} took a run beside ${running.size} others, although a host had only ${least}`);
    }
  }

  #kill(instance: Instance): void {
    instance.isDead = true;
    instance.process.kill();
    for (const run of instance.running) run.outcome = 'failed';
  }

  async #crashSoon(instance: Instance): Promise<void> {
    await this.#sleep(this.#random.between(0, 1_500));
    if (instance.isDead) return;
    this.#count('crashes in a loop');
    this.#kill(instance);
    await this.#start(instance.host);
  }

  /** Most faults begin just before a scheduled time. */
  async #injectFaults(endMs: number): Promise<void> {
    const [cluster, random] = [this.#cluster, this.#random];
    while (this.#nextTimeMs < endMs) {
      await this.#sleep(Math.max(0, this.#nextTimeMs - 1_000 - this.#nowMs));
      if (random.chance(0.4)) this.#sickness = random.pick(['healthy', 'always failing', 'crash loop'] as const);
      await this.#sleep(random.between(500, 1_400));
      const fault = random.pick(['none', 'none', 'none', 'responses', 'instance', 'member', 'outage'] as const);
      if (fault !== 'none') {
        this.#count(`fault: ${fault}`);
        this.#calmFromMs = never;
      }
      if (fault === 'outage') await this.#stopInstances();
      if (fault === 'responses' || fault === 'outage') await this.#loseResponses();
      if (fault === 'instance') await this.#cutOffInstances();
      if (fault === 'member') {
        const member = cluster.leader ?? 0;
        cluster.kill(member);
        await this.#sleep(random.between(300, 12_000));
        cluster.restart(member);
      }
      if (fault !== 'none') this.#calmFromMs = this.#nowMs + recoveryMs;
      await this.#sleep(2_000);
    }
  }

  async #stopInstances(): Promise<void> {
    for (const instance of this.#instances.values()) this.#kill(instance);
    await this.#sleep(this.#random.between(10_000, 260_000));
    for (const host of hosts) this.#start(host).catch(this.#failed.reject);
  }

  async #loseResponses(): Promise<void> {
    this.#losesResponses = true;
    await this.#sleep(this.#random.between(1_000, 15_000));
    this.#losesResponses = false;
  }

  /** Their requests arrive, but get no response, sometimes until after the next time. */
  async #cutOffInstances(): Promise<void> {
    const processes = [...this.#instances.values()]
      .filter(() => this.#random.chance(0.5))
      .map(({ process }) => process);
    for (const process of processes) process.isolate('answers');
    await this.#sleep(this.#random.pick([8_000, 70_000]));
    for (const process of processes) process.heal();
  }

  /** Acts at any moment, or while the instances are starting a run. */
  async #operate(checks: OperationChecks, endMs: number): Promise<void> {
    const random = this.#random;
    const client = this.#connect('operator', this.#cluster.process());
    const wait = (): Promise<void> =>
      this.#sleep(
        random.chance(0.5) ? random.between(0, 90_000) : this.#nextTimeMs - this.#nowMs + random.between(0, 60),
      );
    for (await wait(); this.#nowMs < endMs; await wait()) {
      if (random.chance(0.6)) {
        await this.#runByHand(client, checks);
        continue;
      }
      const forMs = random.pick([undefined, random.between(1_000, 150_000)]);
      const pause = { callMs: this.#nowMs, ackMs: never, resumeMs: never, endMs: never };
      checks.pauses.push(pause);
      await this.#insist('pauses', checks, () => client.job(checks.name).pause({ for: forMs ?? never }));
      [pause.ackMs, pause.resumeMs] = [this.#nowMs, pause.callMs + (forMs ?? never)];
      pause.endMs = this.#nowMs + (forMs ?? never);
      await wait();
      if (random.chance(0.3)) await this.#runByHand(client, checks);
      if (forMs !== undefined && random.chance(0.5)) await this.#sleep(Math.max(0, pause.endMs - this.#nowMs));
      else {
        pause.resumeMs = Math.min(pause.resumeMs, this.#nowMs);
        await this.#insist('resumptions', checks, () => client.job(checks.name).resume());
        pause.endMs = Math.min(pause.endMs, this.#nowMs);
      }
    }
  }

  /** Repeats a command until it succeeds. */
  async #insist(name: string, checks: OperationChecks, command: () => Promise<unknown>): Promise<void> {
    for (;;) {
      try {
        await command();
        return this.#count(name, checks.name);
      } catch (error) {
        if (!(error instanceof LeaseError && error.retryable)) throw error;
        await this.#sleep(500);
      }
    }
  }

  async #runByHand(client: Client, checks: OperationChecks): Promise<void> {
    const random = this.#random;
    const timeMs = Math.floor((this.#nowMs - 100) / intervalMs - random.pick([0, 0, 1, 2, 8, 12])) * intervalMs;
    const [time, force, calledMs] = [checks.of(timeMs), random.chance(0.25), this.#nowMs];
    const subject = `${checks.name} ${new Date(timeMs).toISOString()}`;
    time.requests++;
    if (force) time.forced++;
    this.#count('requests', `${subject}${force ? ' forced' : ''}`);
    const outcomeOf = (attempt: number): string | undefined =>
      time.runs.find(({ job }) => job.attempt === attempt)?.outcome;
    try {
      const { attempt } = await client.job(checks.name).run({ at: new Date(timeMs), force });
      if (outcomeOf(attempt) !== 'succeeded') throw new Violation('F17', `${subject}: run resolved without a success`);
      this.#count('requests that succeeded', subject);
    } catch (error) {
      if (!(error instanceof LeaseError)) throw error;
      const hasSucceeded = time.runs.some(({ outcome }) => outcome === 'succeeded');
      const isJustified =
        error.code === 'invalid_argument'
          ? hasSucceeded && !force
          : error.code === 'job_failed' || calledMs < this.#calmFromMs;
      if (!isJustified) throw new Violation('F17', `${subject}: run rejected without a cause: ${error.message}`);
      this.#count(`requests that ended with ${error.code}`, subject);
    }
  }
}
