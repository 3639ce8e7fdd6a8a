/**
 * Schedules scrub passes and limits their rate. `DiskRepair` does the reading.
 * Invariants: S11 (periodic checks find file damage).
 */
import type { Logger } from '../log/logger.ts';

const mebibyte = 1024 * 1024;
/**
 * Scheduled passes normally use the slow rate. Both rates are raised if a pass would otherwise take more than half of
 * the interval.
 */
const slowBytesPerMs = mebibyte / 2 / 1_000;
const fastBytesPerMs = (64 * mebibyte) / 1_000;
/** Shorter pauses between reads are postponed until they add up to this. */
const delayMsMin = 5;
const retryMs = 60_000;

export interface ScrubberOptions {
  /** Time between the starts of two passes; with 0, only requested passes run. */
  readonly intervalMs: number;
  readonly log: Pick<Logger, 'debug' | 'warn'>;
  /** Runs one pass, and awaits `throttle` after each read. */
  scrub(throttle: (bytes: number) => Promise<void>): Promise<void>;
  /** Approximately how much a pass reads. */
  sizeBytes(): number;
  /** Selects the fast rate for a pass, because it keeps obsolete files from being deleted until it has read them. */
  isDiskSpaceLow(): boolean;
}

export class Scrubber {
  /** Unix time at which the last pass ended. Startup counts as a pass, because it reads all data. */
  completedAtMs = Date.now();
  readonly #options: ScrubberOptions;
  #timer: NodeJS.Timeout | undefined;
  #pass: Promise<void> | undefined;
  #isFast = false;
  /** Whether the next pass and the current pass are due to `request`, rather than to the interval. */
  #isNextRequested = false;
  #isCurrentRequested = false;
  #isStopped = false;
  /** The pause that the rate limit requires for the bytes read since the last pause. */
  #delayMs = 0;
  #resume: (() => void) | undefined;

  constructor(options: ScrubberOptions) {
    this.#options = options;
  }

  /** The first pass begins at a random time, so that members that start together do not scrub together. */
  start(): void {
    if (this.#pass === undefined) this.#schedule((this.#options.intervalMs * (1 + Math.random())) / 2);
  }

  /** Starts a fast pass. A pass in progress finishes first but does not count, as it began before the request. */
  request(): void {
    this.#isNextRequested = true;
    if (this.#pass === undefined) this.#schedule(0);
    else void this.finishPass();
  }

  /** Whether a requested pass has yet to end. Until then, there is reason to suspect unknown damage. */
  get hasPendingRequest(): boolean {
    return !this.#isStopped && (this.#isNextRequested || this.#isCurrentRequested);
  }

  /** Speeds up the pass in progress, if there is one, and waits for it. */
  async finishPass(): Promise<void> {
    this.#isFast = true;
    this.#resume?.();
    await this.#pass;
  }

  /** Cancels the pass in progress and all later ones. */
  stop(): Promise<void> {
    this.#isStopped = true;
    clearTimeout(this.#timer);
    return this.finishPass();
  }

  #schedule(delayMs: number): void {
    clearTimeout(this.#timer);
    if (this.#isStopped || (this.#options.intervalMs === 0 && !this.#isNextRequested)) return;
    this.#timer = setTimeout(() => (this.#pass = this.#run()), this.#isNextRequested ? 0 : delayMs).unref();
  }

  async #run(): Promise<void> {
    const { intervalMs, log } = this.#options;
    const startMs = performance.now();
    let nextInMs = Math.min(retryMs, intervalMs);
    this.#isFast = this.#isNextRequested;
    this.#isCurrentRequested = this.#isNextRequested;
    this.#isNextRequested = false;
    try {
      await this.#options.scrub((bytes) => this.#throttle(bytes));
      const tookMs = Math.round(performance.now() - startMs);
      this.completedAtMs = Date.now();
      nextInMs = Math.max(0, intervalMs - tookMs);
      log.debug('scrubbed the data directory', { tookMs });
    } catch (error) {
      if (!this.#isStopped) log.warn('could not scrub the data directory; will retry', { error });
    }
    this.#pass = undefined;
    this.#isCurrentRequested = false;
    this.#schedule(nextInMs);
  }

  async #throttle(bytes: number): Promise<void> {
    if (this.#isStopped) throw new Error('the member is stopping');
    const { intervalMs, sizeBytes, isDiskSpaceLow } = this.#options;
    const bytesPerMs = this.#isFast || isDiskSpaceLow() ? fastBytesPerMs : slowBytesPerMs;
    this.#delayMs += bytes / Math.max(bytesPerMs, intervalMs === 0 ? 0 : (2 * sizeBytes()) / intervalMs);
    if (this.#delayMs < delayMsMin) return;
    await new Promise<void>((resolve) => {
      this.#resume = resolve;
      setTimeout(resolve, this.#delayMs).unref();
    });
    this.#delayMs = 0;
  }
}
