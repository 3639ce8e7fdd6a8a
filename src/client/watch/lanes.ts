/**
 * The streams of a client's watches: one for all, or more if there are too many for one. A broken stream is reopened, on another member if
 * necessary, after a growing, randomised pause; its watches continue where they were. Watches refused for good get the error. Without
 * watches no stream is open.
 */
import { onAbort } from '../abort.ts';
import type { Timer } from '../clock.ts';
import type { Core } from '../core.ts';
import { type CallFailure, closedError, LeaseError, leaseError } from '../errors.ts';
import type { Channel } from '../transport/channel.ts';
import { type Subscriber, WatchStream } from './stream.ts';

/** Maximum number of watches on one stream; members refuse more than 10,000. */
const watchesPerStreamMax = 5_000;
/** Maximum time to reach a member, per attempt. Attempts continue while the client is open. */
const openMs = 5_000;
const pauseMsMin = 50;
const pauseMsMax = 2_000;

/** Pause after this many failures in a row, randomised between half and one and a half times its length. */
export function pauseAfter({ clock }: Core, failures: number): number {
  return Math.min(pauseMsMax, pauseMsMin * 2 ** Math.min(failures, 16)) * (0.5 + clock.random());
}

/** Errors that no retry, on any member, would fix. */
export function isFinal({ code, retryable }: LeaseError): boolean {
  if (code === 'invalid_auth_token') return !retryable;
  return ['permission_denied', 'auth_failed', 'unimplemented', 'invalid_argument', 'closed'].includes(code);
}

/** A watch of the client, whether on a stream or not. */
interface Member {
  clientClosed(error: LeaseError): void;
}

export class Lanes {
  readonly core: Core;
  readonly #open = new Set<Member>();
  readonly #lanes: Lane[] = [];
  readonly #laneOf = new Map<Subscriber, Lane>();

  constructor(core: Core) {
    this.core = core;
    onAbort(core.closed, () => this.#close());
  }

  /** Notifies the watch when the client is closed, until `remove`. */
  add(watch: Member): void {
    if (this.core.closed.aborted) watch.clientClosed(closedError('the client'));
    else this.#open.add(watch);
  }

  remove(watch: Member): void {
    this.#open.delete(watch);
  }

  /** Creates the watch on a stream, and again whenever that breaks, until `leave`. */
  join(subscriber: Subscriber): void {
    if (this.core.closed.aborted) return;
    let lane = this.#lanes.find(({ size }) => size < watchesPerStreamMax);
    if (lane === undefined) {
      lane = new Lane(this.core);
      this.#lanes.push(lane);
    }
    this.#laneOf.set(subscriber, lane);
    lane.join(subscriber);
  }

  leave(subscriber: Subscriber): void {
    this.#laneOf.get(subscriber)?.leave(subscriber);
    this.#laneOf.delete(subscriber);
  }

  /** Retries a refused watch with a new token, on a new stream, as the old token may have expired. */
  renew(subscriber: Subscriber): void {
    this.#laneOf.get(subscriber)?.renew(subscriber);
  }

  /** Requests the progress of all watches on open streams. */
  requestProgress(): void {
    for (const lane of this.#lanes) lane.requestProgress();
  }

  #close(): void {
    for (const lane of this.#lanes) lane.close();
    this.#laneOf.clear();
    for (const watch of [...this.#open]) watch.clientClosed(closedError('the client'));
  }
}

/** A sequence of streams and the watches on it. */
class Lane {
  readonly #core: Core;
  /** False once a member does not say why keys were deleted, until its stream is lost. */
  #asksCauses = true;
  readonly #members = new Set<Subscriber>();
  #stream: WatchStream | undefined;
  #channel: Channel | undefined;
  #failures = 0;
  #timer: Timer | undefined;

  constructor(core: Core) {
    this.#core = core;
  }

  get size(): number {
    return this.#members.size;
  }

  join(subscriber: Subscriber): void {
    this.#members.add(subscriber);
    if (this.#stream !== undefined) this.#stream.create(subscriber);
    else if (this.#timer === undefined) this.#open();
  }

  leave(subscriber: Subscriber): void {
    this.#members.delete(subscriber);
    this.#stream?.leave(subscriber);
    if (this.#members.size === 0) this.close();
  }

  renew(subscriber: Subscriber): void {
    const stale = new LeaseError('invalid_auth_token', 'a watch was refused', { retryable: true });
    if (this.#channel !== undefined) this.#core.streams.failed(this.#channel, stale);
    this.#members.add(subscriber);
    this.close();
    this.#open();
  }

  requestProgress(): void {
    this.#stream?.requestProgress();
  }

  close(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#stream?.close();
    this.#stream = undefined;
  }

  #open(): void {
    const { streams, closed } = this.#core;
    let channel: Channel | undefined;
    let broke: LeaseError | undefined;
    const asksCauses = this.#asksCauses;
    const stream = new WatchStream((failure) => {
      const error = this.#core.calls.classify(streamError(failure));
      if (error.code === 'unimplemented' && asksCauses) {
        this.#asksCauses = false;
        if (this.#stream === stream) this.#open();
        return;
      }
      broke = error;
      if (channel !== undefined) streams.failed(channel, broke);
      this.#lost(stream, broke);
    });
    this.#stream = stream;
    this.#channel = undefined;
    for (const subscriber of this.#members) stream.create(subscriber);
    streams.open(asksCauses ? 'watchCauses' : 'watch', stream, { timeoutMs: openMs, signal: closed }).then(
      (opened) => {
        channel = opened.channel;
        if (this.#stream === stream) this.#channel = channel;
        if (broke !== undefined) streams.failed(channel, broke);
        stream.attach(opened.call);
      },
      (error: unknown) => this.#lost(stream, openError(error)),
    );
  }

  #lost(stream: WatchStream, error: LeaseError): void {
    if (this.#stream !== stream) return;
    this.#stream = undefined;
    this.#asksCauses = true;
    stream.close();
    if (isFinal(error)) {
      for (const subscriber of [...this.#members]) subscriber.cancelled(error, false);
      return;
    }
    this.#failures = stream.answered ? 0 : this.#failures + 1;
    this.#timer = this.#core.clock.after(pauseAfter(this.#core, this.#failures), () => {
      this.#timer = undefined;
      if (this.#members.size > 0 && !this.#core.closed.aborted) this.#open();
    });
  }
}

function streamError(failure: CallFailure | undefined): LeaseError {
  if (failure !== undefined) return leaseError(failure, 'read');
  return new LeaseError('unavailable', 'the member ended the stream', { retryable: true });
}

function openError(error: unknown): LeaseError {
  return error instanceof LeaseError ? error : new LeaseError('internal', String(error), { cause: error });
}
