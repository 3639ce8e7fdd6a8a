/** One process of an application that uses `client.partitions`, with the faults that only its transport can have. */
import type { Prng } from '../../../src/base/prng.ts';
import { Client, type Partitions, type PartitionsOptions } from '../../../src/client/client.ts';
import { sleep } from '../../../src/client/clock.ts';
import { CallFailure, grpcCodes } from '../../../src/client/errors.ts';
import type { Connect } from '../../../src/client/transport/channel.ts';
import type { ClientProcess, TestCluster } from '../../../src/testing/test-cluster.ts';
import { asOnEtcd } from '../../client/as-on-etcd.ts';
import type { PartitionChecks, Run } from './checks.ts';

/** The longest time that a callback takes to end after its signal has aborted. */
export const stopMsMax = 3_000;

export interface World {
  readonly cluster: TestCluster;
  readonly random: Prng;
  readonly checks: PartitionChecks;
  readonly isEtcd: boolean;
  readonly fail: (error: unknown) => void;
  /** The partitions whose callback fails in every instance. */
  readonly poisoned: Set<number>;
}

export class Instance {
  readonly name: string;
  readonly process: ClientProcess;
  /** `silent`: its watches deliver nothing. `refused`: only its renewals and watches work. */
  sickness: 'silent' | 'refused' | undefined;
  /** Some of its calls take effect, and then fail. */
  losesResponses = false;
  /** All its callbacks fail. */
  isBroken = false;
  readonly #world: World;
  readonly #client: Client;
  /** Aborting one makes its callback throw. */
  readonly #runs = new Map<Run, AbortController>();
  #partitions: Partitions | undefined;
  #hasFailed = false;
  #isKilled = false;

  /** Its wall clock is up to a day off, and both clocks drift by up to 0.1 %. */
  constructor(world: World, name: string) {
    const { cluster, random, isEtcd } = world;
    this.name = name;
    this.#world = world;
    this.process = cluster.process({ drift: random.between(-10, 10) / 10_000 });
    this.process.jumpWall(random.between(-86_400_000, 86_400_000));
    const client = new Client({ endpoints: cluster.endpoints, clock: this.process.clock, connect: this.#connect });
    this.#client = isEtcd ? asOnEtcd(client) : client;
  }

  async join(options: PartitionsOptions): Promise<void> {
    this.#partitions = await this.#client.partitions('group', { timeout: Infinity, ...options }, (context) =>
      this.#work({ owner: this.name, count: options.count, context }),
    );
  }

  async close(): Promise<void> {
    await this.#partitions?.close();
    await this.#client.close();
  }

  kill(): void {
    this.#isKilled = true;
    this.process.kill();
    for (const run of this.#runs.keys()) this.#world.checks.onEnd(run);
  }

  /** Makes one callback throw. Only the first call does, so that the backoff stays at its minimum. */
  failCallback(): void {
    if (!this.#hasFailed) this.#runs.values().next().value?.abort();
    this.#hasFailed = true;
  }

  /** Makes the running callbacks throw that would fail if they started now. */
  failFaultyCallbacks(): void {
    for (const [run, failure] of this.#runs) if (this.#mustFail(run)) failure.abort();
  }

  #mustFail({ context }: Run): boolean {
    return this.isBroken || this.#world.poisoned.has(context.partition);
  }

  /** A watch that has dropped events must start again. */
  recover(): void {
    if (this.sickness !== undefined) this.process.disconnect();
    this.sickness = undefined;
  }

  async #work(run: Run): Promise<void> {
    const { checks, random, fail } = this.#world;
    if (this.#isKilled) return;
    try {
      checks.onStart(run);
    } catch (error) {
      fail(error);
    }
    if (this.#mustFail(run)) {
      checks.onEnd(run);
      throw new Error('the callback cannot start');
    }
    const failure = new AbortController();
    this.#runs.set(run, failure);
    await new Promise((resolve) => {
      for (const signal of [run.context.signal, failure.signal]) signal.addEventListener('abort', resolve);
    });
    await sleep(this.process.clock, random.pick([0, random.between(1, 200), random.between(1, stopMsMax)]));
    this.#runs.delete(run);
    checks.onEnd(run);
    if (failure.signal.aborted) throw new Error('the callback failed');
  }

  readonly #connect: Connect = (endpoint) => {
    const channel = this.process.connect(endpoint);
    return {
      endpoint,
      ready: (...args) => channel.ready(...args),
      close: () => channel.close(),
      unary: async (...args) => {
        if (this.sickness === 'refused') {
          throw new CallFailure(grpcCodes.resourceExhausted, 'etcdserver: too many requests', true);
        }
        const response = await channel.unary(...args);
        if (!this.losesResponses || this.#world.random.chance(0.6)) return response;
        throw new CallFailure(grpcCodes.unavailable, 'the connection was reset', true);
      },
      stream: (path, metadata, sink) =>
        channel.stream(path, metadata, {
          end: (failure) => sink.end(failure),
          message: (bytes) => {
            if (this.sickness !== 'silent' || !path.includes('Watch')) sink.message(bytes);
          },
        }),
    };
  };
}
