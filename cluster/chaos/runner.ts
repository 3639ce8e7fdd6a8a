/**
 * Keeps a cluster of real processes under load while a scenario injects faults, and checks what every scenario must
 * preserve: no acknowledged put or renewed lease is lost, no lease expires early, and all members have the same state.
 *
 * The scenarios are the files named `scenario.ts` here and in `membership`, `damage` and `soak`. Each passes its loop
 * of faults to `underLoad`, calls `checkRecovery` after each fault, and adds its own checks.
 */
import { copyFileSync, existsSync, mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import type { Etcd3 } from 'etcd3';
import { Prng } from '../../src/base/prng.ts';
import { waitUntilAllReady } from '../launcher/cluster.ts';
import type { DynamicCluster } from '../launcher/dynamic-cluster.ts';
import { checkLeasedKeys, checkPuts, checkStates } from './checks.ts';
import { nowMs } from './now.ts';
import { Violations } from './timeline.ts';
import { ExpiringLeases, KeyPoller, type PutBatch, PutStream, RenewedLeases, withRetries } from './workload.ts';

export interface RunOptions {
  readonly seed: bigint;
  readonly log: (line: string) => void;
  /** The directory to which the members' logs are copied after a violation. */
  readonly logDirectory?: string;
}

export interface Load {
  /** The number of leases that are kept alive. The same number is left to expire. */
  readonly leases: number;
  /** By default 15. */
  readonly renewedTtlSeconds?: number;
  /** The other leases' TTLs are between 5 s and this, by default 30. */
  readonly expiringTtlSecondsMax?: number;
  readonly writers: number;
  readonly putIntervalMs?: number;
  /** Whether a watch must report every acknowledged put. */
  readonly watchesPuts?: boolean;
  /** Whether checked puts stay, and are checked again at the end. Otherwise they are deleted to bound the data. */
  readonly keepsPuts?: boolean;
}

export interface RunReport {
  readonly seed: string;
  readonly seconds: number;
  readonly renewals: number;
  /** The number of unrenewed leases that expired. */
  readonly silentEnded: number;
  readonly putsAcknowledged: number;
  readonly violations: readonly string[];
}

/** Owns the cluster and the client, and ends both when it is disposed. */
export class Runner implements AsyncDisposable {
  readonly startedMs = nowMs();
  readonly violations = new Violations(this.startedMs);
  readonly cluster: DynamicCluster;
  readonly renewed = new RenewedLeases();
  readonly expiring: ExpiringLeases;
  readonly poller: KeyPoller;
  readonly puts = new PutStream();
  /** The checked puts that were not deleted. */
  readonly keptPuts: PutBatch[] = [];
  /** The number of keys that the watch has reported. */
  putsWatched = 0;
  readonly #client: Etcd3;
  readonly #load: Load;
  readonly #options: RunOptions;
  readonly #cleanup: Disposable;
  /** The keys that the watch has reported, until they are checked. */
  readonly #watched = new Set<string>();

  constructor(cluster: DynamicCluster, client: Etcd3, load: Load, options: RunOptions) {
    this.cluster = cluster;
    this.#client = client;
    this.#load = load;
    this.#options = options;
    const ttls = new Prng(options.seed, 'ttls');
    this.expiring = new ExpiringLeases(client, load.leases, () => ttls.between(5, load.expiringTtlSecondsMax ?? 30));
    this.poller = new KeyPoller(client, 'leased/');
    this.poller.on('read', (keys, sentMs, receivedMs) =>
      checkLeasedKeys(keys, sentMs, receivedMs, this.renewed, this.expiring, this.violations),
    );
    this.#cleanup = atDisposalOrExit(() => {
      for (const member of cluster.allMembers) member.signal('SIGKILL');
      rmSync(cluster.initial.directory, { recursive: true, force: true, maxRetries: 3 });
    });
  }

  get elapsedMs(): number {
    return nowMs() - this.startedMs;
  }

  /** Starts the load, runs `injectFaults`, stops the load, and makes the final checks. An error becomes a violation. */
  async underLoad(injectFaults: () => Promise<void>): Promise<void> {
    try {
      await this.#startLoad();
      await injectFaults();
      await this.#stopLoad();
      await this.#checkNewPuts();
      for (const batch of this.keptPuts) await withRetries(() => checkPuts(this.#client, batch, this.violations));
      await checkStates(this.cluster.members, this.violations);
    } catch (error) {
      this.violations.push(`V1: the run stopped: ${error instanceof Error ? error.message : error}`);
      for (const member of this.cluster.members) {
        this.#options.log(`${member.name} exits: ${member.exits.join(', ') || 'none'}\n${member.logTail(8)}`);
      }
      await this.#stopLoad();
    }
    for (const loss of this.renewed.losses) this.violations.push(`S1/L1: renewed lease lost: ${loss}`);
    this.renewed.release();
  }

  /** Checks that all members serve again, and that the puts acknowledged since the previous call exist. */
  async checkRecovery(): Promise<void> {
    await waitUntilAllReady(this.cluster.members, 30_000);
    await this.#checkNewPuts();
  }

  report(): RunReport {
    return {
      seed: `0x${this.#options.seed.toString(16)}`,
      seconds: this.elapsedMs / 1_000,
      renewals: this.renewed.renewals,
      silentEnded: this.expiring.leases.length - this.expiring.live.length,
      putsAcknowledged: this.puts.count,
      violations: this.violations.all.map(({ text }) => text),
    };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    using _cleanup = this.#cleanup;
    this.#client.close();
    if (this.violations.all.length > 0) this.#saveLogs();
    await this.cluster.stop();
  }

  async #startLoad(): Promise<void> {
    const { leases, renewedTtlSeconds = 15, writers, putIntervalMs, watchesPuts } = this.#load;
    await this.renewed.start(this.#client, leases, renewedTtlSeconds);
    // The poller starts first, because the first leases may expire before the last ones are granted.
    if (leases > 0) this.poller.start();
    await this.expiring.start();
    if (watchesPuts) {
      const watcher = await this.#client.watch().prefix(this.puts.prefix).create();
      watcher.on('error', ({ message }) => this.violations.push(`W3: the watch ended: ${message}`));
      watcher.on('put', ({ key }) => {
        if (!this.#watched.has(key.toString())) this.putsWatched++;
        this.#watched.add(key.toString());
      });
    }
    this.puts.start(this.#client, writers, putIntervalMs);
  }

  async #stopLoad(): Promise<void> {
    await Promise.all([this.expiring.stop(), this.puts.stop(), this.poller.stop()]);
  }

  async #checkNewPuts(): Promise<void> {
    const batch = await this.puts.nextBatch();
    await withRetries(() => checkPuts(this.#client, batch, this.violations));
    if (this.#load.watchesPuts) await this.#checkWatched(batch.acknowledged);
    if (this.#load.keepsPuts) this.keptPuts.push(batch);
    else await withRetries(() => this.#client.delete().prefix(batch.prefix).exec());
  }

  async #checkWatched(keys: readonly string[]): Promise<void> {
    const missed = (): string[] => keys.filter((key) => !this.#watched.has(key));
    for (const endMs = nowMs() + 10_000; missed().length > 0 && nowMs() < endMs;) await pause(50);
    if (missed().length > 0) {
      this.violations.push(`W3: the watch missed ${missed().length} puts, such as ${missed()[0]}`);
    }
    for (const key of keys) this.#watched.delete(key);
  }

  #saveLogs(): void {
    const { logDirectory, log } = this.#options;
    if (logDirectory === undefined) return;
    mkdirSync(logDirectory, { recursive: true });
    for (const { name, logFile } of this.cluster.allMembers) {
      if (existsSync(logFile)) copyFileSync(logFile, join(logDirectory, `${name}.log`));
    }
    log(`the members' logs are in ${logDirectory}`);
  }
}

/** An interrupted run calls `process.exit`, which disposes of nothing, so cleanups also run then, in the same order. */
export function atDisposalOrExit(cleanUp: () => void): Disposable {
  process.prependOnceListener('exit', cleanUp);
  return {
    [Symbol.dispose](): void {
      process.off('exit', cleanUp);
      cleanUp();
    },
  };
}
