/** Parses integer flags in every notation that etcd accepts. Some values outside our limits are clamped. */
import { parseInteger } from '../../base/argv.ts';
import { requestBytesLargest } from '../../base/limits.ts';
import { ConfigError } from './error.ts';
import { findFlag } from './flags/flags.ts';
import type { FlagValues } from './values.ts';

const heartbeatMsMin = 10;
/** Larger limits cause the same warning as in etcd. */
const recommendedRequestBytes = 10 * 1024 * 1024;

export class IntegerFlags {
  readonly #values: FlagValues;
  readonly #warnings: string[];

  /** `warnings` collects a line for each number that was clamped. */
  constructor(values: FlagValues, warnings: string[]) {
    this.#values = values;
    this.#warnings = warnings;
  }

  inRange(flag: string, min: number, max: number): number {
    const number = parseInteger(this.#values.text(flag));
    if (number !== undefined && number >= min && number <= max) return number;
    throw this.#error(flag, `is not a whole number from ${min} to ${max}`);
  }

  /** Accepts any positive 32-bit value, and clamps it to `max`. */
  atMost(flag: string, max: number): number {
    const number = this.inRange(flag, 1, 2 ** 32 - 1);
    return number <= max ? number : this.#warnClamped(flag, number, max);
  }

  /** An election timeout must be at least five heartbeats. */
  raftTimings(): { readonly heartbeatMs: number; readonly electionMs: number } {
    const heartbeatMs = this.inRange('heartbeat-interval', 1, 10_000);
    const electionMs = this.inRange('election-timeout', 1, 50_000);
    if (electionMs < 5 * heartbeatMs) {
      const min = `--election-timeout=${5 * heartbeatMs}`;
      const reason = `${electionMs} ms is less than five heartbeats of ${heartbeatMs} ms; use ${min} or more`;
      throw new ConfigError('election-timeout', reason);
    }
    if (heartbeatMs >= heartbeatMsMin) return { heartbeatMs, electionMs };
    this.#warnClamped('heartbeat-interval', heartbeatMs, heartbeatMsMin);
    return { heartbeatMs: heartbeatMsMin, electionMs: Math.max(electionMs, 5 * heartbeatMsMin) };
  }

  /** As in etcd, 0 means the default and a negative number means no quota. */
  quota(): number {
    const flag = 'quota-backend-bytes';
    const bytes = parseInteger(this.#values.text(flag));
    if (bytes === undefined) {
      const reason =
        'is not a whole number of bytes (2147483648 is 2 GiB); 0 selects the default, and -1 disables the quota';
      throw this.#error(flag, reason);
    }
    if (bytes === 0) return Number(findFlag(flag)?.defaultValue);
    return bytes < 0 ? Number.POSITIVE_INFINITY : this.inRange(flag, 1, 2 ** 40);
  }

  requestBytes(): number {
    const flag = 'max-request-bytes';
    const bytes = this.inRange(flag, 1024, requestBytesLargest);
    if (bytes > recommendedRequestBytes) {
      const source = this.#values.sourceOf(flag);
      this.#warnings.push(
        `exceeded recommended request limit: ${source} is ${bytes}, the recommended maximum is ${recommendedRequestBytes}`,
      );
    }
    return bytes;
  }

  #warnClamped(flag: string, number: number, clamped: number): number {
    const which = clamped < number ? 'maximum' : 'minimum';
    this.#warnings.push(`${this.#values.sourceOf(flag)}: ${number} is adjusted to ${clamped}, the ${which}`);
    return clamped;
  }

  #error(flag: string, reason: string): ConfigError {
    return new ConfigError(flag, `${JSON.stringify(this.#values.text(flag))} ${reason}`);
  }
}
