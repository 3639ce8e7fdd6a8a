/**
 * A run of the API simulation in which holders of HTTP locks contend with the library's and Go's, under two faults at a
 * time. Each lock has one holder by each client's own deadline, and its tokens rise. Afterwards, all locks are free.
 */
import { Prng } from '../../../../src/base/prng.ts';
import { LeaseError } from '../../../../src/client/errors.ts';
import { Violation } from '../../violation.ts';
import { Cluster } from '../cluster.ts';
import { type FaultKind, faults, writeScannedKeys } from '../faults.ts';
import { emptyHistory } from '../history.ts';
import type { RunReport, Trace } from '../run.ts';
import { Stub } from '../stub.ts';
import { marginMs } from '../unused-locks/usage.ts';
import { Beliefs } from './beliefs.ts';
import { contendAsGo, contendByHttp, contendByLibrary, ttlMsMax } from './contenders.ts';
import { HttpLock } from './http-lock.ts';

const faultsMs = 40_000;
const recoveryMsMax = 120_000;
const contenders = [contendByHttp, contendByHttp, contendByHttp, contendByLibrary, contendAsGo];

/** Rejects with a `Violation` if a guarantee does not hold. */
export async function runHttpLocks(seed: bigint, trace?: Trace): Promise<RunReport> {
  const run = new Run(seed, trace);
  // The library warns of the waits that the faults delay.
  const { emitWarning } = process;
  process.emitWarning = () => {};
  try {
    return await run.cluster.driver.until(run.run(), faultsMs + recoveryMsMax);
  } catch (error) {
    if (!(error instanceof LeaseError && error.code === 'timeout')) throw error;
    throw new Violation('V9', `the clients had not finished ${recoveryMsMax / 1_000} s after the faults`);
  } finally {
    run.cluster.stop();
    process.emitWarning = emitWarning;
  }
}

class Run {
  readonly cluster: Cluster;
  readonly #random: Prng;
  readonly #trace: Trace | undefined;
  readonly #stubs: Stub[] = [];
  readonly #activeFaults = new Set<FaultKind>();
  readonly #counts: Record<string, number> = {};

  constructor(seed: bigint, trace: Trace | undefined) {
    this.#random = new Prng(seed, 'HTTP locks');
    this.#trace = trace;
    this.cluster = new Cluster(seed, this.#random.pick([3, 3, 3, 5]));
  }

  async run(): Promise<RunReport> {
    const { cluster } = this;
    await writeScannedKeys(this.#newStub());
    const stop = new AbortController();
    const locks = ['a', 'b'].map((name) => new Beliefs(cluster, name));
    const clients = locks.flatMap((beliefs) =>
      contenders.map((contend) => contend({ stub: this.#newStub(), beliefs, stop: stop.signal, count: this.#count })),
    );
    const injection = Promise.all([this.#injectFaults(), this.#injectFaults()]).then(() => stop.abort());
    await Promise.all([injection, ...clients]);
    for (const beliefs of locks) await this.#expectFree(beliefs);
    return { fingerprint: cluster.timeline.fingerprint, simulatedMs: cluster.nowMs, counts: this.#counts };
  }

  async #injectFaults(): Promise<void> {
    const { cluster } = this;
    const random = this.#random;
    while (cluster.nowMs < faultsMs) {
      await cluster.sleep(random.between(0, 5_000));
      const kind = random.pick((Object.keys(faults) as FaultKind[]).filter((each) => !this.#activeFaults.has(each)));
      const member = (random.chance(0.25) ? cluster.primary : undefined) ?? random.pick(cluster.members);
      const ms = random.between(200, 7_000);
      this.#count(kind);
      this.#trace?.(`${(cluster.nowMs / 1_000).toFixed(3)} s ${kind} on ${member.plan.name} for ${ms} ms`);
      this.#activeFaults.add(kind);
      await faults[kind]({ cluster, random, history: emptyHistory(), stubs: this.#stubs, member }, ms);
      this.#activeFaults.delete(kind);
    }
  }

  /** Nobody renews the keys that failed calls have left, so they all expire together. */
  async #expectFree(beliefs: Beliefs): Promise<void> {
    const stub = this.#newStub();
    const endMs = this.cluster.nowMs + ttlMsMax + marginMs;
    for (; ; await this.cluster.sleep(500)) {
      const lock = await HttpLock.acquire(stub, { name: beliefs.name, ttlMs: ttlMsMax, waitMs: 0 });
      if (typeof lock !== 'string') return void beliefs.check('HTTP', lock);
      if (this.cluster.nowMs > endMs) throw new Violation('V14', `all clients have left ${beliefs.name}, but ${lock}`);
    }
  }

  readonly #count = (event: string): void => {
    this.#counts[event] = (this.#counts[event] ?? 0) + 1;
  };

  #newStub(): Stub {
    const stub = new Stub(this.cluster, this.#random.fork(`client ${this.#stubs.length}`));
    this.#stubs.push(stub);
    return stub;
  }
}
