/** The connections to one endpoint: the current one, those being tried, and replaced ones with open calls. */
import type { Channel } from './channel.ts';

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

/** A connection, and what its use has shown. */
export interface TrackedConnection {
  readonly member: MemberConnection;
  /** Whether a call or an attempt to connect has used it. Only then can it have failed. */
  isUsed: boolean;
  /** A learner (a member without a vote) has rejected a call. It passes health checks, so only this reveals it. */
  reachedLearner: boolean;
  /** The member has refused the user, and no call has succeeded since. */
  isRefused: boolean;
}

export class ConnectionSet {
  readonly #dialer: Dialer;
  readonly #all = new Set<TrackedConnection>();
  #current: TrackedConnection;
  #isClosed = false;

  constructor(dialer: Dialer) {
    this.#dialer = dialer;
    this.#current = this.open();
  }

  get current(): TrackedConnection {
    return this.#current;
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  isOutdated({ member }: TrackedConnection): boolean {
    return this.#dialer.isOutdated?.(member) === true;
  }

  /** The caller must pass the new connection to `replace` or `discard`. */
  open(): TrackedConnection {
    const connection = { member: this.#dialer.dial(), isUsed: false, reachedLearner: false, isRefused: false };
    this.#all.add(connection);
    return connection;
  }

  /** Makes `next` the current connection, or discards it if `old` has been replaced in the meantime. */
  replace(old: TrackedConnection, next: TrackedConnection): void {
    if (this.#current !== old) {
      this.discard(next);
      return;
    }
    this.#current = next;
    old.member.whenIdle(() => this.discard(old));
  }

  discard(connection: TrackedConnection): void {
    if (this.#all.delete(connection)) connection.member.close();
  }

  close(): void {
    this.#isClosed = true;
    for (const connection of this.#all) this.discard(connection);
    this.#dialer.close();
  }
}
