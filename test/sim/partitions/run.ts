/**
 * Instances with skewed clocks share partitions on a simulated cluster. Each episode is either a planned change, whose
 * moves are counted, or a few overlapping faults. After each, all partitions must be owned in time.
 */
import { Prng } from '../../../src/base/prng.ts';
import type { PartitionsOptions } from '../../../src/client/client.ts';
import { sleep } from '../../../src/client/clock.ts';
import { hasCode } from '../../../src/client/errors.ts';
import { TestCluster } from '../../../src/testing/test-cluster.ts';
import type { RunReport, Trace } from '../api/run.ts';
import { Violation } from '../violation.ts';
import { PartitionChecks } from './checks.ts';
import { Instance, stopMsMax, type World } from './instance.ts';

const ttlMs = 5_000;
const rebalanceDelayMs = 12_000;
/** What V19 allows besides the TTL, the delay, and the time that callbacks take to end. */
const recoveryMs = 20_000;
/** An instance whose calls are refused leaves after its next check, the client's timeout and a backoff. */
const refusedMs = 5_000 + 5_000 + 3_000;
/** Without faults, no timer is involved. */
const handOverMs = 1_000;
const instancesMax = 7;

/** Rejects with a `Violation`. The lowest four bits of the seed choose the delay, etcd, and the count. */
export async function runPartitions(seed: bigint, episodes: number, trace?: Trace): Promise<RunReport> {
  await using cluster = await TestCluster.start({ seed, drifts: [0.001, 0, -0.001] });
  const startMs = cluster.clock.monotonicMs();
  // The library warns of refusals.
  const { emitWarning } = process;
  process.emitWarning = () => {};
  try {
    const counts = await cluster.until(new Run(cluster, seed, trace).run(episodes), { within: episodes * 300_000 });
    return { fingerprint: cluster.fingerprint, simulatedMs: cluster.clock.monotonicMs() - startMs, counts };
  } finally {
    process.emitWarning = emitWarning;
  }
}

class Run {
  readonly #cluster: TestCluster;
  readonly #random: Prng;
  readonly #checks = new PartitionChecks();
  readonly #failed = Promise.withResolvers<never>();
  readonly #world: World;
  readonly #trace: Trace | undefined;
  readonly #options: PartitionsOptions & { readonly rebalanceDelay: number };
  /** Those that have joined, and are not leaving. Oldest first, unless one has joined again. */
  readonly #instances = new Set<Instance>();
  readonly #counts: Record<string, number> = {};
  #serial = 0;

  constructor(cluster: TestCluster, seed: bigint, trace: Trace | undefined) {
    this.#cluster = cluster;
    this.#random = new Prng(seed, 'partitions');
    this.#trace = trace;
    const isEtcd = (seed & 2n) !== 0n;
    this.#world = { cluster, random: this.#random, checks: this.#checks, isEtcd, fail: this.#failed.reject };
    this.#options = {
      count: [16, 23, 4, 9][Number((seed >> 2n) & 3n)] as number,
      rebalanceDelay: (seed & 1n) === 0n ? 0 : rebalanceDelayMs,
      ttl: ttlMs,
      onError: (error, { partition }) => this.#count('reported errors', `${partition ?? ''} ${error}`),
    };
  }

  run(episodes: number): Promise<Record<string, number>> {
    return Promise.race([this.#failed.promise, this.#runEpisodes(episodes)]);
  }

  async #runEpisodes(episodes: number): Promise<Record<string, number>> {
    await Promise.all([this.#join(), this.#join(), this.#join()]);
    await this.#expectSettled(handOverMs);
    for (let episode = 0; episode < episodes; episode++) {
      if (this.#random.chance(0.4)) await this.#plannedChange();
      else await this.#faults();
    }
    await Promise.all([...this.#instances].map((instance) => this.#leave(instance)));
    return { ...this.#counts, 'callbacks started': this.#checks.starts };
  }

  #sleep(ms: number): Promise<void> {
    return sleep(this.#cluster.clock, ms);
  }

  #count(name: string, detail = ''): void {
    this.#counts[name] = (this.#counts[name] ?? 0) + 1;
    this.#trace?.(`${(this.#cluster.clock.monotonicMs() / 1_000).toFixed(2)} ${name} ${detail}`);
  }

  /** Prefers the oldest instance, which writes the plan. */
  #pick(among: readonly Instance[] = [...this.#instances]): Instance {
    return this.#random.chance(0.4) ? (among[0] as Instance) : this.#random.pick(among);
  }

  /** Tries again while an instance with another count is in the group. */
  async #join(): Promise<void> {
    const instance = new Instance(this.#world, `instance ${++this.#serial}`);
    while (!(await this.#tryJoin(instance, this.#options))) await this.#sleep(1_000);
    this.#instances.add(instance);
  }

  async #tryJoin(instance: Instance, options: PartitionsOptions): Promise<boolean> {
    try {
      await instance.join(options);
      return true;
    } catch (error) {
      if (!hasCode(error, 'invalid_argument')) throw error;
      return false;
    }
  }

  #leave(instance: Instance): Promise<void> {
    this.#instances.delete(instance);
    return instance.close();
  }

  /** Waits until the healthy instances own all partitions in equal shares. */
  async #expectSettled(allowanceMs: number): Promise<void> {
    const { count, rebalanceDelay } = this.#options;
    const limitMs = allowanceMs + rebalanceDelay + stopMsMax;
    const owners = [...this.#instances].filter(({ sickness }) => sickness !== 'refused').map(({ name }) => name);
    let waitedMs = 0;
    for (; !this.#checks.isSettled(owners, count); waitedMs += 100) {
      if (waitedMs >= limitMs) {
        throw new Violation('V19', `after ${limitMs} ms, the shares of ${count} are ${this.#checks.shares(owners)}`);
      }
      await this.#sleep(100);
      this.#checks.checkSignals();
    }
    this.#count(`settled within ${Math.ceil(Math.max(1, waitedMs - rebalanceDelay) / 5_000) * 5} s and the delay`);
  }

  /** A join, a departure or, with a delay, a replacement in either order. Only the necessary partitions may move. */
  async #plannedChange(): Promise<void> {
    const { count, rebalanceDelay } = this.#options;
    const { size } = this.#instances;
    const change = this.#random.pick([
      ...(size < instancesMax ? ['join'] : []),
      ...(size > 1 ? ['departure'] : []),
      ...(size > 1 && rebalanceDelay > 0 ? ['stop, then start', 'start, then stop'] : []),
    ]);
    const leaving = this.#pick();
    const [share] = this.#checks.shares([leaving.name]);
    const expected = change === 'join' ? Math.floor(count / (size + 1)) : share;
    const { starts } = this.#checks;
    this.#count(change, change === 'join' ? '' : leaving.name);
    const [join, leave] = [() => this.#join(), () => this.#leave(leaving)];
    await (change === 'join' || change === 'start, then stop' ? join() : leave());
    if (change.includes('then')) {
      await this.#sleep(this.#random.between(0, rebalanceDelay - stopMsMax - handOverMs));
      await (change === 'start, then stop' ? leave() : join());
    }
    await this.#expectSettled(change.includes('then') ? handOverMs - rebalanceDelay : handOverMs);
    await this.#sleep(rebalanceDelay + stopMsMax + handOverMs);
    const moves = this.#checks.starts - starts;
    if (moves !== expected) throw new Violation('V19', `${change} moved ${moves} partitions, not ${expected}`);
  }

  /** A sickness lasts until the partitions have settled in spite of it. */
  async #faults(): Promise<void> {
    const random = this.#random;
    const healthy = [...this.#instances];
    const take = (): Instance => healthy.splice(healthy.indexOf(this.#pick(healthy)), 1)[0] as Instance;
    const sick = healthy.length > 1 && random.chance(0.3) ? take() : undefined;
    const faults: (() => Promise<void>)[] = [];
    for (let n = random.between(1, 3); n > 0 && healthy.length > 0; n--) {
      const instance = take();
      faults.push(() => this.#faultInstance(instance));
    }
    if (random.chance(0.4)) faults.push(() => this.#faultMembers());
    if (random.chance(0.3) && this.#instances.size < instancesMax) faults.push(() => this.#join());
    if (random.chance(0.3)) faults.push(() => this.#joinWithOtherCount());
    this.#checks.mayLoseLocks = true;
    if (sick !== undefined) {
      sick.sickness = random.pick(['silent', 'refused'] as const);
      this.#count(`instance ${sick.sickness}`, sick.name);
    }
    await Promise.all(faults.map((fault) => this.#sleep(random.between(0, 6_000)).then(fault)));
    await this.#expectSettled(ttlMs + recoveryMs + (sick?.sickness === 'refused' ? refusedMs : 0));
    sick?.recover();
    // The shares can look right before a lease that was given up has expired.
    await this.#sleep(ttlMs + recoveryMs + this.#options.rebalanceDelay + stopMsMax);
    await this.#expectSettled(-this.#options.rebalanceDelay - stopMsMax);
    this.#checks.mayLoseLocks = false;
  }

  #faultMs(): number {
    return this.#random.pick([this.#random.between(300, ttlMs), this.#random.between(ttlMs, 4 * ttlMs)]);
  }

  async #faultInstance(instance: Instance): Promise<void> {
    const { process } = instance;
    const faults = ['crash', 'restart', 'pause', 'suspend', 'partition', 'clock jump', 'callback failure'] as const;
    const [fault, ms] = [this.#random.pick(faults), this.#faultMs()];
    this.#count(`instance ${fault}`, `${instance.name} for ${ms} ms`);
    if (fault === 'callback failure') return instance.failCallback();
    if (fault === 'clock jump') return process.jumpWall(this.#random.pick([-ms, ms]));
    if (fault === 'crash') {
      this.#instances.delete(instance);
      instance.kill();
    } else if (fault === 'restart') await this.#leave(instance);
    else if (fault === 'partition') process.isolate(this.#random.pick(['both', 'requests', 'answers'] as const));
    else process[fault]();
    await this.#sleep(ms);
    if (fault === 'partition') process.heal();
    else if (fault === 'pause' || fault === 'suspend') {
      process.resume({ first: this.#random.pick(['timers', 'messages']) });
    } else await this.#join();
  }

  async #faultMembers(): Promise<void> {
    const cluster = this.#cluster;
    const first = this.#random.chance(0.6) ? (cluster.leader ?? 0) : this.#random.between(0, 2);
    const members = this.#random.chance(0.3) ? [first, (first + 1) % 3] : [first];
    const [fault, ms] = [this.#random.pick(['kill', 'pause', 'isolate'] as const), this.#faultMs()];
    this.#count(members.length === 1 ? `member ${fault}` : 'no majority', `${members} for ${ms} ms`);
    for (const member of members) cluster[fault](member);
    await this.#sleep(ms);
    if (fault === 'isolate') cluster.heal();
    else for (const member of members) cluster[fault === 'kill' ? 'restart' : 'resume'](member);
    while (cluster.leader === undefined) await this.#sleep(100);
  }

  /** It can join only while no other instance is in the group. */
  async #joinWithOtherCount(): Promise<void> {
    const instance = new Instance(this.#world, `instance ${++this.#serial}`);
    const hasJoined = await this.#tryJoin(instance, { ...this.#options, count: this.#options.count + 1 });
    this.#count(hasJoined ? 'other count joined' : 'other count rejected', instance.name);
    if (hasJoined) await this.#sleep(1_000);
    await instance.close();
  }
}
