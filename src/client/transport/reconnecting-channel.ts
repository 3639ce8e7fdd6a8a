/**
 * The channel to one endpoint, which may be a name with several addresses or a load balancer (docs/decisions/0068).
 * Calls use its current connection.
 *
 * - `ready`, which the `Balancer` calls at first and after a failure, replaces the connection if its member does not
 *   serve, because a new one may reach another member. The old one is given up only once the new one works.
 * - `verify` checks a connection that has been quiet, before a write that cannot be repeated.
 * - `CredentialRotation` replaces the connection when the client's credentials change.
 */

import { inBackground } from '../background.ts';
import { elapsedMs, type Instant, readClocks, systemClock } from '../clock.ts';
import { CallFailure, grpcCodes, learnerText } from '../errors.ts';
import type { Channel, Metadata, StreamCall, StreamSink, UnaryOptions } from './channel.ts';
import { ConnectionSet, type Dialer, type TrackedConnection } from './connection-set.ts';
import { CredentialRotation } from './credential-rotation.ts';
import { race, slowAttemptMs } from './race.ts';

/** How many new connections are tried at once. */
const candidatesMax = 4;
/** How long a first connection may take before others are tried. A member that is catching up delays it by 1 s. */
const slowFirstConnectMs = 1_200;
/**
 * Bounds of the time between two new connections. If the endpoint is a single member, each would only reach that member
 * again, so the time doubles with each.
 */
const reconnectMsMin = 50;
const reconnectMsMax = 2_000;
/** After this long without a new connection, the earlier trouble is over, and that time begins at its minimum. */
const recoveredMsMin = 4 * reconnectMsMax;
/**
 * After this long without a response, the process may have been paused, and a member, a proxy or an overdue ping may
 * have closed the connection unnoticed. It is shorter than the default timeouts of all three.
 */
const unverifiedMsMax = 3_000;
/** The timeout of the health check in `verify`. It leaves most of a call's default timeout for another connection. */
const verifyTimeoutMs = 1_500;
const refusalCodes: readonly number[] = [grpcCodes.permissionDenied, grpcCodes.unauthenticated];

export class ReconnectingChannel implements Channel {
  readonly endpoint: string;
  readonly #connections: ConnectionSet;
  readonly #rotation: CredentialRotation;
  readonly #backoff = new ReconnectBackoff();
  /** When the last request that got a response was sent, or the last successful `ready` began. */
  #verified: Instant | undefined;
  /** The health check of `verify` that is in progress, which concurrent writes share. */
  #verifying: Promise<void> | undefined;

  constructor(endpoint: string, dialer: Dialer) {
    this.endpoint = endpoint;
    this.#connections = new ConnectionSet(dialer);
    this.#rotation = new CredentialRotation(this.#connections);
  }

  /** If no connection works, the current one stays. This then rejects only if its member has not responded at all. */
  async ready(timeoutMs: number, signal?: AbortSignal): Promise<void> {
    const start = readClocks(systemClock);
    this.#rotation.replaceIfOutdated();
    const old = this.#connections.current;
    const slowMs = old.isUsed ? slowAttemptMs : slowFirstConnectMs;
    const probe = old.isUsed
      ? checkUsed(old, timeoutMs, signal)
      : connectUnused(old, timeoutMs, signal).then(() => true);
    const oldIfServing = probe.then((serves) => (serves ? old : Promise.reject()));
    const opened: TrackedConnection[] = [];
    const attempts = this.#attempts(oldIfServing, opened, start.monotonicMs + timeoutMs, signal);
    const chosen = await race(systemClock, attempts, slowMs);
    for (const connection of opened) {
      if (connection === chosen) this.#connections.replace(old, connection);
      else this.#connections.discard(connection);
    }
    if (chosen === undefined) await probe; // Throws if the old member has not responded.
    this.#verified = start;
  }

  /**
   * Yields `first`, and then opens a connection each time `race` asks for more. It does so while the earlier ones are
   * slow or have failed, because a load balancer may have given those to a member that hangs.
   */
  *#attempts(
    first: Promise<TrackedConnection>,
    opened: TrackedConnection[],
    deadlineMs: number,
    signal: AbortSignal | undefined,
  ): Generator<Promise<TrackedConnection>> {
    yield first;
    while (opened.length < candidatesMax && !this.#connections.isClosed && this.#backoff.tryReconnect()) {
      const candidate = this.#connections.open();
      opened.push(candidate);
      yield connectUnused(candidate, deadlineMs - systemClock.monotonicMs(), signal).then(() => candidate);
    }
  }

  verify(): Promise<void> | undefined {
    if (this.#verified !== undefined && elapsedMs(systemClock, this.#verified) < unverifiedMsMax) return undefined;
    this.#verifying ??= inBackground(() => this.#checkHealthBeforeWrite()).finally(() => {
      this.#verifying = undefined;
    });
    return this.#verifying;
  }

  async #checkHealthBeforeWrite(): Promise<void> {
    const sent = readClocks(systemClock);
    if (!(await this.#connections.current.member.checkHealth(verifyTimeoutMs, undefined))) {
      const message = `${this.endpoint} has no leader, or is cut off, catching up or short of space`;
      throw new CallFailure(grpcCodes.unavailable, message, false);
    }
    this.#verified = sent;
  }

  async unary(path: string, request: Uint8Array, options: UnaryOptions): Promise<Uint8Array> {
    const sent = readClocks(systemClock);
    const connection = this.#useCurrent(sent);
    try {
      const response = await connection.member.unary(path, request, options);
      this.#recordResponse(sent);
      this.#rotation.onAccepted(connection);
      return response;
    } catch (error) {
      this.#recordFailure(connection, error);
      throw error;
    }
  }

  stream(path: string, metadata: Metadata, sink: StreamSink): StreamCall {
    const sent = readClocks(systemClock);
    const connection = this.#useCurrent(sent);
    const message = (bytes: Uint8Array): void => {
      this.#recordResponse(sent);
      sink.message(bytes);
    };
    const end: StreamSink['end'] = (failure) => {
      this.#rotation.removeStream(sink);
      this.#recordFailure(connection, failure);
      sink.end(failure);
    };
    this.#rotation.addStream(sink, connection);
    return connection.member.stream(path, metadata, { message, end });
  }

  close(): void {
    this.#rotation.stop();
    this.#connections.close();
  }

  #useCurrent(now: Instant): TrackedConnection {
    this.#rotation.checkIfDue(now.monotonicMs);
    const { current } = this.#connections;
    current.isUsed = true;
    return current;
  }

  #recordResponse(sent: Instant): void {
    if (sent.monotonicMs > (this.#verified?.monotonicMs ?? 0)) this.#verified = sent;
  }

  #recordFailure(connection: TrackedConnection, failure: unknown): void {
    if (!(failure instanceof CallFailure)) return;
    if (failure.message.includes(learnerText)) connection.reachedLearner = true;
    if (refusalCodes.includes(failure.grpcCode)) this.#rotation.onRefused(connection);
  }
}

/** An unused connection only needs to open. If its member does not serve, a call fails and `ready` runs again. */
function connectUnused(connection: TrackedConnection, timeoutMs: number, signal?: AbortSignal): Promise<void> {
  connection.isUsed = true;
  return connection.member.connect(timeoutMs, signal);
}

/**
 * Resolves to whether the member serves, and rejects if it does not respond. A learner passes health checks but rejects
 * calls. It may be promoted at any time, so a rejected call counts against it in the next check only.
 */
async function checkUsed(connection: TrackedConnection, timeoutMs: number, signal?: AbortSignal): Promise<boolean> {
  const { member, reachedLearner } = connection;
  connection.reachedLearner = false;
  return (await member.checkHealth(timeoutMs, signal)) && !reachedLearner;
}

class ReconnectBackoff {
  /** In monotonic ms. */
  #lastMs: number | undefined;
  #delayMs = 0;

  /** Whether a new connection may be made now. If so, it counts as made. */
  tryReconnect(): boolean {
    const nowMs = systemClock.monotonicMs();
    if (this.#lastMs !== undefined && nowMs - this.#lastMs < this.#delayMs) return false;
    const isNewTrouble = this.#lastMs === undefined || nowMs - this.#lastMs > recoveredMsMin;
    this.#delayMs = isNewTrouble ? reconnectMsMin : Math.min(reconnectMsMax, 2 * this.#delayMs);
    this.#lastMs = nowMs;
    return true;
  }
}
