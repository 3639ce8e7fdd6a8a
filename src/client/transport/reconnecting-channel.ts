/**
 * The channel to one endpoint, which may be a name with several addresses or a load balancer (docs/decisions/0068).
 * Calls use its current connection. A replaced connection stays open until its calls have ended. It has three duties:
 *
 * - `ready`, which the `Balancer` calls at first and after a failure, replaces the connection if its member does not
 *   serve, because a new one may reach another member. The old one is given up only once the new one works.
 * - `verify` checks a connection that has been quiet, before a write that cannot be repeated.
 * - The client's credentials (its certificate) change when its cluster file is replaced. A connection with the old ones
 *   is then *outdated*, and is replaced. `#moveStreams` then asks its open streams to follow.
 *
 * Members may not accept the new credentials yet, so an outdated connection is kept for as long as it is the safer one:
 *
 *     the outdated connection   noticed by            is replaced
 *     works                     `#checkCredentials`   once a new connection has passed a health check
 *     has failed                `ready`               at once
 *     is refused                `#recordFailure`      at once
 *     was refused earlier       `#checkCredentials`   at once
 */

import { inBackground } from '../background.ts';
import { elapsedMs, type Instant, readClocks, systemClock, type Timer } from '../clock.ts';
import { CallFailure, grpcCodes, learnerText } from '../errors.ts';
import type { Channel, Metadata, StreamCall, StreamSink, UnaryOptions } from './channel.ts';
import { race } from './race.ts';

/** One connection, which is made again if it closes. `connect` and `checkHealth` reject like `Channel.ready`. */
export interface MemberConnection extends Pick<Channel, 'unary' | 'stream' | 'close'> {
  connect(timeoutMs: number, signal: AbortSignal | undefined): Promise<void>;
  /** Connects if needed, and asks whether the member serves. An open connection alone does not show that it runs. */
  checkHealth(timeoutMs: number, signal: AbortSignal | undefined): Promise<boolean>;
  /** Calls `callback` when no call is open. */
  whenIdle(callback: () => void): void;
}

export interface Dialer {
  /** Creates a connection, which starts on first use. Each tries the endpoint's addresses in another order. */
  dial(): MemberConnection;
  /** Whether the connection has credentials that have since been replaced. */
  isOutdated?(connection: MemberConnection): boolean;
  close(): void;
}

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
/** How often a channel in use looks for new credentials. Each look reads the cluster file. */
const credentialsCheckMs = 2_000;
const refusalCodes: readonly number[] = [grpcCodes.permissionDenied, grpcCodes.unauthenticated];

export class ReconnectingChannel implements Channel {
  readonly endpoint: string;
  readonly #dialer: Dialer;
  /** The current connection, those being tried, and replaced ones with open calls. */
  readonly #connections = new Set<MemberConnection>();
  #current: MemberConnection;
  /** Whether no call or check has used the current connection. It has then not failed, and needs no health check. */
  #isCurrentUnused = true;
  #isClosed = false;
  #checkCredentialsAtMs = 0;
  /** The open streams whose owners can reopen them with new credentials, each with its connection. */
  readonly #movable = new Map<StreamSink, MemberConnection>();
  #moveTimer: Timer | undefined;
  /** When `ready` last opened a new connection, in monotonic ms, and how long the next must wait after that. */
  #reconnect = { atMs: Number.NEGATIVE_INFINITY, delayMs: 0 };
  /**
   * When the last request that got a response was sent. While this is recent, the connection counts as open, and
   * `verify` skips its health check. That holds even if the response to `ready` was that the member does not serve.
   */
  #verified: Instant | undefined;
  /** The health check of `verify` that is in progress, which concurrent writes share. */
  #verifying: Promise<void> | undefined;
  /**
   * The connection on which a learner (a member without a vote) has rejected a call since the last `ready`. A learner
   * passes health checks, so only this shows that the connection must be replaced.
   */
  #learner: MemberConnection | undefined;
  /** The connection on which the member refused the user, until a call on it succeeds. See `#checkCredentials`. */
  #refused: MemberConnection | undefined;

  constructor(endpoint: string, dialer: Dialer) {
    this.endpoint = endpoint;
    this.#dialer = dialer;
    this.#current = this.#open();
  }

  /**
   * Checks the current connection, and opens further ones while the earlier ones are slow or have failed, because a
   * load balancer may have given those to a member that hangs. The first that works becomes the current one.
   *
   * A connection that has been used is under suspicion, and works only if it passes a health check. A new one works as
   * soon as it is open. If its member does not serve either, the next call fails, and this runs again.
   */
  async ready(timeoutMs: number, signal?: AbortSignal): Promise<void> {
    const start = readClocks(systemClock);
    this.#replaceIfOutdated();
    const old = this.#current;
    const isUnused = this.#isCurrentUnused;
    const isLearner = this.#learner === old;
    this.#isCurrentUnused = false;
    this.#learner = undefined;
    // This resolves to whether the member serves, and rejects if the member does not respond.
    const health = isUnused ? old.connect(timeoutMs, signal).then(() => true) : old.checkHealth(timeoutMs, signal);
    const candidates: MemberConnection[] = [];
    const oldIfServing = health.then((isServing) => (isServing && !isLearner ? old : Promise.reject()));
    const attempts = this.#attempts(oldIfServing, candidates, start.monotonicMs + timeoutMs, signal);
    // `race` starts the next attempt when the earlier ones have failed or are slow, which by default is after 250 ms.
    // It resolves to the first connection that works, or to undefined if none does.
    const slowFirstAttemptMs = isUnused ? slowFirstConnectMs : undefined;
    const chosen = await race(systemClock, attempts, slowFirstAttemptMs);
    if (chosen !== undefined && chosen !== old && this.#current === old) this.#switchTo(chosen);
    for (const candidate of candidates) if (candidate !== this.#current) this.#discard(candidate);
    // If none works, the old one is kept, even if its member does not serve. But if that member has not responded at
    // all, `health` has rejected, and so does this call.
    if (chosen === undefined) await health;
    this.#verified = start;
  }

  verify(): Promise<void> | undefined {
    if (this.#verified !== undefined && elapsedMs(systemClock, this.#verified) < unverifiedMsMax) return undefined;
    this.#verifying ??= inBackground(() => this.#checkHealthBeforeWrite()).finally(() => {
      this.#verifying = undefined;
    });
    return this.#verifying;
  }

  async unary(path: string, request: Uint8Array, options: UnaryOptions): Promise<Uint8Array> {
    const sent = readClocks(systemClock);
    if (sent.monotonicMs >= this.#checkCredentialsAtMs) this.#checkCredentials(sent);
    this.#isCurrentUnused = false;
    const connection = this.#current;
    try {
      const response = await connection.unary(path, request, options);
      this.#recordResponse(sent);
      if (this.#refused === connection) this.#refused = undefined;
      return response;
    } catch (error) {
      this.#recordFailure(connection, error);
      throw error;
    }
  }

  stream(path: string, metadata: Metadata, sink: StreamSink): StreamCall {
    const sent = readClocks(systemClock);
    if (sent.monotonicMs >= this.#checkCredentialsAtMs) this.#checkCredentials(sent);
    this.#isCurrentUnused = false;
    const message = (bytes: Uint8Array): void => {
      this.#recordResponse(sent);
      sink.message(bytes);
    };
    const connection = this.#current;
    const end: StreamSink['end'] = (failure) => {
      this.#movable.delete(sink);
      this.#recordFailure(connection, failure);
      sink.end(failure);
    };
    if (sink.outdated !== undefined) this.#movable.set(sink, connection);
    this.#scheduleMoves();
    return connection.stream(path, metadata, { message, end });
  }

  close(): void {
    this.#isClosed = true;
    this.#moveTimer?.cancel();
    for (const connection of this.#connections) this.#discard(connection);
    this.#dialer.close();
  }

  #isOutdated(): boolean {
    return !this.#isClosed && this.#dialer.isOutdated?.(this.#current) === true;
  }

  /**
   * Replaces an outdated connection, because members will soon refuse its credentials. They may not accept the new ones
   * yet, so the new connection must first pass a health check.
   */
  #checkCredentials({ monotonicMs }: Instant): void {
    this.#checkCredentialsAtMs = monotonicMs + credentialsCheckMs;
    // The old credentials may have been refused before the new ones arrived. During a health check, a watch could still
    // be opened with them. It would be refused in a message, unseen by this class, and stay without events.
    if (this.#refused === this.#current) this.#replaceIfOutdated();
    if (!this.#isOutdated()) return;
    const [old, candidate] = [this.#current, this.#open()];
    const health = inBackground(() => candidate.checkHealth(credentialsCheckMs, undefined)).catch(() => false);
    void health.then((isServing) =>
      isServing && this.#current === old ? this.#switchTo(candidate) : this.#discard(candidate),
    );
  }

  /**
   * Runs `#moveStreams` periodically while there are movable streams. Otherwise a stream would keep its outdated
   * connection open, and an operator who waits for the old credentials to go out of use would wait for ever.
   */
  #scheduleMoves(): void {
    if (this.#isClosed || this.#moveTimer !== undefined || this.#movable.size === 0) return;
    const move = async (): Promise<void> => {
      await this.#moveStreams();
      this.#moveTimer = undefined;
      this.#scheduleMoves();
    };
    this.#moveTimer = inBackground(() => systemClock.after(credentialsCheckMs, () => void move(), 'background'));
  }

  /** Asks the streams on outdated connections to reopen, but only once the member has accepted the new credentials. */
  async #moveStreams(): Promise<void> {
    if (this.#isOutdated()) return this.#checkCredentials(readClocks(systemClock));
    const outdated = [...this.#movable].filter(([, each]) => each !== this.#current && this.#dialer.isOutdated?.(each));
    if (outdated.length === 0) return;
    const isServing = await this.#current.checkHealth(credentialsCheckMs, undefined).catch(() => false);
    if (isServing) for (const [sink] of outdated) sink.outdated?.();
  }

  /**
   * Replaces an outdated connection without the health check of `#checkCredentials`. That is for one that has failed or
   * been refused, because it would only reconnect in vain with its old credentials.
   */
  #replaceIfOutdated(): void {
    if (!this.#isOutdated()) return;
    this.#switchTo(this.#open());
    this.#isCurrentUnused = true;
  }

  #switchTo(connection: MemberConnection): void {
    const old = this.#current;
    this.#current = connection;
    old.whenIdle(() => this.#discard(old));
  }

  #recordResponse(sent: Instant): void {
    if (sent.monotonicMs > (this.#verified?.monotonicMs ?? 0)) this.#verified = sent;
  }

  #recordFailure(connection: MemberConnection, failure: unknown): void {
    if (!(failure instanceof CallFailure)) return;
    if (failure.message.includes(learnerText)) this.#learner = connection;
    if (!refusalCodes.includes(failure.grpcCode)) return;
    this.#refused = connection;
    this.#replaceIfOutdated();
  }

  async #checkHealthBeforeWrite(): Promise<void> {
    const sent = readClocks(systemClock);
    if (!(await this.#current.checkHealth(verifyTimeoutMs, undefined))) {
      throw new CallFailure(
        grpcCodes.unavailable,
        `${this.endpoint} has no leader, or is cut off, catching up or short of space`,
        false,
      );
    }
    this.#verified = sent;
  }

  /** Whether a new connection may be made now. If so, that is recorded. */
  #mayReconnect(): boolean {
    const nowMs = systemClock.monotonicMs();
    const { atMs, delayMs } = this.#reconnect;
    if (this.#isClosed || nowMs - atMs < delayMs) return false;
    // This also holds for the first new connection, because `atMs` begins at minus infinity.
    const hasRecovered = nowMs - atMs > recoveredMsMin;
    this.#reconnect = { atMs: nowMs, delayMs: hasRecovered ? reconnectMsMin : Math.min(reconnectMsMax, 2 * delayMs) };
    return true;
  }

  /** Yields `first`, and then attempts with new connections, which it adds to `candidates`. */
  *#attempts(
    first: Promise<MemberConnection>,
    candidates: MemberConnection[],
    deadlineMs: number,
    signal: AbortSignal | undefined,
  ): Generator<Promise<MemberConnection>> {
    yield first;
    while (candidates.length < candidatesMax && this.#mayReconnect()) {
      const candidate = this.#open();
      candidates.push(candidate);
      yield candidate.connect(deadlineMs - systemClock.monotonicMs(), signal).then(() => candidate);
    }
  }

  #open(): MemberConnection {
    const connection = this.#dialer.dial();
    this.#connections.add(connection);
    return connection;
  }

  #discard(connection: MemberConnection): void {
    if (this.#connections.delete(connection)) connection.close();
  }
}
