/**
 * A run of the API simulation in which one member has one long fault. Each of several locks has contenders that use
 * this member, some as their only one, and a waiter on the healthy members, which must get its turns (V14). Contenders
 * may hold a second lock under the same lease throughout, which a shortage must not cost them (V13).
 */
import { Prng } from '../../../../src/base/prng.ts';
import type { Client } from '../../../../src/client/client.ts';
import type { TestMember } from '../../../../src/testing/member.ts';
import { Violation } from '../../violation.ts';
import { Cluster } from '../cluster.ts';
import { emptyHistory } from '../history.ts';
import { liveTtlSeconds } from '../lease-clients.ts';
import type { RunReport, Trace } from '../run.ts';
import { Stub } from '../stub.ts';
import {
  type ContenderContext,
  contend,
  contendByHttp,
  contendByRpc,
  type Method,
  methods,
  witness,
} from './contenders.ts';
import { type MemberFault, memberFaults, shortages } from './member-faults.ts';
import { LockUsage, marginMs } from './usage.ts';

const locks = 5;
const checkIntervalMs = 100;

/** Rejects with a `Violation` if a guarantee does not hold. The seed chooses the fault, unless one is given. */
export async function runUnusedLocks(seed: bigint, trace?: Trace, fault?: MemberFault): Promise<RunReport> {
  const run = new Run(seed, trace, fault);
  // The library warns of the waits that the faults delay.
  const { emitWarning } = process;
  process.emitWarning = () => {};
  try {
    return await run.cluster.driver.until(run.run(), 120_000);
  } finally {
    run.cluster.stop();
    process.emitWarning = emitWarning;
  }
}

class Run {
  readonly cluster: Cluster;
  readonly #random: Prng;
  readonly #trace: Trace | undefined;
  readonly #fault: MemberFault;
  readonly #member: TestMember;
  readonly #ttlMs: number;
  readonly #stop = new AbortController();
  /** The locks that contenders hold throughout. */
  readonly #secondLocks: { held(): boolean }[] = [];

  constructor(seed: bigint, trace: Trace | undefined, fault: MemberFault | undefined) {
    const random = new Prng(seed, 'unused locks');
    this.#random = random;
    this.#trace = trace;
    this.cluster = new Cluster(seed, random.pick([3, 3, 3, 5]));
    this.#member = random.pick(this.cluster.members);
    this.#ttlMs = random.pick([2_000, 5_000, 8_000]);
    this.#fault = fault ?? random.pick(Object.keys(memberFaults) as MemberFault[]);
  }

  async run(): Promise<RunReport> {
    const { cluster } = this;
    await new Stub(cluster, this.#random.fork('first')).callUntilDone('put', { key: Buffer.from('first') });
    await cluster.sleep(1_000);
    const usages = Array.from({ length: locks }, (_, n) => new LockUsage(cluster, `lock${n}`, this.#ttlMs));
    const clients = usages.flatMap((usage) => this.#startClients(usage));
    // The clients end only with an error.
    await Promise.race([this.#injectFault(), this.#checkUntilStopped(usages), Promise.all(clients)]);
    const keepsLeases = this.#fault in shortages && this.#ttlMs >= liveTtlSeconds * 1_000;
    if (keepsLeases && this.#secondLocks.some((lock) => !lock.held())) {
      throw new Violation('V13', `a live holder lost its lock in the fault ${this.#fault}`);
    }
    this.#stop.abort();
    const holds = usages.reduce((sum, usage) => sum + usage.holds, 0);
    const counts = { [`long ${this.#fault}`]: 1, holds };
    return { fingerprint: cluster.timeline.fingerprint, simulatedMs: cluster.nowMs, counts };
  }

  async #injectFault(): Promise<void> {
    const { cluster } = this;
    const [random, member] = [this.#random, this.#member];
    await cluster.sleep(random.between(2_000, 6_000));
    const ms = this.#ttlMs + marginMs + 8_000;
    const role = cluster.primary === member ? 'leader' : 'follower';
    this.#trace?.(`${(cluster.nowMs / 1_000).toFixed(3)} s ${this.#fault} on ${role} ${member.plan.name} for ${ms} ms`);
    await memberFaults[this.#fault]({ cluster, random, history: emptyHistory(), stubs: [], member }, ms);
  }

  async #checkUntilStopped(usages: readonly LockUsage[]): Promise<void> {
    for (; !this.#stop.signal.aborted; await this.cluster.sleep(checkIntervalMs)) {
      for (const usage of usages) usage.check();
    }
  }

  #startClients(usage: LockUsage): Promise<void>[] {
    const { cluster } = this;
    const context = (role: string): ContenderContext => {
      const random = this.#random.fork(`${usage.name} ${role}`);
      return { cluster, random, usage, ttlMs: this.#ttlMs, stop: this.#stop.signal };
    };
    return [
      witness(context('witness'), this.#newClient(cluster.others(this.#member))),
      ...['first', 'second'].map((role) => this.#contend(context(role), role)),
    ];
  }

  async #contend(context: ContenderContext, role: string): Promise<void> {
    const { cluster, random, usage, ttlMs } = context;
    const members = [this.#member, ...(random.chance(0.65) ? [] : cluster.others(this.#member))];
    const method = random.pick<Method | 'rpc' | 'http'>([
      ...(Object.keys(methods) as Method[]),
      'rpc',
      'rpc',
      'http',
      'http',
    ]);
    const lease = random.pick(['own', 'shared', 'session']);
    const leaseText = method === 'rpc' || method === 'http' ? '' : `, ${lease} lease`;
    this.#trace?.(`${usage.name}: ${method} with ${members.length} endpoints${leaseText}, TTL ${ttlMs} ms`);
    if (method === 'rpc') return await contendByRpc(context, members);
    if (method === 'http') return await contendByHttp(context, members);
    const client = this.#newClient(members);
    const options = lease === 'session' ? { session: await client.session({ ttl: ttlMs }) } : { ttl: ttlMs };
    if (lease !== 'own') this.#secondLocks.push(await client.lock(`${role} of ${usage.name}`, options));
    await contend(context, client, method, options);
  }

  #newClient(members: readonly TestMember[]): Client {
    return this.cluster.newProcess().client({ endpoints: members.map(({ plan }) => plan.endpoint) });
  }
}
