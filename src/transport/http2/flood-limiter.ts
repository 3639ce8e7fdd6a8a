/**
 * Rate-limits, per connection, actions that are cheap for a client but costly for the server: idle frames (those that
 * carry no request data, such as PING), SETTINGS and rapid resets. Exceeding a limit throws a `ConnectionError`, so the
 * `count` methods may be called only while received frames are being parsed.
 */
import {
  cancelledCallsMax,
  cancelledCallsPerSecondMax,
  idleFramesPerSecondMax,
  settingsPerSecondMax,
} from '../../base/limits.ts';
import { ConnectionError, errorCodes } from './protocol.ts';

const secondMs = 1_000;

export class FloodLimiter {
  #periodStartMs = 0;
  #idleFrames = 0;
  #settingsFrames = 0;
  #rapidResets = 0;

  /** Lowers the counts once a second. `nowMs` comes from any monotonic clock. */
  tick(nowMs: number): void {
    const elapsedMs = nowMs - this.#periodStartMs;
    if (elapsedMs < secondMs) return;
    this.#periodStartMs = nowMs;
    this.#idleFrames = 0;
    this.#settingsFrames = 0;
    this.#rapidResets = Math.max(0, this.#rapidResets - (elapsedMs / secondMs) * cancelledCallsPerSecondMax);
  }

  /** Resets the count of idle frames after data was received or sent. */
  recordProgress(): void {
    this.#idleFrames = 0;
  }

  countIdleFrame(): void {
    if (++this.#idleFrames > idleFramesPerSecondMax) throw floodError();
  }

  countSettings(): void {
    if (++this.#settingsFrames > settingsPerSecondMax) throw floodError();
  }

  /** Counts a stream that the client reset before its response began. */
  countRapidReset(): void {
    if (++this.#rapidResets > cancelledCallsMax) throw floodError();
  }
}

function floodError(): ConnectionError {
  return new ConnectionError(errorCodes.enhanceYourCalm, 'too many frames');
}
