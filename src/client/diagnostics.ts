/**
 * The channels of `node:diagnostics_channel` on which locks, elections, jobs and partitions report
 * (docs/develop/observing.md). Callers check `hasSubscribers` before they do any work for a message.
 */
import { channel, type TracingChannel, tracingChannel } from 'node:diagnostics_channel';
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

/** The events of one trace share one message. Node adds these fields when the traced work ends. */
export interface TraceMessage {
  readonly result?: unknown;
  readonly error?: unknown;
}

/** A call of a lock method: its wait and, if it has a callback, that callback and the release. */
export interface LockTraceMessage extends TraceMessage {
  /** Without the client's namespace. */
  readonly names: readonly string[];
  readonly kind: LockMessage['kind'];
  /** The token of each name, in the same order. Undefined until the call holds them all. */
  tokens: readonly bigint[] | undefined;
}

/** A term of a candidate in an election. */
export interface ElectionTraceMessage extends TraceMessage {
  readonly name: string;
  readonly token: bigint;
  /** Set at the end, if the term was lost. */
  loss: LeaseError | undefined;
}

/** A run of a job's callback. */
export interface JobTraceMessage extends TraceMessage {
  readonly name: string;
  readonly occurrence: string;
  readonly attempt: number;
  readonly token: bigint;
}

/** A run of a partition's callback. */
export interface PartitionTraceMessage extends TraceMessage {
  readonly name: string;
  readonly partition: number;
  readonly token: bigint;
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

export const traces: {
  readonly lock: TracingChannel<LockTraceMessage>;
  readonly election: TracingChannel<ElectionTraceMessage>;
  readonly job: TracingChannel<JobTraceMessage>;
  readonly partition: TracingChannel<PartitionTraceMessage>;
} = {
  lock: tracingChannel('leasehold:lock'),
  election: tracingChannel('leasehold:election'),
  job: tracingChannel('leasehold:job'),
  partition: tracingChannel('leasehold:partition'),
};

/** Runs `work` as one trace, in the stores that subscribers have bound. Without subscribers, it only calls `work`. */
export function trace<Message extends TraceMessage, T>(
  tracing: TracingChannel<Message>,
  createMessage: () => NoInfer<Message>,
  work: () => T | Promise<T>,
): T | Promise<T> {
  return tracing.hasSubscribers ? tracing.tracePromise(async () => await work(), createMessage()) : work();
}
