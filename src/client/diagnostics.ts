/**
 * The channels of `node:diagnostics_channel` on which locks and jobs report (docs/develop/locks.md#observing-locks).
 * Callers check `hasSubscribers` before they do any work for a message.
 */
import { channel } from 'node:diagnostics_channel';
import type { LeaseError } from './errors.ts';
import type { JobRun } from './listing/jobs.ts';
import type { Skipped } from './once/result.ts';

/** Identifies the lock in a message. */
export interface LockMessage {
  /** Without the client's namespace. */
  readonly name: string;
  readonly kind: 'lock' | 'read lock' | 'semaphore';
}

/** A request for a lock has ended. */
export interface LockWaitMessage extends LockMessage {
  /** `busy`: a request that does not wait found the lock taken. */
  readonly outcome: 'acquired' | 'busy' | 'failed';
  /** In milliseconds. */
  readonly duration: number;
  /** Set if it failed. */
  readonly error: LeaseError | undefined;
}

/** A lock was released or lost. */
export interface LockHoldMessage extends LockMessage {
  readonly token: bigint;
  /** In milliseconds. */
  readonly duration: number;
}

/** A lock was lost. */
export interface LockLossMessage extends LockMessage {
  readonly token: bigint;
  /** `lease`: its lease ended. `deleted`: another client deleted its key. */
  readonly cause: 'lease' | 'deleted' | 'maxHold';
  readonly error: LeaseError;
}

/** A run of a job in this process has ended. */
export interface JobRunMessage extends JobRun {
  readonly name: string;
  readonly result: Exclude<JobRun['result'], 'running'>;
  readonly duration: number;
}

/** A call of `once` did not run its job. */
export interface JobSkipMessage extends Skipped {
  readonly name: string;
}

interface Channel<Message> {
  readonly hasSubscribers: boolean;
  publish(message: Message): void;
}

export const channels: {
  readonly wait: Channel<LockWaitMessage>;
  readonly hold: Channel<LockHoldMessage>;
  readonly loss: Channel<LockLossMessage>;
  readonly jobRun: Channel<JobRunMessage>;
  readonly jobSkip: Channel<JobSkipMessage>;
} = {
  wait: channel('leasehold:lock:wait'),
  hold: channel('leasehold:lock:hold'),
  loss: channel('leasehold:lock:loss'),
  jobRun: channel('leasehold:job:run'),
  jobSkip: channel('leasehold:job:skip'),
};
