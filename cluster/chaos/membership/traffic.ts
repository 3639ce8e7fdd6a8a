/** The clients during membership changes, and the checks of what they see: leases, puts and a watch of those puts. */
import { setTimeout as pause } from 'node:timers/promises';
import type { Etcd3 } from 'etcd3';
import type { Prng } from '../../../src/base/prng.ts';
import { checkLeasedKeys, checkPuts, type ViolationSink } from '../checks.ts';
import { nowMs } from '../now.ts';
import { ExpiringLeases, KeyPoller, type PutBatch, PutStream, RenewedLeases, withRetries } from '../workload.ts';

interface TrafficOptions {
  /** The number of leases that are kept alive. The same number is left to expire. */
  readonly leases: number;
  readonly writers: number;
  readonly putIntervalMs: number;
  /** Chooses the TTLs. */
  readonly prng: Prng;
  readonly violations: ViolationSink;
}

export class Traffic {
  readonly renewed = new RenewedLeases();
  readonly expiring: ExpiringLeases;
  readonly puts = new PutStream();
  /** The number of keys that the watch has reported. */
  putsWatched = 0;
  readonly #client: Etcd3;
  readonly #violations: ViolationSink;
  /** The keys that the watch has reported, until they are checked. */
  readonly #watched = new Set<string>();
  #poller: KeyPoller | undefined;

  private constructor(client: Etcd3, { leases, prng, violations }: TrafficOptions) {
    this.#client = client;
    this.#violations = violations;
    this.expiring = new ExpiringLeases(client, leases, () => prng.between(5, 30));
  }

  static async start(client: Etcd3, options: TrafficOptions): Promise<Traffic> {
    const traffic = new Traffic(client, options);
    const { renewed, expiring, puts } = traffic;
    await renewed.start(client, options.leases, 15);
    await expiring.start();
    traffic.#poller = new KeyPoller(client, 'leased/', (keys, sentMs, receivedMs) =>
      checkLeasedKeys(keys, sentMs, receivedMs, renewed, expiring, options.violations),
    );
    const watcher = await client.watch().prefix(puts.prefix).create();
    watcher.on('error', ({ message }) => options.violations.push(`W3: the watch ended: ${message}`));
    watcher.on('put', ({ key }) => {
      if (!traffic.#watched.has(key.toString())) traffic.putsWatched++;
      traffic.#watched.add(key.toString());
    });
    puts.start(client, options.writers, options.putIntervalMs);
    return traffic;
  }

  /** Checks that the acknowledged puts exist, and that the watch has reported them. */
  async checkPuts(batch: PutBatch): Promise<void> {
    await withRetries(() => checkPuts(this.#client, batch, this.#violations));
    const missed = (): string[] => batch.acknowledged.filter((key) => !this.#watched.has(key));
    for (const endMs = nowMs() + 10_000; missed().length > 0 && nowMs() < endMs;) await pause(50);
    if (missed().length > 0) {
      this.#violations.push(`W3: the watch missed ${missed().length} puts, such as ${missed()[0]}`);
    }
    for (const key of batch.acknowledged) this.#watched.delete(key);
  }

  /** Ends the requests, and checks that no renewed lease was lost. */
  async stop(): Promise<void> {
    await Promise.all([this.expiring.stop(), this.puts.stop(), this.#poller?.stop()]);
    for (const loss of this.renewed.losses) this.#violations.push(`S1/L1: renewed lease lost: ${loss}`);
    this.renewed.release();
  }
}
