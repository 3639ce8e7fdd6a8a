/**
 * A simulated connection between a client process and a member. Each end detects a loss independently, or never.
 * Messages are callbacks that run at the other end, in order.
 */
import type { Timer } from '../client/clock.ts';
import type { Host } from './host.ts';
import type { Link, Network } from './network.ts';

/** Called once at one end of a connection, when the connection is lost. */
export type DropListener = () => void;

/** The idle time before a ping, and the timeout for its acknowledgement. */
export interface PingTimes {
  readonly intervalMs: number;
  readonly timeoutMs: number;
}

/** Accepts connections. `TestMember` implements it. */
export interface Acceptor {
  readonly host: Host;
  /** Returns undefined to refuse. */
  accept(end: ConnectionEnd): DropListener | undefined;
}

export class ConnectionEnd {
  readonly host: Host;
  readonly #outbound: Link;
  readonly #ping: PingTimes;
  #listener: DropListener | undefined;
  #other: ConnectionEnd | undefined;
  #up = false;
  #lastReceivedMs = 0;
  #pingTimer: Timer | undefined;

  constructor(host: Host, outbound: Link, ping: PingTimes) {
    this.host = host;
    this.#outbound = outbound;
    this.#ping = ping;
  }

  get up(): boolean {
    return this.#up;
  }

  /** Set once the connection is up. */
  get other(): ConnectionEnd | undefined {
    return this.#other;
  }

  establish(other: ConnectionEnd, listener: DropListener): void {
    this.#other = other;
    this.#listener = listener;
    this.#up = true;
    this.#lastReceivedMs = this.host.monotonicMs();
    this.#keepAlive();
  }

  /** Runs `deliver` at the other end, unless the connection is lost by then. */
  send(deliver: () => void): void {
    const other = this.#other;
    if (!this.#up || other === undefined) return;
    this.#outbound.transmit(() => other.#receive(deliver));
  }

  /** Closes the connection from this end, also when its process exits. Only the other end's listener is notified. */
  close(): void {
    if (!this.#up) return;
    this.#markDown();
    this.#sendClose();
  }

  /** Drops the connection without a message to the other end. This end's listener is notified. */
  drop(): void {
    if (!this.#up) return;
    this.#markDown();
    this.#listener?.();
  }

  /** Breaks this end immediately. Its listener is notified once its process is running. */
  break(): void {
    if (!this.#up) return;
    this.#markDown();
    this.host.receive(() => this.#listener?.());
  }

  /** Marks this end as down without notifying any listener. */
  #markDown(): void {
    this.#up = false;
    this.#pingTimer?.cancel();
  }

  #receive(deliver: () => void): void {
    // The kernel responds to packets for an unknown connection with a reset.
    if (!this.#up) {
      this.#sendClose();
      return;
    }
    this.host.receive(() => {
      if (!this.#up) return;
      this.#lastReceivedMs = this.host.monotonicMs();
      deliver();
    });
  }

  #sendClose(): void {
    const other = this.#other;
    if (other !== undefined) this.#outbound.transmit(() => other.host.receive(() => other.drop()));
  }

  /** Pings the other end whenever the connection has been idle for the ping interval. */
  #keepAlive(): void {
    const { intervalMs, timeoutMs } = this.#ping;
    const idleMs = this.host.monotonicMs() - this.#lastReceivedMs;
    if (idleMs < intervalMs) {
      this.#pingTimer = this.host.after(intervalMs - idleMs, () => this.#keepAlive());
      return;
    }
    // This is the ping. The other end acknowledges it with an empty message, which advances `#lastReceivedMs` here.
    this.send(() => this.#other?.send(() => {}));
    this.#awaitPingAck(this.host.monotonicMs(), timeoutMs);
  }

  /** Drops the connection unless a message arrives in time. Checks each interval, so a long timeout delays no ping. */
  #awaitPingAck(sentMs: number, remainingMs: number): void {
    const waitMs = Math.min(remainingMs, Math.max(1, this.#ping.intervalMs));
    this.#pingTimer = this.host.after(waitMs, () => {
      if (this.#lastReceivedMs >= sentMs) this.#keepAlive();
      else if (remainingMs > waitMs) this.#awaitPingAck(sentMs, remainingMs - waitMs);
      else {
        this.drop();
        this.#sendClose();
      }
    });
  }
}

/** Results of an attempt to connect. */
export interface DialCallbacks {
  onConnected(end: ConnectionEnd): DropListener;
  /** The host is reachable, but nothing is listening. */
  onRefused(): void;
}

/** One attempt to connect; it may never settle. */
export function dial(
  network: Network,
  from: Host,
  to: Acceptor,
  pings: { readonly client: PingTimes; readonly server: PingTimes },
  callbacks: DialCallbacks,
): void {
  const outbound = network.link(from, to.host);
  const inbound = network.link(to.host, from);
  const local = new ConnectionEnd(from, outbound, pings.client);
  const remote = new ConnectionEnd(to.host, inbound, pings.server);
  const refuse = (): void => inbound.transmit(() => from.receive(() => callbacks.onRefused()));
  outbound.transmit(() => {
    if (to.host.stopped) return refuse();
    to.host.receive(() => {
      const listener = to.accept(remote);
      if (listener === undefined) return refuse();
      remote.establish(local, listener);
      inbound.transmit(() =>
        from.receive(() => {
          // If the remote end has closed meanwhile, its close message is already in flight.
          local.establish(remote, callbacks.onConnected(local));
        }),
      );
    });
  });
}
