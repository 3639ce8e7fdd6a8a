/**
 * Resolves an endpoint's addresses for grpc-js, through an experimental API. grpc-js creates one resolver per channel,
 * calls `updateResolution` whenever it wants addresses, and receives them through a listener.
 *
 * Its built-in resolver may report addresses after its channel is closed, which makes the channel reconnect and stay
 * open. This one reports nothing after `destroy`, and also ends connection attempts that hang (`SocketCloser`).
 */
import { lookup } from 'node:dns/promises';
import { isIP } from 'node:net';
import { type ChannelOptions, experimental, Metadata, status } from '@grpc/grpc-js';
import { socketPath } from './endpoint.ts';

const scheme = 'leasehold-endpoint';
/** Minimum time between two look-ups of one name. */
const lookupMsMin = 1_000;
/** Time for a connection to close by itself before its socket is destroyed. */
const shutdownMs = 100;

/** The channel option that passes a `KnownAddresses` to the resolver. */
export const addressesOption = 'leasehold.addresses';

/** The addresses of one host name, in the order in which to try them. All connections to an endpoint share it. */
export class KnownAddresses {
  hosts: readonly string[] = [];

  /** New addresses come first. The others keep their order, so that `rotate` reaches each of them. */
  update(found: readonly string[]): void {
    const added = found.filter((host) => !this.hosts.includes(host));
    this.hosts = [...added, ...this.hosts.filter((host) => found.includes(host))];
  }

  /** Called for each new connection, so that it begins with another address, and may reach another member. */
  rotate(): void {
    this.hosts = [...this.hosts.slice(1), ...this.hosts.slice(0, 1)];
  }
}

/**
 * Returns the grpc-js target for an endpoint. The scheme is explicit, because grpc-js would parse a host named `unix`
 * as a scheme. This also registers the resolver for that scheme with grpc-js.
 */
export function channelTarget(target: string): string {
  experimental.registerResolver(scheme, EndpointResolver);
  return `${scheme}:///${target}`;
}

class EndpointResolver implements experimental.Resolver {
  /** Path of a Unix socket; host and port are then empty. */
  readonly #path: string | undefined;
  readonly #host: string;
  readonly #port: number;
  readonly #listener: experimental.ResolverListener;
  readonly #known: KnownAddresses;
  /** Cancels the pending look-up, or the wait before it. */
  #pending: AbortController | undefined;
  #lastLookupMs = Number.NEGATIVE_INFINITY;
  /** True once addresses were reported. A literal address needs no second look-up. */
  #hasResolved = false;
  /** One per IP address. Kept across look-ups, as grpc-js keeps using the first address object it got for a host. */
  readonly #sockets = new Map<string, SocketCloser>();

  constructor({ path }: experimental.GrpcUri, listener: experimental.ResolverListener, options: ChannelOptions) {
    this.#known = options[addressesOption];
    this.#path = socketPath(path);
    const parts = this.#path === undefined ? experimental.splitHostPort(path) : { host: '' };
    this.#host = parts?.host ?? path;
    this.#port = parts?.port ?? 0;
    this.#listener = listener;
  }

  static getDefaultAuthority({ path }: experimental.GrpcUri): string {
    return path;
  }

  #isLiteralAddress(): boolean {
    return this.#path !== undefined || isIP(this.#host) !== 0;
  }

  updateResolution(): void {
    if (this.#pending !== undefined || (this.#hasResolved && this.#isLiteralAddress())) return;
    const pending = new AbortController();
    this.#pending = pending;
    const waitMs = this.#lastLookupMs + lookupMsMin - performance.now();
    const start = (): void => void this.#resolve(pending);
    // The listener must not be called before `updateResolution` returns.
    if (waitMs > 0) {
      const timer = setTimeout(start, waitMs).unref();
      pending.signal.addEventListener('abort', () => clearTimeout(timer));
    } else setImmediate(start);
  }

  destroy(): void {
    this.#pending?.abort();
    this.#pending = undefined;
    this.#hasResolved = false;
    for (const socket of this.#sockets.values()) socket.close();
  }

  async #resolve(pending: AbortController): Promise<void> {
    if (pending.signal.aborted) return;
    if (this.#isLiteralAddress()) {
      this.#pending = undefined;
      this.#publish([this.#host]);
      return;
    }
    // A new connection may be replacing one to a failed member, and the name server may be slow or down. So it gets the
    // addresses that earlier connections have found at once, and the result of the look-up later.
    if (!this.#hasResolved && this.#known.hosts.length > 0) this.#publish(this.#known.hosts);
    this.#lastLookupMs = performance.now();
    try {
      const found = await lookup(this.#host, { all: true });
      if (pending.signal.aborted) return;
      this.#pending = undefined;
      this.#known.update(found.map(({ address }) => address));
      this.#publish(this.#known.hosts);
    } catch (error) {
      if (pending.signal.aborted) return;
      this.#pending = undefined;
      if (this.#known.hosts.length > 0) return this.#publish(this.#known.hosts);
      const details = `${this.#host} cannot be resolved: ${(error as NodeJS.ErrnoException).code ?? String(error)}`;
      const failure = { code: status.UNAVAILABLE, details, metadata: new Metadata() };
      this.#listener({ ok: false, error: failure }, {}, null, '');
    }
  }

  #publish(hosts: readonly string[]): void {
    this.#hasResolved = true;
    const value = hosts.map((host) => ({ addresses: [this.#createAddress(host)] }));
    this.#listener({ ok: true, value }, {}, null, '');
  }

  /** Returns an address whose property `signal` lets a `SocketCloser` destroy the socket that is opened to it. */
  #createAddress(host: string): experimental.SubchannelAddress {
    const socket = this.#sockets.get(host) ?? new SocketCloser();
    this.#sockets.set(host, socket);
    const address = this.#path === undefined ? { host, port: this.#port } : { path: this.#path };
    return Object.defineProperty(address, 'signal', { enumerable: true, get: () => socket.signalForConnect() });
  }
}

/**
 * Destroys the newest socket to one address. grpc-js does not close a socket during its TCP or TLS handshake, so a
 * silent host would keep the process alive. It does pass the address object to `net.connect`, which accepts a `signal`.
 */
class SocketCloser {
  #controller = new AbortController();
  #connecting = false;

  /**
   * Each `net.connect` leaves a listener on its signal, so each gets a new signal. It reads the property several times
   * in a row, so the signal stays the same until the next microtask.
   */
  signalForConnect(): AbortSignal {
    if (!this.#connecting) {
      this.#connecting = true;
      this.#controller = new AbortController();
      queueMicrotask(() => {
        this.#connecting = false;
      });
    }
    return this.#controller.signal;
  }

  /** Deferred, so that an established connection can shut down gracefully. */
  close(): void {
    const controller = this.#controller;
    setTimeout(() => controller.abort(), shutdownMs).unref();
  }
}
