/**
 * Runs a rolling upgrade under load. Checks locks, linearizability, acknowledged puts, renewed and abandoned leases and
 * watch events, and measures how long writes pause.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { nowMs } from '../../../cluster/chaos/now.ts';
import {
  createEtcd3Client,
  ExpiringLeases,
  KeyPoller,
  PutStream,
  RenewedLeases,
} from '../../../cluster/chaos/workload.ts';
import { ProcessCluster } from '../../../cluster/launcher/cluster.ts';
import type { MemberProcess } from '../../../cluster/launcher/member-process.ts';
import { Client } from '../../../src/client/client.ts';
import { settledDigests } from '../support/helpers.ts';
import { LockChecker } from './locks.ts';
import { RegisterChecker } from './register.ts';

export interface RollingUpgradeOptions {
  /** The `leasehold.js` of each stage. All members start with the first, and switch to each later one in turn. */
  readonly programs: readonly string[];
  /** The client libraries that hold and contend for locks. */
  readonly libraries: readonly (typeof Client)[];
  readonly renewedLeases: number;
  readonly abandonedLeases: number;
}

export interface RollingUpgradeReport {
  /** The release that the members report after each stage. */
  readonly releases: readonly string[];
  /** For each restart, the longest interval without an acknowledged put. */
  readonly pausesMs: readonly number[];
  /** For each restart, how often the contended lock was acquired meanwhile. */
  readonly acquisitions: readonly number[];
  readonly putsAcknowledged: number;
  readonly linearizableReads: number;
  readonly renewals: number;
  readonly abandonedExpired: number;
  readonly violations: readonly string[];
}

export async function rollingUpgrade(options: RollingUpgradeOptions): Promise<RollingUpgradeReport> {
  const [first = '', ...later] = options.programs;
  const violations: string[] = [];
  const releases: string[] = [];
  const pausesMs: number[] = [];
  const acquisitions: number[] = [];
  const cluster = await ProcessCluster.start({ program: first, proxied: false });
  const load = createEtcd3Client(cluster.endpoints);
  const watcher = new Client({ endpoints: cluster.endpoints });
  const register = new RegisterChecker(cluster.endpoints, violations);
  const locks = new LockChecker(cluster.endpoints, options.libraries, violations);
  try {
    await cluster.ready();
    releases.push(await reportedRelease(cluster));
    const watch = new WatchChecker(watcher, 'put/', violations);
    await watch.started;
    const renewed = new RenewedLeases();
    await renewed.start(load, options.renewedLeases, 10);
    const abandoned = new ExpiringLeases(load, options.abandonedLeases, () => 5);
    await abandoned.start();
    const reads = new KeyPoller(load, 'leased/');
    reads.on('read', (keys, sentMs, receivedMs) => {
      for (const key of renewed.keys) {
        if (!keys.has(key)) violations.push(`${key} is gone, though its lease is kept alive`);
      }
      for (const lease of abandoned.live) {
        if (keys.has(lease.key) || sentMs < lease.visibleMs) continue;
        lease.expiredMs = receivedMs;
        const early = lease.earliestExpiryMs - receivedMs;
        if (early > 0) violations.push(`${lease.key} ended ${early.toFixed(0)} ms early`);
      }
    });
    reads.start();
    await locks.start();
    const puts = new PutStream();
    puts.start(load, 4);
    for (const program of later) {
      for (const member of cluster.members) {
        const before = locks.acquisitions;
        pausesMs.push(await puts.longestPause(() => restartWithProgram(cluster, member, program)));
        acquisitions.push(locks.acquisitions - before);
        await locks.checkHoldTimes();
      }
      releases.push(await reportedRelease(cluster));
    }
    await locks.finish();
    await abandoned.stop();
    await puts.stop();
    await reads.stop();
    await register.stop();
    for (const loss of renewed.losses) violations.push(`a renewed lease was lost: ${loss}`);
    const stored = new Set(await load.getAll().prefix('put/').keys());
    for (const key of puts.acknowledged) if (!stored.has(key)) violations.push(`${key} was acknowledged and is lost`);
    await watch.waitForKeys(stored);
    watch.close();
    renewed.release();
    const digests = await settledDigests(cluster);
    if (digests.size !== 1) violations.push(`the members' states differ: ${[...digests].join(', ')}`);
    return {
      releases,
      pausesMs,
      acquisitions,
      putsAcknowledged: puts.acknowledged.length,
      linearizableReads: register.reads,
      renewals: renewed.renewals,
      abandonedExpired: abandoned.leases.length - abandoned.live.length,
      violations,
    };
  } catch (error) {
    const tails = cluster.members.map((member) => `${member.name}: ${member.logTail(6)}`);
    throw new Error(`${error}\n${tails.join('\n')}`, { cause: error });
  } finally {
    await register.stop();
    await locks.close();
    await watcher.close();
    load.close();
    await cluster.stop();
  }
}

/** Stops one member, as `systemctl restart` does, and starts it again on its data with another program. */
async function restartWithProgram(cluster: ProcessCluster, member: MemberProcess, program: string): Promise<void> {
  await member.stop('SIGTERM');
  member.program = program;
  member.start();
  await cluster.ready(30_000);
  // Like an operator, let the member serve briefly before restarting the next.
  await pause(1_000);
}

/** The distinct releases that the members report, separated by slashes. */
async function reportedRelease(cluster: ProcessCluster): Promise<string> {
  const releases = cluster.members.map(async ({ endpoint }) => {
    const response = await fetch(`http://${endpoint}/version`, { signal: AbortSignal.timeout(5_000) });
    return ((await response.json()) as { leasehold?: string }).leasehold ?? 'unknown';
  });
  return [...new Set(await Promise.all(releases))].join('/');
}

/** Checks that a watch delivers every version of each key in revision order. The keys are never deleted. */
class WatchChecker {
  readonly started: Promise<bigint>;
  readonly close: () => void;
  /** The latest version received for each key. */
  readonly #versions = new Map<string, bigint>();
  readonly #violations: string[];

  constructor(client: Client, prefix: string, violations: string[]) {
    const watch = client.watch({ prefix });
    this.#violations = violations;
    this.started = watch.started();
    this.close = () => watch.close();
    this.#read(watch).catch((error: unknown) => violations.push(`the watch ended: ${error}`));
  }

  /** Waits for an event for each key. The etcd3 client may repeat a put whose response was lost. */
  async waitForKeys(keys: ReadonlySet<string>): Promise<void> {
    const missing = (): string[] => [...keys].filter((key) => !this.#versions.has(key));
    const endMs = nowMs() + 10_000;
    while (missing().length > 0 && nowMs() < endMs) await pause(50);
    for (const key of missing()) this.#violations.push(`the watch never delivered ${key}`);
  }

  async #read(watch: ReturnType<Client['watch']>): Promise<void> {
    let last = 0n;
    for await (const event of watch) {
      if (event.type !== 'put') {
        this.#violations.push(`the watch delivered a ${event.type}`);
        continue;
      }
      const { keyText: key, version, modRevision } = event.kv;
      const before = this.#versions.get(key) ?? 0n;
      if (version !== before + 1n) {
        this.#violations.push(`the watch delivered ${key} in version ${version} after ${before}`);
      }
      if (modRevision <= last) this.#violations.push(`the watch went back from revision ${last} to ${modRevision}`);
      this.#versions.set(key, version);
      last = modRevision;
    }
  }
}
