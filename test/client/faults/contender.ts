/**
 * A simulated client that repeatedly acquires the lock, holds it for a while, checks it before each write to the store,
 * and releases it. It uses only its process's clock, so it pauses with the process.
 */
import type { Prng } from '../../../src/base/prng.ts';
import type { Client } from '../../../src/client/client.ts';
import { type Clock, sleep } from '../../../src/client/clock.ts';
import { LeaseError } from '../../../src/client/errors.ts';
import type { ClientProcess } from '../../../src/testing/test-cluster.ts';
import { asOnEtcd } from '../as-on-etcd.ts';
import { appearsHeld, type Checks } from './checks.ts';
import { acquireByKind, type Hold, type HoldRequest } from './hold.ts';
import { acquireNaively } from './naive.ts';
import { acquireAsGo } from './neighbors.ts';
import type { CheckMethod, ContenderPlan, Kind } from './plan.ts';

/** Most writes are fast, but some are delayed in flight. */
const writeMsMax = 5;
const delayedWriteMsMax = 3_000;

export class Contender {
  readonly name: string;
  readonly plan: ContenderPlan;
  readonly process: ClientProcess;
  readonly #clock: Clock;
  readonly #kind: Kind;
  readonly #limit: number | undefined;
  readonly #prng: Prng;
  readonly #checks: Checks;
  readonly #hasNeighbors: boolean;
  readonly #stop = new AbortController();
  client: Client;
  /** The hold that it has acquired and not yet released. */
  hold: Hold | undefined;
  running = true;
  dead = false;
  /** Until this time, a signal that depends on a timer may be late. */
  graceUntilMs = -1;
  holds = 0;
  writes = 0;

  constructor(
    name: string,
    plan: ContenderPlan,
    options: {
      process: ClientProcess;
      kind: Kind;
      limit: number | undefined;
      prng: Prng;
      checks: Checks;
      hasNeighbors: boolean;
    },
  ) {
    this.name = name;
    this.plan = plan;
    this.process = options.process;
    this.#kind = options.kind;
    this.#limit = options.limit;
    this.#clock = options.process.clock;
    this.#prng = options.prng;
    this.#checks = options.checks;
    this.#hasNeighbors = options.hasNeighbors;
    this.client = this.#createClient();
  }

  #createClient(): Client {
    const client = this.process.client();
    return this.#hasNeighbors && this.#prng.chance(0.5) ? asOnEtcd(client) : client;
  }

  /** Runs until `stop`. Rejects on an unexpected error. */
  async run(): Promise<void> {
    const stop = this.#stop.signal;
    await sleep(this.#clock, this.#prng.between(1, 300), stop);
    while (!stop.aborted) {
      try {
        const hold = await this.#acquire();
        if (hold !== undefined) await this.#use(hold);
      } catch (error) {
        // Unreachable members and lost leases are expected here; internal errors are not.
        if (!(error instanceof LeaseError) || error.code === 'internal') throw error;
      }
      await sleep(this.#clock, this.#prng.between(1, 800), stop);
    }
  }

  stop(): void {
    this.#stop.abort();
  }

  /** Closes the client in the middle of any operation, and continues with a new one. */
  replaceClient(): void {
    const old = this.client;
    this.client = this.#createClient();
    void old.close();
  }

  /** Returns the check that it makes on resuming, or undefined if it relies on timers. */
  checkOnResume(): Exclude<CheckMethod, 'naive' | 'timer'> | undefined {
    const { checkMethod } = this.plan;
    return checkMethod === 'timer' || checkMethod === 'naive' ? undefined : checkMethod;
  }

  considersHeld(): boolean {
    return this.hold !== undefined && appearsHeld(this.hold, this.plan.checkMethod);
  }

  #acquire(): Promise<Hold | undefined> {
    const { client, plan } = this;
    const request: HoldRequest = {
      client,
      clock: this.#clock,
      ttlMs: plan.ttlMs,
      stop: this.#stop.signal,
      limit: this.#limit,
    };
    return plan.checkMethod === 'naive'
      ? acquireNaively(request)
      : (this.#hasNeighbors && this.#prng.chance(0.15) ? acquireAsGo : acquireByKind[this.#kind])(request);
  }

  async #use(hold: Hold): Promise<void> {
    this.#checks.onAcquired(this, hold);
    this.hold = hold;
    this.holds++;
    const prng = this.#prng;
    const untilMs = this.#clock.monotonicMs() + this.plan.ttlMs * (0.2 + 2.5 * prng.unit());
    while (!this.#stop.signal.aborted && this.#clock.monotonicMs() < untilMs && this.considersHeld()) {
      this.writes++;
      const delayMs = prng.chance(0.05) ? prng.between(1, delayedWriteMsMax) : prng.between(1, writeMsMax);
      this.#checks.onWrite(this, hold, delayMs);
      await sleep(this.#clock, prng.between(20, 300));
    }
    this.hold = undefined;
    await hold.release(prng.unit());
  }
}
