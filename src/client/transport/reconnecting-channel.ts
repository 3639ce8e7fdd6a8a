/**
 * The channel to one endpoint, which may be a name with several addresses or a load balancer (docs/decisions/0068). It
 * replaces its connection when the member on it does not serve, because a new one may reach another member. The old
 * connection is given up only once the new one works, and stays open until its calls have ended.
 */

import { inBackground } from '../background.ts';
import { elapsedMs, type Instant, readClocks, systemClock, type Timer } from '../clock.ts';
import { CallFailure, grpcCodes, learnerText } from '../errors.ts';
import type { Channel, Metadata, StreamCall, StreamSink, UnaryOptions } from './channel.ts';
import { race } from './race.ts';

/** One connection, which is made again if it closes. `connect` and `probe` reject like `Channel.ready`. */
export interface MemberConnection extends Pick<Channel, 'unary' | 'stream' | 'close'> {
  connect(timeoutMs: number, signal: AbortSignal | undefined): Promise<void>;
  /** Connects if needed, and asks whether the member serves. An open connection alone does not show that it runs. */
  probe(timeoutMs: number, signal: AbortSignal | undefined): Promise<boolean>;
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
/** The first connection gets longer, because a member that is catching up delays it by a second. */
const slowFirstConnectMs = 1_200;
/** Bounds of the time between two new connections. It doubles with each, for an endpoint that is a single member. */
const reconnectMsMin = 50;
const reconnectMsMax = 2_000;
/**
 * After this long without a response, the process may have been paused, and a member, a proxy or an overdue ping may
 * have closed the connection unnoticed. It is shorter than the default timeouts of all three.
 */
const unverifiedMsMax = 3_000;
/** It leaves most of a call's default timeout for another connection. */
const verifyTimeoutMs = 1_500;
/** How often a channel in use looks for new credentials, which reads the cluster file. */
const credentialsCheckMs = 2_000;
const refusalCodes: readonly number[] = [grpcCodes.permissionDenied, grpcCodes.unauthenticated];

export class ReconnectingChannel implements Channel {
  readonly endpoint: string;
  readonly #dialer: Dialer;
  /** The current connection, those being tried, and replaced ones with open calls. */
  readonly #connections = new Set<MemberConnection>();
  #current: MemberConnection;
  #isNew = true;
  #isClosed = false;
  #checkCredentialsAtMs = 0;
  /** The open streams that can move to new credentials, and the timer that looks for those meanwhile. */
  readonly #movable = new Map<StreamSink, MemberConnection>();
  #moveTimer: Timer | undefined;
  #reconnect = { atMs: Number.NEGATIVE_INFINITY, delayMs: 0 };
  /** When the last request that got a response was sent. */
  #verified: Instant | undefined;
  #verifying: Promise<void> | undefined;
  /** The connection on which a learner has rejected a call since the last `ready`. Probes do not reveal one. */
  #learner: MemberConnection | undefined;
  /** The connection on which the member has refused the user, until a call on it succeeds. */
  #refused: MemberConnection | undefined;

  constructor(endpoint: string, dialer: Dialer) {
    this.endpoint = endpoint;
    this.#dialer = dialer;
    this.#current = this.#open();
  }

  /**
   * Opens further connections while the earlier ones are slow or have failed: a balancer may have given them to a
   * member that hangs. Keeps the current one if its member serves, or if it responds and no other works.
   */
  async ready(timeoutMs: number, signal?: AbortSignal): Promise<void> {
    const start = readClocks(systemClock);
    this.#replaceIfOutdated();
    const [old, isNew, isLearner] = [this.#current, this.#isNew, this.#learner === this.#current];
    this.#isNew = false;
    this.#learner = undefined;
    const probe = isNew ? old.connect(timeoutMs, signal).then(() => true) : old.probe(timeoutMs, signal);
    const candidates: MemberConnection[] = [];
    const keep = probe.then((isServing) => (isServing && !isLearner ? old : Promise.reject()));
    const attempts = this.#attempts(keep, candidates, start.monotonicMs + timeoutMs, signal);
    const chosen = await race(systemClock, attempts, isNew ? slowFirstConnectMs : undefined);
    if (chosen !== undefined && chosen !== old && this.#current === old) this.#switchTo(chosen);
    for (const candidate of candidates) if (candidate !== this.#current) this.#discard(candidate);
    if (chosen === undefined) await probe;
    this.#verified = start;
  }

  verify(): Promise<void> | undefined {
    if (this.#verified !== undefined && elapsedMs(systemClock, this.#verified) < unverifiedMsMax) return undefined;
    this.#verifying ??= inBackground(() => this.#probeBeforeWrite()).finally(() => {
      this.#verifying = undefined;
    });
    return this.#verifying;
  }

  async unary(path: string, request: Uint8Array, options: UnaryOptions): Promise<Uint8Array> {
    const sent = readClocks(systemClock);
    if (sent.monotonicMs >= this.#checkCredentialsAtMs) this.#checkCredentials(sent);
    this.#isNew = false;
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
    this.#isNew = false;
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

  /** Moves to new credentials once the member has accepted them, because the old ones are about to be refused. */
  #checkCredentials({ monotonicMs }: Instant): void {
    this.#checkCredentialsAtMs = monotonicMs + credentialsCheckMs;
    // The old credentials may be withdrawn already. A watch that is opened with them is then refused in a message,
    // which this class does not see, and stays without events. So a refused connection is replaced at once.
    if (this.#refused === this.#current) this.#replaceIfOutdated();
    if (!this.#isOutdated()) return;
    const [old, candidate] = [this.#current, this.#open()];
    const probe = inBackground(() => candidate.probe(credentialsCheckMs, undefined)).catch(() => false);
    void probe.then((isServing) =>
      isServing && this.#current === old ? this.#switchTo(candidate) : this.#discard(candidate),
    );
  }

  /** An open stream would otherwise keep the old credentials in use, so an operator could not see them go. */
  #scheduleMoves(): void {
    if (this.#isClosed || this.#moveTimer !== undefined || this.#movable.size === 0) return;
    const move = async (): Promise<void> => {
      await this.#moveStreams();
      this.#moveTimer = undefined;
      this.#scheduleMoves();
    };
    this.#moveTimer = inBackground(() => systemClock.after(credentialsCheckMs, () => void move(), 'background'));
  }

  /** A stream that works stays where it is until the member has accepted the new credentials. */
  async #moveStreams(): Promise<void> {
    if (this.#isOutdated()) return this.#checkCredentials(readClocks(systemClock));
    const outdated = [...this.#movable].filter(([, each]) => each !== this.#current && this.#dialer.isOutdated?.(each));
    if (outdated.length === 0 || !(await this.#current.probe(credentialsCheckMs, undefined).catch(() => false))) return;
    for (const [sink] of outdated) sink.outdated?.();
  }

  /** After a failure, a connection with old credentials would only keep reconnecting in vain. */
  #replaceIfOutdated(): void {
    if (!this.#isOutdated()) return;
    this.#switchTo(this.#open());
    this.#isNew = true;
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

  async #probeBeforeWrite(): Promise<void> {
    const sent = readClocks(systemClock);
    if (!(await this.#current.probe(verifyTimeoutMs, undefined))) {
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
    const hasRecovered = nowMs - atMs > 4 * reconnectMsMax;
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
