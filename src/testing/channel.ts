/**
 * An in-memory `Channel` to one member. It connects on first use, reconnects after a loss, and backs off after a
 * refused connection. Calls behave as they do over gRPC.
 */
import { grpcKeepaliveDefaults } from '../base/limits.ts';
import { onAbort } from '../client/abort.ts';
import type { Timer } from '../client/clock.ts';
import { CallFailure, grpcCodes } from '../client/errors.ts';
import type { Channel, Metadata, StreamCall, StreamSink, UnaryOptions } from '../client/transport/channel.ts';
import { ClientCall } from './client-call.ts';
import { type ConnectionEnd, dial } from './connection.ts';
import type { Host } from './host.ts';
import type { TestMember } from './member.ts';
import type { Network } from './network.ts';
import type { CallHeader } from './server-call.ts';

export interface ChannelSettings {
  readonly pingMs: number;
  readonly pingTimeoutMs?: number | undefined;
  /** Called for every call and every wait for a connection. */
  onRequest(): void;
}

/** The bounds of the backoff, and the default ping timeout, as in client/transport/grpc-channel.ts. */
const backoffMsMin = 100;
const backoffMsMax = 1_000;
const pingTimeoutMsDefault = 4_000;
/** Maximum time for one attempt to connect. */
const dialMsMax = 20_000;

/**
 * `idle` becomes `connecting` on first use, and then `up`, or `backoff` if the member refuses. A lost connection and
 * the end of a backoff both lead back to `idle`. Calls wait while it is `connecting`, and fail during a `backoff`.
 */
type State = 'idle' | 'connecting' | 'up' | 'backoff' | 'closed';

export class MemoryChannel implements Channel {
  readonly endpoint: string;
  readonly #host: Host;
  readonly #member: TestMember;
  readonly #network: Network;
  readonly #settings: ChannelSettings;
  #state: State = 'idle';
  #connection: ConnectionEnd | undefined;
  #failures = 0;
  /** Number of the current attempt; results of older ones are ignored. */
  #attemptNumber = 0;
  #timer: Timer | undefined;
  readonly #calls = new Set<ClientCall>();
  /** Callers that wait for a connection. */
  readonly #waiters = new Set<(failure: CallFailure | undefined) => void>();

  constructor(endpoint: string, host: Host, member: TestMember, network: Network, settings: ChannelSettings) {
    this.endpoint = endpoint;
    this.#host = host;
    this.#member = member;
    this.#network = network;
    this.#settings = settings;
  }

  ready(timeoutMs: number, signal?: AbortSignal): Promise<void> {
    if (this.#state === 'up') return Promise.resolve();
    this.#settings.onRequest();
    return new Promise((resolve, reject) => {
      let unsubscribe = (): void => {};
      const finish = (failure: CallFailure | undefined): void => {
        timer.cancel();
        unsubscribe();
        this.#waiters.delete(finish);
        if (failure === undefined) resolve();
        else reject(failure);
      };
      const timer = this.#host.after(timeoutMs, () => finish(this.#noConnection(' in time')));
      this.#waiters.add(finish);
      unsubscribe = onAbort(signal, () => finish(cancelledFailure()));
      if (this.#state === 'closed') finish(this.#noConnection(': closed'));
      else if (this.#state === 'backoff') finish(this.#noConnection(': connection refused'));
      // A signal that was aborted already has removed this waiter again.
      else if (this.#state === 'idle' && this.#waiters.size > 0) this.#dial();
    });
  }

  async unary(path: string, request: Uint8Array, options: UnaryOptions): Promise<Uint8Array> {
    const { metadata, timeoutMs, signal } = options;
    if (this.#state === 'closed') throw closedFailure();
    if (signal?.aborted === true) throw cancelledFailure();
    return await new Promise((resolve, reject) => {
      let response: Uint8Array | undefined;
      const sink: StreamSink = {
        message: (bytes) => {
          response = bytes;
        },
        end: (failure) => {
          unsubscribe();
          if (failure !== undefined) reject(failure);
          else resolve(response ?? new Uint8Array());
        },
      };
      const call = this.#startCall({ path, metadata, timeoutMs: Math.max(0, timeoutMs) }, sink, request);
      const unsubscribe = onAbort(signal, () => call.cancel());
    });
  }

  stream(path: string, metadata: Metadata, sink: StreamSink): StreamCall {
    return this.#startCall({ path, metadata, timeoutMs: undefined }, sink);
  }

  close(): void {
    if (this.#state === 'closed') return;
    for (const call of [...this.#calls]) call.cancel();
    this.#state = 'closed';
    this.#timer?.cancel();
    this.#connection?.close();
    for (const finish of [...this.#waiters]) finish(this.#noConnection(': closed'));
  }

  get closed(): boolean {
    return this.#state === 'closed';
  }

  /** Number of open calls. */
  get calls(): number {
    return this.#calls.size;
  }

  /** Breaks the connection at both ends, immediately. */
  disconnect(): void {
    const end = this.#connection;
    const remote = end?.other;
    end?.break();
    remote?.break();
  }

  /** Simulates a killed client process: the member sees the connection close, and pending calls never settle. */
  abandon(): void {
    this.#state = 'closed';
    this.#connection?.close();
  }

  /** The `request` of a unary call is sent together with the start of the call. */
  #startCall(header: CallHeader, sink: StreamSink, request?: Uint8Array): ClientCall {
    const call = new ClientCall(this.#host, header, sink, (each) => this.#calls.delete(each));
    this.#calls.add(call);
    this.#settings.onRequest();
    if (request !== undefined) {
      call.write(request);
      call.end();
    }
    if (this.#connection !== undefined && this.#state === 'up') call.onConnected(this.#connection, this.#member);
    else if (this.#state === 'idle') this.#dial();
    else if (this.#state !== 'connecting') {
      const failure = this.#state === 'closed' ? closedFailure() : refusedFailure('connection refused');
      queueMicrotask(() => call.finish(failure));
    }
    return call;
  }

  #dial(): void {
    this.#state = 'connecting';
    const attempt = ++this.#attemptNumber;
    const isCurrent = (): boolean => this.#attemptNumber === attempt && this.#state === 'connecting';
    const { pingMs, pingTimeoutMs = Math.min(pingMs, pingTimeoutMsDefault) } = this.#settings;
    const pings = {
      client: { intervalMs: pingMs, timeoutMs: pingTimeoutMs },
      server: grpcKeepaliveDefaults,
    };
    this.#timer = this.#host.after(dialMsMax, () => {
      if (isCurrent()) this.#onRefused('timed out');
    });
    dial(this.#network, this.#host, this.#member, pings, {
      onConnected: (end) => {
        if (isCurrent()) this.#onConnected(end);
        // The attempt was given up. `end` is up only after this function returns, and can then be closed.
        else queueMicrotask(() => end.close());
        return () => this.#onDropped(end);
      },
      onRefused: () => {
        if (isCurrent()) this.#onRefused('connection refused');
      },
    });
  }

  #onConnected(end: ConnectionEnd): void {
    this.#timer?.cancel();
    this.#state = 'up';
    this.#connection = end;
    this.#failures = 0;
    // `end` can send only after `dial`'s callback has returned.
    queueMicrotask(() => {
      if (!end.up) return;
      for (const call of [...this.#calls]) call.onConnected(end, this.#member);
      for (const finish of [...this.#waiters]) finish(undefined);
    });
  }

  #onRefused(reason: string): void {
    this.#timer?.cancel();
    this.#state = 'backoff';
    this.#failCalls(refusedFailure(reason));
    for (const finish of [...this.#waiters]) finish(this.#noConnection(`: ${reason}`));
    // gRPC's connection backoff: a multiplier of 1.6, and a jitter of 20%.
    const backoffMs = Math.min(backoffMsMax, backoffMsMin * 1.6 ** this.#failures) * (0.8 + 0.4 * this.#host.random());
    this.#failures++;
    this.#timer = this.#host.after(backoffMs, () => {
      this.#state = 'idle';
    });
  }

  #onDropped(end: ConnectionEnd): void {
    if (this.#connection !== end || this.#state === 'closed') return;
    this.#connection = undefined;
    this.#state = 'idle';
    this.#failCalls(new CallFailure(grpcCodes.unavailable, 'Connection dropped', true));
  }

  #failCalls(failure: CallFailure): void {
    for (const call of [...this.#calls]) call.finish(failure);
  }

  #noConnection(reason: string): CallFailure {
    return new CallFailure(grpcCodes.unavailable, `no connection to ${this.endpoint}${reason}`, false);
  }
}

/** The last argument of `CallFailure` says whether the request may have reached the member. */
function refusedFailure(reason: string): CallFailure {
  return new CallFailure(grpcCodes.unavailable, `No connection established. Last error: ${reason}`, false);
}

function closedFailure(): CallFailure {
  return new CallFailure(grpcCodes.unavailable, 'the channel is closed', false);
}

function cancelledFailure(): CallFailure {
  return new CallFailure(grpcCodes.cancelled, 'cancelled', false);
}
