/**
 * Moves a channel to new credentials. The client's certificate changes when its cluster file is replaced. A connection
 * with the old one is then *outdated*, and members will soon refuse it. But they may not accept the new one yet. So an
 * outdated connection that works is replaced only after a health check, and one that has failed is replaced at once.
 */
import { inBackground } from '../background.ts';
import { systemClock, type Timer } from '../clock.ts';
import type { StreamSink } from './channel.ts';
import type { ConnectionSet, TrackedConnection } from './connection-set.ts';

/** How often a channel in use looks for new credentials. Each look reads the cluster file. */
const credentialsCheckMs = 2_000;

export class CredentialRotation {
  readonly #connections: ConnectionSet;
  #checkAtMs = 0;
  /** The open streams whose owners can reopen them with new credentials, each with its connection. */
  readonly #movable = new Map<StreamSink, TrackedConnection>();
  #moveTimer: Timer | undefined;

  constructor(connections: ConnectionSet) {
    this.#connections = connections;
  }

  /** Call before each use of the current connection, with the monotonic time. */
  checkIfDue(nowMs: number): void {
    if (nowMs >= this.#checkAtMs) this.#check(nowMs);
  }

  /** The member has refused the user. Outdated credentials may be the cause, and are then replaced. */
  onRefused(connection: TrackedConnection): void {
    connection.isRefused = true;
    this.replaceIfOutdated();
  }

  onAccepted(connection: TrackedConnection): void {
    connection.isRefused = false;
  }

  #check(nowMs: number): void {
    this.#checkAtMs = nowMs + credentialsCheckMs;
    // The old credentials may have been refused before the new ones arrived. During a health check, a watch could still
    // be opened with them. It would be refused in a message, unseen by the channel, and stay without events.
    if (this.#connections.current.isRefused) this.replaceIfOutdated();
    this.#replaceAfterHealthCheck();
  }

  /** Call after a failure, because reconnecting with outdated credentials would be in vain. */
  replaceIfOutdated(): void {
    if (this.#isCurrentOutdated()) this.#connections.replace(this.#connections.current, this.#connections.open());
  }

  #replaceAfterHealthCheck(): void {
    if (!this.#isCurrentOutdated()) return;
    const connections = this.#connections;
    const [old, candidate] = [connections.current, connections.open()];
    candidate.isUsed = true;
    void inBackground(() => isServing(candidate)).then((works) =>
      works ? connections.replace(old, candidate) : connections.discard(candidate),
    );
  }

  #isCurrentOutdated(): boolean {
    return !this.#connections.isClosed && this.#connections.isOutdated(this.#connections.current);
  }

  /**
   * A stream would keep its outdated connection open, and an operator who waits for the old credentials to go out of
   * use would wait for ever. So while there are streams that can move, they are checked periodically.
   */
  addStream(sink: StreamSink, connection: TrackedConnection): void {
    if (sink.outdated !== undefined) this.#movable.set(sink, connection);
    this.#scheduleMoves();
  }

  removeStream(sink: StreamSink): void {
    this.#movable.delete(sink);
  }

  stop(): void {
    this.#moveTimer?.cancel();
  }

  #scheduleMoves(): void {
    if (this.#connections.isClosed || this.#moveTimer !== undefined || this.#movable.size === 0) return;
    const move = async (): Promise<void> => {
      if (this.#isCurrentOutdated()) this.#check(systemClock.monotonicMs());
      else await this.#moveStreams();
      this.#moveTimer = undefined;
      this.#scheduleMoves();
    };
    this.#moveTimer = inBackground(() => systemClock.after(credentialsCheckMs, () => void move(), 'background'));
  }

  /** Asks the streams on outdated connections to reopen, but only once the member has accepted the new credentials. */
  async #moveStreams(): Promise<void> {
    const { current } = this.#connections;
    const outdated = [...this.#movable].filter(([, each]) => each !== current && this.#connections.isOutdated(each));
    if (outdated.length > 0 && (await isServing(current))) for (const [sink] of outdated) sink.outdated?.();
  }
}

function isServing({ member }: TrackedConnection): Promise<boolean> {
  return member.checkHealth(credentialsCheckMs, undefined).catch(() => false);
}
