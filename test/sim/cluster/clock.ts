/**
 * The clocks of a simulated host. The monotonic clock runs at a variable rate near 1, stops while the host is
 * suspended, and never goes back. The wall clock follows it and can jump. Only basic arithmetic is used, so results are
 * the same on every machine.
 */
import type { Prng } from '../../../src/base/prng.ts';
import type { Noise } from '../fault-plan/fault-plan.ts';

/** Scales the rate deviation, so that rounding never takes a clock out of its bound. */
const roundingMargin = 0.999;
/** Wall clocks start within a day of 2026-01-01. */
const wallStartMs = 1_767_225_600_000;

export class Clock {
  readonly #prng: Prng;
  readonly #deviationMax: number;
  readonly #drift: Noise['clockDrift'];
  readonly #wavePeriodMs: number;
  readonly #wavePhase: number;
  #rate: number;
  /** The current rate applies from `#sinceMs` until this time. */
  #untilMs: number;
  #sinceMs = 0;
  #monoMs: number;
  #frozen = false;
  #wallOffsetMs: number;

  constructor(prng: Prng, noise: Noise) {
    this.#prng = prng;
    this.#deviationMax = noise.clockRateOff * roundingMargin;
    this.#drift = noise.clockDrift;
    this.#wavePeriodMs = prng.between(4_000, 60_000);
    this.#wavePhase = prng.unit();
    this.#rate = 1 + this.#deviationMax * (2 * prng.unit() - 1);
    this.#untilMs = this.#drift === 0 ? Number.POSITIVE_INFINITY : 0;
    // Hosts were started at different times.
    this.#monoMs = prng.between(0, 1_000_000_000);
    this.#wallOffsetMs = wallStartMs + prng.between(-86_400_000, 86_400_000);
  }

  /** Reads the monotonic clock at the simulation time `simMs`, which must not decrease. */
  monoMs(simMs: number): number {
    while (simMs > this.#untilMs) {
      this.#advance(this.#untilMs);
      this.#changeRate();
    }
    this.#advance(simMs);
    return this.#monoMs;
  }

  wallMs(simMs: number): number {
    return this.monoMs(simMs) + this.#wallOffsetMs;
  }

  /** Converts a duration on this clock to simulation time, at the current rate. */
  toSimMs(ms: number): number {
    return ms / this.#rate;
  }

  freeze(simMs: number): void {
    this.monoMs(simMs);
    this.#frozen = true;
  }

  thaw(simMs: number): void {
    this.monoMs(simMs);
    this.#frozen = false;
  }

  jumpWall(byMs: number): void {
    this.#wallOffsetMs += byMs;
  }

  /** Sets the rate to `deviation` (-1 to 1) times the allowed maximum, until drift changes it. */
  setRate(simMs: number, deviation: number): void {
    this.monoMs(simMs);
    this.#rate = 1 + this.#deviationMax * deviation;
  }

  #advance(simMs: number): void {
    if (simMs <= this.#sinceMs) return;
    if (!this.#frozen) this.#monoMs += (simMs - this.#sinceMs) * this.#rate;
    this.#sinceMs = simMs;
  }

  #changeRate(): void {
    if (this.#drift === 1) {
      const cycles = this.#sinceMs / this.#wavePeriodMs + this.#wavePhase;
      const phase = cycles - Math.floor(cycles);
      // Two parabolas approximate a sine wave.
      const wave = phase < 0.5 ? 16 * phase * (0.5 - phase) : -16 * (phase - 0.5) * (1 - phase);
      this.#rate = 1 + this.#deviationMax * wave;
      this.#untilMs = this.#sinceMs + 500;
    } else {
      this.#rate = 1 + this.#deviationMax * (2 * this.#prng.unit() - 1);
      this.#untilMs = this.#sinceMs + this.#prng.between(500, 20_000);
    }
  }
}
