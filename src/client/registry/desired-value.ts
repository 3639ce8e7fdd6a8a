/**
 * Holds the latest value requested for a registered key, and the callers that wait until their value or a newer one is
 * written.
 */
import { onAbort } from '../abort.ts';
import type { Clock } from '../clock.ts';
import { cancelledError, LeaseError } from '../errors.ts';
import type { CallSettings } from '../transport/calls.ts';
import { type Duration, durationMs } from '../values.ts';

export interface PendingWrite {
  readonly value: Uint8Array;
  onWritten(): void;
  /** Reports that the value can never be written. Restores the last written value, unless a newer one was requested. */
  onRejected(error: LeaseError): void;
}

interface Waiter {
  readonly version: number;
  settle(error?: LeaseError): void;
}

export class DesiredValue {
  readonly #clock: Clock;
  #value: Uint8Array;
  /** The version of `#value`. Each `set` increments it. */
  #version = 1;
  /** The latest version that was written or rejected. */
  #settledVersion = 0;
  #lastWritten: Uint8Array;
  readonly #waiters = new Set<Waiter>();
  #wake: () => void = () => {};

  constructor(value: Uint8Array, clock: Clock) {
    this.#value = value;
    this.#lastWritten = value;
    this.#clock = clock;
  }

  /** Resolves when the value is written. `timeout` and `signal` end only the wait. */
  set(value: Uint8Array, { signal, timeout }: CallSettings & { readonly timeout: Duration }): Promise<void> {
    const waitMs = durationMs(timeout, 'timeout');
    const version = ++this.#version;
    this.#value = value;
    this.#wake();
    return new Promise((resolve, reject) => {
      let unsubscribe = (): void => {};
      const waiter = {
        version,
        settle: (error?: LeaseError): void => {
          if (!this.#waiters.delete(waiter)) return;
          timer.cancel();
          unsubscribe();
          if (error === undefined) resolve();
          else reject(error);
        },
      };
      this.#waiters.add(waiter);
      const timeoutError = new LeaseError('timeout', 'the value is not written yet', {
        retryable: true,
        mayHaveApplied: true,
      });
      const timer = this.#clock.after(waitMs, () => waiter.settle(timeoutError));
      if (signal !== undefined) {
        unsubscribe = onAbort(signal, () => waiter.settle(cancelledError(signal, { mayHaveApplied: true })));
      }
    });
  }

  /** Returns a write of the latest value, even if that value has been written before. */
  latestWrite(): PendingWrite {
    const version = this.#version;
    const value = this.#value;
    return {
      value,
      onWritten: () => {
        this.#lastWritten = value;
        this.#settle(version);
      },
      onRejected: (error) => {
        if (version === this.#version) this.#value = this.#lastWritten;
        this.#settle(version, error);
      },
    };
  }

  #settle(version: number, error?: LeaseError): void {
    this.#settledVersion = Math.max(this.#settledVersion, version);
    for (const waiter of [...this.#waiters]) if (waiter.version <= version) waiter.settle(error);
  }

  /** Waits for an unwritten value and returns the latest, or undefined if the signal aborts. For one caller only. */
  async next(signal: AbortSignal): Promise<PendingWrite | undefined> {
    while (!signal.aborted) {
      if (this.#settledVersion < this.#version) return this.latestWrite();
      await new Promise<void>((resolve) => {
        const unsubscribe = onAbort(signal, resolve);
        this.#wake = () => {
          unsubscribe();
          resolve();
        };
      });
    }
    return undefined;
  }

  /** Rejects all waiters, because nothing more will be written. */
  end(error: LeaseError): void {
    for (const waiter of [...this.#waiters]) waiter.settle(error);
  }
}
