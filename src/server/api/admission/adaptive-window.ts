/**
 * Sizes the window of a `FairQueue`: the total cost of the requests that may be in flight. Costs are estimates, so the
 * window is corrected by measurement: a sample is the time from one admission until all work that was then in flight
 * has finished.
 */
import type { HostClock } from '../host-clock.ts';

/** Target for the event loop's busy time in a sample. Waiting for a disk or the network delays no other request. */
const busyTargetMs = 50;
/** Target for the whole duration of a sample, in case the bottleneck is another member. */
const elapsedTargetMs = 2_500;
const growthMax = 2;
const shrinkMax = 4;
/** A window that was not filled decays towards its initial size, since the next load may be more expensive. */
const decay = 0.9;
const resetAfterIdleMs = 1_000;

/** In estimated microseconds of work. */
export interface WindowSizes {
  readonly minUs: number;
  readonly initialUs: number;
  readonly maxUs: number;
}

/** The state right after an admission. */
interface SamplePoint {
  readonly sequence: number;
  readonly atMs: number;
  /** The total time for which the event loop had been busy at `atMs`. */
  readonly busyMs: number;
  readonly inFlightUs: number;
}

export class AdaptiveWindow {
  readonly #clock: HostClock;
  readonly #sizes: WindowSizes;
  #sizeUs: number;
  #inFlightUs = 0;
  #latest: SamplePoint = { sequence: 0, atMs: 0, busyMs: 0, inFlightUs: 0 };
  /** The start of the current sample, and its unfinished work. */
  #sample = this.#latest;
  #sampleLeftUs = 0;
  #resizedAtMs = 0;

  constructor(clock: HostClock, sizes: WindowSizes) {
    this.#clock = clock;
    this.#sizes = sizes;
    this.#sizeUs = sizes.initialUs;
  }

  get inFlightUs(): number {
    return this.#inFlightUs;
  }

  get isFull(): boolean {
    return this.#inFlightUs >= this.#sizeUs;
  }

  /** `costUs` is a positive integer. Returns the sequence number to pass to `remove`. */
  add(costUs: number): number {
    const atMs = this.#clock.nowMs();
    if (this.#inFlightUs === 0 && atMs - this.#resizedAtMs > resetAfterIdleMs) this.#sizeUs = this.#sizes.initialUs;
    this.#inFlightUs += costUs;
    this.#latest = { sequence: this.#latest.sequence + 1, atMs, busyMs: this.#busyMs(), inFlightUs: this.#inFlightUs };
    return this.#latest.sequence;
  }

  remove(costUs: number, sequence: number): void {
    if (this.#sampleLeftUs === 0) {
      this.#sample = this.#latest;
      this.#sampleLeftUs = this.#inFlightUs;
    }
    this.#inFlightUs -= costUs;
    if (sequence <= this.#sample.sequence) this.#sampleLeftUs -= costUs;
    if (this.#sampleLeftUs === 0) this.#resize(this.#sample);
  }

  #resize({ atMs, busyMs, inFlightUs }: SamplePoint): void {
    this.#resizedAtMs = this.#clock.nowMs();
    const load = Math.max((this.#busyMs() - busyMs) / busyTargetMs, (this.#resizedAtMs - atMs) / elapsedTargetMs);
    const { minUs, initialUs, maxUs } = this.#sizes;
    const decayedUs = Math.max(decay * this.#sizeUs, Math.min(this.#sizeUs, initialUs));
    const floorUs = Math.max(minUs, load > 1 ? this.#sizeUs / shrinkMax : decayedUs);
    this.#sizeUs = Math.min(maxUs, Math.max(floorUs, inFlightUs / Math.max(load, 1 / growthMax)));
  }

  #busyMs(): number {
    return this.#clock.busyMs?.() ?? 0;
  }
}
