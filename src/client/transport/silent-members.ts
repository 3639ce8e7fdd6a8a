/**
 * Decides when timeouts show that a member has failed. One timeout need not be its fault, because the caller may have
 * allowed very little time. So the waits are added up until the member responds.
 */
import type { Clock } from '../clock.ts';
import type { Channel } from './channel.ts';

/** A member is considered failed after this long without a response, over one or several attempts. */
const unresponsiveMsMin = 1_000;

/** How long calls have waited for a member without any response, up to the monotonic time `untilMs`. */
interface Silence {
  readonly waitedMs: number;
  readonly untilMs: number;
}

export class SilentMembers {
  readonly #clock: Clock;
  readonly #silences = new WeakMap<Channel, Silence>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Call when an attempt has ended other than by a timeout. */
  forget(channel: Channel): void {
    this.#silences.delete(channel);
  }

  /** Records an attempt that was sent at `sentMs`, and has timed out. After `failed`, the count begins again. */
  recordTimeout(channel: Channel, sentMs: number, allowedMs: number): 'failed' | 'undecided' {
    const nowMs = this.#clock.monotonicMs();
    const before = this.#silences.get(channel) ?? { waitedMs: 0, untilMs: sentMs };
    // Concurrent calls wait during the same time, so only the part after `untilMs` is added.
    const waitedMs = before.waitedMs + Math.max(0, nowMs - Math.max(sentMs, before.untilMs));
    // One attempt that was allowed long enough suffices, whatever wait was measured for it.
    if (Math.max(allowedMs, waitedMs) >= unresponsiveMsMin) {
      this.forget(channel);
      return 'failed';
    }
    this.#silences.set(channel, { waitedMs, untilMs: nowMs });
    return 'undecided';
  }
}
