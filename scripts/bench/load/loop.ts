/** The base class of load loops, which send requests, check responses and report to a `Recorder` until they are stopped. */
import type { Recorder } from './meter.ts';

/** Returns the next length-prefixed request, or undefined when there are no more. */
export type NextRequest = () => Buffer | undefined;
/** Whether a response is correct. */
export type ResponseCheck = (message: Buffer, from: number, to: number) => boolean;

/** A load that runs until it is stopped. */
export interface Load {
  start(): void;
  /** Resolves when no request is pending. */
  stop(): Promise<void>;
}

export interface RequestSource {
  readonly path: string;
  readonly next: NextRequest;
  readonly check: ResponseCheck;
}

/** The load stops after this many errors. */
const errorsMax = 1_000;
export const invalidResponse = 'invalid response';

/** Counts pending requests. */
export abstract class Loop implements Load {
  readonly meter: Recorder;
  stopping = false;
  #active = 0;
  #idle: (() => void) | undefined;

  constructor(meter: Recorder) {
    this.meter = meter;
  }

  abstract start(): void;

  stop(): Promise<void> {
    this.stopping = true;
    return this.finished();
  }

  /** Resolves when no request is pending. */
  async finished(): Promise<void> {
    if (this.#active === 0) return;
    await new Promise<void>((resolve) => {
      this.#idle = resolve;
    });
  }

  clientStarted(): void {
    this.#active++;
  }

  clientFinished(): void {
    if (--this.#active === 0) this.#idle?.();
  }

  failed(text: string): void {
    this.meter.failed(text);
    if (this.meter.errors >= errorsMax) this.stopping = true;
  }
}
