/** The arguments of `client.partitions`. */

import { usageError } from '../arguments/check.ts';
import { partitionCountMax } from '../listing/partition-keys.ts';
import type { Held } from '../lock/held.ts';
import { parseTimeoutMs } from '../lock/locks.ts';
import { defaultSessionTtl } from '../lock/session.ts';
import { type Duration, durationMs } from '../values.ts';

/** Options of `client.partitions`. */
export interface PartitionsOptions {
  /** The number of partitions, from 1 to 16,384. All instances must use the same. */
  readonly count: number;
  /**
   * How long a new instance waits for another to leave, and the partitions of one that has left wait for a new one,
   * before the shares are made equal again. Departures that follow each other share one delay, but the restart of a
   * host's only instance uses only that of its own share. 0 by default. All instances should use the same.
   */
  readonly rebalanceDelay?: Duration | undefined;
  /** How long the partitions of an instance that has crashed stay with it; 15 s by default. */
  readonly ttl?: Duration | undefined;
  /** Text that lists of partitions and locks show beside the host and process ID; by default the client's `label`. */
  readonly label?: string | undefined;
  /**
   * Maximum wait to join. By default the wait is unlimited, but fails if the client has never reached the cluster and
   * there is no `signal`. `Infinity` waits then too.
   */
  readonly timeout?: Duration | undefined;
  /** Cancels the wait to join. Afterwards, it has the effect of `close`. */
  readonly signal?: AbortSignal | undefined;
  /**
   * Receives the errors of callbacks with their partition, and the errors of the instance as a whole without one. All
   * are followed by another attempt. By default they are emitted as process warnings.
   */
  readonly onError?: ((error: unknown, failure: { readonly partition: number | undefined }) => void) | undefined;
}

/**
 * What the owner of a partition receives. `token`, `guard` and `held()` are those of the partition's lock, which stays
 * held after a request to pass it on, until the callback has ended.
 */
export interface PartitionContext extends Pick<Held, 'token' | 'guard' | 'held'> {
  /** From 0 to `count - 1`. */
  readonly partition: number;
  /**
   * Aborts when the callback must end. Its reason is a `LeaseError`: `cancelled` if the partition moves, `closed` after
   * `close`, `lease_lost` or `not_held` if it is lost, and the last error if the instance's calls keep failing.
   */
  readonly signal: AbortSignal;
}

/** Works on one partition until its signal aborts. */
export type PartitionCallback = (context: PartitionContext) => unknown;

export const partitionsUsage =
  'await client.partitions(group, { count, rebalanceDelay, ttl, label, timeout, signal, onError }, callback)';
const example = "await client.partitions('tenants', { count: 64 }, callback)";

export interface PartitionsRequest {
  readonly name: string;
  /** Names the partitions in messages. */
  readonly subject: string;
  readonly count: number;
  readonly rebalanceDelayMs: number;
  readonly ttlMs: number;
  readonly timeoutMs: number | undefined;
  readonly options: PartitionsOptions;
}

/** Throws `invalid_argument`. */
export function parsePartitionsRequest(name: string, options: PartitionsOptions): PartitionsRequest {
  const { count, rebalanceDelay = 0, ttl = defaultSessionTtl, timeout } = options;
  if (name === '') throw usageError('the name of the partitions must not be empty', example);
  checkCount(count, example);
  const timeoutMs = parseTimeoutMs(timeout);
  if (timeoutMs === 0) throw usageError('timeout must be positive', example);
  return {
    name,
    subject: `partitions ${JSON.stringify(name)}`,
    count,
    rebalanceDelayMs: durationMs(rebalanceDelay, 'rebalanceDelay'),
    ttlMs: durationMs(ttl, 'ttl'),
    timeoutMs,
    options,
  };
}

/** Throws `invalid_argument`, which shows `usage`. */
export function checkCount(count: unknown, usage: string): void {
  if (typeof count === 'number' && Number.isInteger(count) && count >= 1 && count <= partitionCountMax) return;
  const given = count === undefined ? 'missing' : typeof count === 'string' ? JSON.stringify(count) : String(count);
  throw usageError(`count is ${given}, but must be an integer from 1 to ${partitionCountMax}`, usage);
}
