/**
 * Handles damage to the data directory: the member keeps serving from memory, reports the damage, and retries a repair
 * until it succeeds. `DiskRepair` does the writing. Invariants: S10 (safe disk repair from memory).
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { DiskRepair } from '../../storage/repair.ts';
import type { Logger } from '../log/logger.ts';

const retryMsMin = 1_000;
/** The longest delay between attempts, and the interval at which a lasting failure is logged. */
const retryMsMax = 60_000;
const progressIntervalMs = 5_000;
const remedy =
  'do not restart this member, and save a snapshot from it: docs/operate/troubleshooting.md#disk-corruption';

export class SelfRepair {
  repairs = 0;
  failures = 0;
  readonly #diskRepair: DiskRepair;
  readonly #log: Logger;
  #attempt: Promise<void> | undefined;
  #timer: NodeJS.Timeout | undefined;
  #retryMs = retryMsMin;
  /** Why the last attempt failed. */
  #lastError: string | undefined;
  #loggedAtMs = 0;
  #isStopped = false;

  constructor(diskRepair: DiskRepair, log: Logger) {
    this.#diskRepair = diskRepair;
    this.#log = log;
  }

  /** One line for health checks and status responses; undefined if no damage is known. */
  get status(): string | undefined {
    const { damage, isOnlyDiskFull } = this.#diskRepair;
    if (damage === undefined || isOnlyDiskFull) return undefined;
    const state = this.#lastError === undefined ? 'a repair is in progress' : `cannot repair it: ${this.#lastError}`;
    return `the data directory is damaged (${damage}); ${state}`;
  }

  onDamage(damage: string): void {
    const reaction = this.#isStopped
      ? 'this was found too late in the shutdown for a repair'
      : 'repairing it from memory, so do not restart this member';
    if (this.#diskRepair.isOnlyDiskFull) {
      this.#log.warn('the disk is full; nothing is lost, and the data directory is rewritten when there is space', {
        damage,
      });
    } else {
      this.#log.error(`the data directory is damaged; ${reaction}`, { damage });
    }
    if (!this.#isStopped) void this.attempt();
  }

  /** Starts an attempt if one is needed, or joins the one in progress. Never rejects. */
  async attempt(): Promise<void> {
    if (this.#diskRepair.damage === undefined) this.#lastError = undefined;
    else if (!this.#isStopped) this.#attempt ??= this.#run();
    await this.#attempt;
  }

  /**
   * Resolves when the member may exit: the damage is repaired, or an attempt has failed and `isStateExpendable` says
   * that the cluster does not need the state in this member's memory.
   */
  async waitUntilSafe(isStateExpendable: () => Promise<boolean>): Promise<void> {
    if (this.#diskRepair.isOnlyDiskFull) return await this.#attempt;
    if (this.#diskRepair.damage !== undefined) this.#log.warn('shutdown waits for the repair of the data directory');
    await this.attempt();
    for (let checks = 0; this.#diskRepair.damage !== undefined && !(await isStateExpendable()); checks++) {
      if (checks === 0) {
        this.#log.error(
          'shutdown is postponed: memory may hold the only intact copy; let the repair succeed, or save a snapshot and send SIGKILL',
        );
      }
      await sleep(retryMsMin);
    }
  }

  /** Starts no more attempts, and waits for the one in progress. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    clearTimeout(this.#timer);
    await this.#attempt;
  }

  async #run(): Promise<void> {
    clearTimeout(this.#timer);
    const startMs = performance.now();
    const logProgress = (): void =>
      this.#log.info('repairing the data directory', { writtenBytes: this.#diskRepair.writtenBytes });
    const progress = setInterval(logProgress, progressIntervalMs);
    const { isOnlyDiskFull } = this.#diskRepair;
    try {
      do await this.#diskRepair.run();
      while (this.#diskRepair.damage !== undefined);
      this.#lastError = undefined;
      this.#retryMs = retryMsMin;
      const tookMs = Math.round(performance.now() - startMs);
      if (isOnlyDiskFull) this.#log.info('rewrote the data directory after a full disk', { tookMs });
      else {
        this.repairs++;
        this.#log.warn('repaired the data directory; check the disk and the kernel log', { tookMs });
      }
    } catch (error) {
      this.#onFailure(error);
    } finally {
      clearInterval(progress);
      this.#attempt = undefined;
    }
  }

  #onFailure(error: unknown): void {
    const isFirst = this.#lastError === undefined;
    const { isOnlyDiskFull } = this.#diskRepair;
    if (!isOnlyDiskFull) this.failures++;
    this.#lastError = error instanceof Error ? error.message : String(error);
    if (isFirst || performance.now() - this.#loggedAtMs >= retryMsMax) {
      this.#loggedAtMs = performance.now();
      if (isOnlyDiskFull) {
        this.#log.warn(`cannot rewrite the data directory yet: ${this.#lastError}; a restart needs less space`);
      } else {
        this.#log.error(`cannot repair the data directory: ${this.#lastError}; ${remedy}`);
      }
    }
    // Only attempts that have written data are expensive, so only they back off.
    this.#retryMs = this.#diskRepair.writtenBytes === 0 ? retryMsMin : Math.min(2 * this.#retryMs, retryMsMax);
    this.#timer = setTimeout(() => void this.attempt(), this.#retryMs).unref();
  }
}
