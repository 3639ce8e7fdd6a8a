/**
 * Instances with skewed clocks share partitions on a simulated cluster. Each episode is a planned change, whose moves
 * are counted, one faulty instance or partition, whose cost is counted, or a few overlapping faults. After
 * each, all partitions must be owned in time.
 */
import { Prng } from '../../../src/base/prng.ts';
import type { PartitionsOptions } from '../../../src/client/client.ts';
import { sleep } from '../../../src/client/clock.ts';
import { hasCode } from '../../../src/client/errors.ts';
import { decodeInstance } from '../../../src/client/listing/partition-keys.ts';
import { TestCluster } from '../../../src/testing/test-cluster.ts';
import { onHost } from '../../client/on-host.ts';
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
/** For this long after a new instance has crashed, others get partitions only once they have run for the TTL. */
const cautionMs = 5 * 60_000;
/** What V20 allows until the partitions of an instance whose callbacks fail are served by others. */
const passOnMs = 30_000;
/** The longest time for which an instance is avoided after its callbacks have failed, and one check. */
const avoidedMsMax = 24 * 60_000 + 6_000;

type Episode =
  | 'planned change'
  | 'scale-down and deploy'
  | 'crash loop'
  | 'close loop'
  | 'broken instance'
  | 'poisoned partition'
  | 'faults';

function pickEpisode(random: Prng, weights: Partial<Record<Episode, number>>): Episode {
  return random.pick(Object.entries(weights).flatMap(([episode, weight]) => Array(weight).fill(episode)));
}

const longWeights = {
  'planned change': 40,
  'scale-down and deploy': 5,
  'crash loop': 6,
  'close loop': 4,
  'broken instance': 3,
  'poisoned partition': 2,
  faults: 49,
};
const shortWeights = { 'crash loop': 3, 'broken instance': 1, 'poisoned partition': 1, faults: 3 };

/** Rejects with a `Violation`. The lowest four bits of the seed choose the delay, etcd, and the count. */
export async function runPartitions(seed: bigint, length: number | 'one fault', trace?: Trace): Promise<RunReport> {
  const random = new Prng(seed, 'episodes');
  const episodes =
    length === 'one fault'
      ? [pickEpisode(random, shortWeights)]
      : Array.from({ length }, () => pickEpisode(random, longWeights));
  // One member is quicker to simulate, and suffices if none fails.
  const drifts = episodes.includes('faults') ? [0.001, 0, -0.001] : [0.001];
  await using cluster = await TestCluster.start({ seed, members: drifts.length, drifts });
  const startMs = cluster.clock.monotonicMs();
  // The library warns of refusals.
  const { emitWarning } = process;
  process.emitWarning = () => {};
  try {
    const counts = await cluster.until(new Run(cluster, seed, trace).run(episodes), {
      within: episodes.length * 2_000_000,
    });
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
  /** Those that have joined during the current episode. */
  readonly #recent = new Set<Instance>();
  #cautiousUntilMs = 0;
  #serial = 0;

  constructor(cluster: TestCluster, seed: bigint, trace: Trace | undefined) {
    this.#cluster = cluster;
    this.#random = new Prng(seed, 'partitions');
    this.#trace = trace;
    const isEtcd = (seed & 2n) !== 0n;
    const fail = this.#failed.reject;
    this.#world = { cluster, random: this.#random, checks: this.#checks, isEtcd, fail, poisoned: new Set() };
    this.#options = {
      count: [16, 23, 4, 9][Number((seed >> 2n) & 3n)] as number,
      rebalanceDelay: (seed & 1n) === 0n ? 0 : rebalanceDelayMs,
      ttl: ttlMs,
    };
  }

  run(episodes: readonly Episode[]): Promise<Record<string, number>> {
    return Promise.race([this.#failed.promise, this.#runEpisodes(episodes)]);
  }

  async #runEpisodes(episodes: readonly Episode[]): Promise<Record<string, number>> {
    await Promise.all([this.#join(), this.#join(), this.#join()]);
    await this.#expectSettled(handOverMs);
    await this.#sleep(ttlMs);
    for (const episode of episodes) {
      const hasSeveral = this.#instances.size > 1;
      this.#recent.clear();
      if (episode === 'planned change') await this.#plannedChange();
      else if (episode === 'scale-down and deploy' && hasSeveral) await this.#scaleDownAndDeploy();
      else if (episode === 'crash loop' && hasSeveral) await this.#crashLoop();
      else if (episode === 'close loop') await this.#closeLoop();
      else if (episode === 'broken instance' && hasSeveral) await this.#brokenInstance();
      else if (episode === 'poisoned partition') await this.#poisonedPartition();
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
  async #join(host = 'shared'): Promise<Instance> {
    const instance = onHost(host, () => new Instance(this.#world, `instance ${++this.#serial}`));
    while (!(await this.#tryJoin(instance, this.#options))) await this.#sleep(1_000);
    this.#instances.add(instance);
    this.#recent.add(instance);
    return instance;
  }

  async #tryJoin(instance: Instance, options: PartitionsOptions): Promise<boolean> {
    const onError: PartitionsOptions['onError'] = (error, { partition }) => {
      this.#count('reported errors', `${instance.name} ${partition ?? ''} ${error}`);
      if (partition === undefined && this.#recent.has(instance)) this.#noteLossOfNewInstance();
    };
    try {
      await instance.join({ ...options, onError });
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

  #kill(instance: Instance): void {
    this.#instances.delete(instance);
    instance.kill();
  }

  /** The others notice it when its key has expired, which an outage can put off. */
  #noteLossOfNewInstance(): void {
    this.#cautiousUntilMs = this.#cluster.clock.monotonicMs() + 4 * ttlMs + recoveryMs + cautionMs;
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
    const isCautious = this.#cluster.clock.monotonicMs() < this.#cautiousUntilMs;
    const change = this.#random.pick([
      ...(size < instancesMax ? ['join'] : []),
      ...(size > 1 ? ['departure'] : []),
      ...(size > 1 && rebalanceDelay > 0 && !isCautious ? ['stop, then start', 'start, then stop'] : []),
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
    const waitMs = change === 'join' && isCautious ? ttlMs : 0;
    await this.#expectSettled(change.includes('then') ? handOverMs - rebalanceDelay : handOverMs + waitMs);
    await this.#sleep(rebalanceDelay + ttlMs + handOverMs);
    const moves = this.#checks.starts - starts;
    if (moves !== expected) throw new Violation('V19', `${change} moved ${moves} partitions, not ${expected}`);
  }

  /** One instance leaves, and then the others are replaced, each after its successor has started. */
  async #scaleDownAndDeploy(): Promise<void> {
    const { count, rebalanceDelay } = this.#options;
    const random = this.#random;
    // A successor that has to wait for the TTL is not there in time.
    if (this.#cluster.clock.monotonicMs() < this.#cautiousUntilMs) return await this.#plannedChange();
    this.#count('scale-down and deploy');
    let [unownedMs, isMeasuring] = [0, true];
    const measure = async (): Promise<void> => {
      for (; isMeasuring; await this.#sleep(50)) if (this.#checks.running.length < count) unownedMs += 50;
    };
    const measured = measure();
    await this.#leave(this.#pick());
    await this.#sleep(random.between(0, rebalanceDelay));
    for (const old of [...this.#instances]) {
      await this.#join();
      await this.#sleep(random.between(0, 2_000));
      await this.#leave(old);
      await this.#sleep(random.pick([0, random.between(0, rebalanceDelay / 2)]));
    }
    await this.#expectSettled(handOverMs);
    await this.#sleep(rebalanceDelay + ttlMs + handOverMs);
    isMeasuring = false;
    await measured;
    // Each of the departures hands partitions over.
    if (unownedMs > rebalanceDelay + (this.#instances.size + 1) * handOverMs) {
      throw new Violation('V19', `a scale-down and a deploy left partitions unowned for ${unownedMs} ms`);
    }
  }

  /** Checks at intervals that these instances work on at least `least` partitions. */
  async #expectServed(owners: readonly Instance[], least: number, forMs: number, cause: string): Promise<void> {
    for (let waitedMs = 0; waitedMs <= forMs; waitedMs += 250) {
      const shares = this.#checks.shares(owners.map(({ name }) => name));
      if (shares.reduce((sum, share) => sum + share) < least) {
        throw new Violation('V20', `beside ${cause}, the healthy instances serve ${shares}, and not ${least} in all`);
      }
      await this.#sleep(250);
    }
  }

  /** Kills the instance, and then each of its restarts before it has run for the TTL. Resolves between two of them. */
  async #restartUntil(first: Instance, endMs: number, lifeMs: number, gapMs: number): Promise<void> {
    for (let instance = first; ; await this.#sleep(lifeMs)) {
      this.#kill(instance);
      await this.#sleep(gapMs);
      this.#noteLossOfNewInstance();
      if (this.#cluster.clock.monotonicMs() >= endMs) return;
      instance = await this.#join();
    }
  }

  /** One of the instances begins to crash, or a new one does. It may cost one share, and soon nothing. */
  async #crashLoop(): Promise<void> {
    const { count, rebalanceDelay } = this.#options;
    const random = this.#random;
    const lifeMs = random.pick([random.between(20, 500), random.between(500, ttlMs - 500)]);
    const gapMs = random.pick([random.between(300, 1_000), random.between(1_000, 2 * ttlMs)]);
    const isNew = random.chance(0.5) && this.#instances.size < instancesMax;
    const first = isNew ? await this.#join() : this.#pick();
    this.#count('crash loop', `${first.name} lives ${lifeMs} ms, and is down for ${gapMs} ms`);
    const healthy = [...this.#instances].filter((each) => each !== first);
    // Its first restart may get the share too, and has expired after this time.
    const costMs = gapMs + 2 * lifeMs + ttlMs + rebalanceDelay + stopMsMax + 2 * handOverMs;
    const check = async (): Promise<void> => {
      await this.#expectServed(healthy, count - Math.ceil(count / (healthy.length + 1)), costMs, 'a crash loop');
      await this.#expectServed(healthy, count, 4 * ttlMs, 'a lasting crash loop');
    };
    const endMs = this.#cluster.clock.monotonicMs() + costMs + 4 * ttlMs;
    const loop = this.#sleep(isNew ? lifeMs : 0).then(() => this.#restartUntil(first, endMs, lifeMs, gapMs));
    await Promise.all([loop, check()]);
    await this.#join();
    await this.#expectSettled(ttlMs + handOverMs);
    await this.#sleep(rebalanceDelay + ttlMs + handOverMs);
  }

  /** The only instance of a host closes, and so does each restart within the delay. Their gaps share one delay. */
  async #closeLoop(): Promise<void> {
    const { count, rebalanceDelay } = this.#options;
    // Without a delay, each restart gets a share.
    if (rebalanceDelay === 0) return await this.#plannedChange();
    const lifeMs = this.#random.pick([
      this.#random.between(20, 500),
      this.#random.between(500, rebalanceDelay - 1_000),
    ]);
    const gapMs = this.#random.between(2_000, rebalanceDelay);
    this.#count('close loop', `each lives ${lifeMs} ms, and is down for ${gapMs} ms`);
    const healthy = [...this.#instances];
    let instance = await this.#join('looping');
    await this.#expectSettled(ttlMs + handOverMs);
    for (let downMs = 0; downMs < rebalanceDelay + 3 * gapMs; downMs += gapMs) {
      await this.#leave(instance);
      if (downMs < rebalanceDelay + handOverMs) await this.#sleep(gapMs);
      else await this.#expectServed(healthy, count, gapMs, 'a lasting loop of joins and closes');
      instance = await this.#join('looping');
      await this.#sleep(lifeMs);
    }
    await this.#leave(instance);
    await this.#expectSettled(handOverMs);
    await this.#sleep(rebalanceDelay + ttlMs + handOverMs);
  }

  /** All callbacks of one instance fail. The others keep their partitions, and take its share. */
  async #brokenInstance(): Promise<void> {
    const { count } = this.#options;
    const broken = this.#pick();
    const healthy = [...this.#instances].filter((each) => each !== broken);
    const [share = 0] = this.#checks.shares([broken.name]);
    this.#count('broken instance', broken.name);
    broken.isBroken = true;
    broken.failFaultyCallbacks();
    await this.#expectServed(healthy, count - share, passOnMs, 'an instance whose callbacks fail');
    await this.#expectServed(healthy, count, 140_000, 'an instance whose callbacks keep failing');
    broken.isBroken = false;
    await this.#expectRecovered();
  }

  /** One partition fails in every instance. It must back off, and leave the others alone. */
  async #poisonedPartition(): Promise<void> {
    const { poisoned } = this.#world;
    const { starts, startsOf } = this.#checks;
    const partition = this.#random.between(0, this.#options.count - 1);
    const before = startsOf.get(partition) as number;
    this.#count('poisoned partition', String(partition));
    poisoned.add(partition);
    for (const instance of this.#instances) instance.failFaultyCallbacks();
    await this.#sleep(150_000);
    const attempts = (startsOf.get(partition) as number) - before;
    const moves = this.#checks.starts - starts - attempts;
    // At the shortest, the pauses are 0.5, 1, 2, 4 and 8 s, and then 15 s. Each instance may skip one.
    if (attempts > 5 + 9 + this.#instances.size || attempts < 5 || moves > 1) {
      throw new Violation('V20', `a partition that fails everywhere ran ${attempts} times, and moved ${moves} others`);
    }
    poisoned.clear();
    await this.#expectRecovered();
  }

  /** Waits until no instance reports failures any more, and the shares are equal again. */
  async #expectRecovered(): Promise<void> {
    const { count, rebalanceDelay } = this.#options;
    await using client = this.#cluster.client();
    for (let waitedMs = 0; ; waitedMs += 5_000) {
      await this.#sleep(5_000);
      const { items } = await client.list({ prefix: `partitions:group/${count}/instance:` });
      if (items.every(({ bytes }) => decodeInstance(bytes, count).error === undefined)) break;
      if (waitedMs > avoidedMsMax) throw new Violation('V20', 'an instance that works again is still avoided');
    }
    await this.#expectSettled(handOverMs);
    await this.#sleep(rebalanceDelay + stopMsMax + handOverMs);
  }

  /** A sickness lasts until the partitions have settled in spite of it. */
  async #faults(): Promise<void> {
    const random = this.#random;
    const healthy = [...this.#instances];
    const take = (): Instance => healthy.splice(healthy.indexOf(this.#pick(healthy)), 1)[0] as Instance;
    const sick = healthy.length > 1 && random.chance(0.3) ? take() : undefined;
    const faults: (() => Promise<unknown>)[] = [];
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
    const [fault, ms] = [this.#random.pick([...faults, 'crash loop', 'lost responses'] as const), this.#faultMs()];
    this.#count(`instance ${fault}`, `${instance.name} for ${ms} ms`);
    if (fault === 'callback failure') return instance.failCallback();
    if (fault === 'clock jump') return process.jumpWall(this.#random.pick([-ms, ms]));
    if (fault === 'crash loop') {
      await this.#restartUntil(instance, this.#cluster.clock.monotonicMs() + ms, 300, 500);
      return void (await this.#join());
    }
    if (fault === 'crash') this.#kill(instance);
    else if (fault === 'lost responses') instance.losesResponses = true;
    else if (fault === 'restart') await this.#leave(instance);
    else if (fault === 'partition') process.isolate(this.#random.pick(['both', 'requests', 'answers'] as const));
    else process[fault]();
    await this.#sleep(ms);
    if (fault === 'partition') process.heal();
    else if (fault === 'lost responses') instance.losesResponses = false;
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
