/**
 * Accepts connections on the client port. It performs TLS if configured, detects the protocol, and passes each socket
 * to a `ProtocolServer` with all its bytes still unread. It enforces the connection limit, connection deadlines, and
 * the limits on buffered output (`SendBudget`) and on incomplete requests (`UploadBudget`).
 */

import { once } from 'node:events';
import { type AddressInfo, createServer, type ListenOptions, type Server, type Socket } from 'node:net';
import {
  clientSocketBytesMax,
  connectionsMax,
  firstRequestMsMax,
  unreadBytesMax,
  unreadBytesPerConnectionMax,
  unreservedUploadBytesMax,
  uploadBytesMax,
  uploadBytesPerConnectionMax,
} from '../../../base/limits.ts';
import { SharedLimit } from '../../../base/shared-limit.ts';
import { type UploadAccount, UploadBudget, type UploadLimits } from '../../../base/upload-budget.ts';
import { scaleToHeap } from '../../../platform/memory.ts';
import type { Scheduler } from '../../../platform/scheduler.ts';
import { clientConnectionLimit } from '../../socket/open-files.ts';
import { peek } from '../../socket/peek.ts';
import { remoteHost } from '../../socket/remote-host.ts';
import type { TlsAcceptor } from '../../tls/acceptor.ts';
import { ConnectionRejector } from './connection-rejector.ts';
import { detectProtocol, type Protocol } from './detect-protocol.ts';
import type { AcceptedConnection, ProtocolServer } from './protocol-server.ts';
import { type BudgetedConnection, SendBudget } from './send-budget.ts';

export interface ListenerOptions {
  readonly servers: Readonly<Record<Protocol, ProtocolServer>>;
  readonly scheduler: Scheduler;
  /** Enables TLS. With `only`, plaintext connections are rejected. */
  readonly tls?: { readonly acceptor: TlsAcceptor; readonly only: boolean };
  /** Defaults are in base/limits.ts; tests set small ones. */
  readonly connectionsMax?: number;
  /** The time allowed from accepting a connection to its first request. */
  readonly firstRequestMs?: number;
  /** Limits on buffered output that clients have not read, per connection and in total. */
  readonly unreadBytesPerConnectionMax?: number;
  readonly unreadBytesMax?: number;
  readonly uploads?: Partial<UploadLimits>;
  /** Called with the client's host when a connection is rejected. */
  readonly onRejected?: (host: string) => void;
}

/** One accepted socket. It has a single deadline: at first for its first request, and then as its server sets it. */
class Connection implements AcceptedConnection, BudgetedConnection {
  /** The TCP socket, or the TLS socket once the handshake has completed. */
  socket: Socket;
  /** Undefined until it has been detected. */
  protocol: Protocol | undefined;
  /** `SendBudget` uses these two to track the connection's unsent output. */
  estimatedBytes = 0;
  bufferedBytes = (): number => 0;
  readonly uploads: UploadAccount;
  #deadlineMs = 0;
  #onTimeout: (() => void) | undefined;
  readonly #sendBudget: SendBudget;

  constructor(socket: Socket, sendBudget: SendBudget, uploads: UploadAccount) {
    this.uploads = uploads;
    this.#sendBudget = sendBudget;
    this.socket = socket;
  }

  setTimeout(ms: number): void {
    this.#deadlineMs = performance.now() + ms;
  }

  onTimeout(callback: (() => void) | undefined): void {
    this.#onTimeout = callback;
  }

  trackBufferedBytes(count: () => number): void {
    this.bufferedBytes = count;
    this.#sendBudget.add(this);
  }

  tryReserve(bytes: number): boolean {
    return this.#sendBudget.tryReserve(this, bytes);
  }

  get full(): boolean {
    return this.#sendBudget.isFull(this);
  }

  destroy(): void {
    this.socket.destroy();
  }

  /** `nowMs` is by `performance.now()`. Unless the callback sets a new timeout, the next check destroys the socket. */
  checkDeadline(nowMs: number): void {
    if (nowMs < this.#deadlineMs) return;
    const onTimeout = this.#onTimeout;
    this.#onTimeout = undefined;
    if (onTimeout === undefined) this.socket.destroy();
    else onTimeout();
  }
}

const socketOptions = {
  // A half-closed client may still read. Protocol servers end finished connections.
  allowHalfOpen: true,
  noDelay: true,
  keepAlive: true,
  keepAliveInitialDelay: 30_000,
  // Below this size writes need not wait for 'drain'.
  highWaterMark: clientSocketBytesMax,
};

let sharedConnectionLimit: SharedLimit | undefined;

/** All listeners share the process's limit on open files. */
function getProcessLimit(): SharedLimit {
  sharedConnectionLimit ??= new SharedLimit(Math.min(scaleToHeap(connectionsMax), clientConnectionLimit()));
  return sharedConnectionLimit;
}

export class ClientListener {
  readonly #options: ListenerOptions;
  readonly #servers: Server[] = [];
  readonly #connections = new Map<Socket, Connection>();
  readonly #limit: SharedLimit;
  readonly #firstRequestMs: number;
  readonly #sendBudget: SendBudget;
  readonly #uploadBudget: UploadBudget;
  readonly #timer: NodeJS.Timeout;
  readonly #rejector = new ConnectionRejector();

  constructor(options: ListenerOptions) {
    this.#options = options;
    this.#limit = options.connectionsMax === undefined ? getProcessLimit() : new SharedLimit(options.connectionsMax);
    this.#firstRequestMs = options.firstRequestMs ?? firstRequestMsMax;
    this.#sendBudget = new SendBudget({
      perConnectionBytesMax: options.unreadBytesPerConnectionMax ?? scaleToHeap(unreadBytesPerConnectionMax),
      bytesMax: options.unreadBytesMax ?? scaleToHeap(unreadBytesMax),
    });
    this.#uploadBudget = new UploadBudget({
      perConnectionBytesMax: uploadBytesPerConnectionMax,
      reservedBytesMax: uploadBytesMax,
      unreservedBytesMax: unreservedUploadBytesMax,
      ...options.uploads,
    });
    this.#timer = setInterval(() => this.#checkDeadlines(), Math.min(1_000, this.#firstRequestMs / 4)).unref();
  }

  get count(): number {
    return this.#connections.size;
  }

  /**
   * Listens on one more address and returns it. Port 0 selects a free port. Rejects with the system's error, such as
   * EADDRINUSE, leaving the other addresses open.
   */
  async listen(host: string, port: number): Promise<AddressInfo> {
    const address = (await this.#open({ host, port })).address();
    if (address === null || typeof address === 'string') throw new Error('a TCP listener must have an address');
    return address;
  }

  /** Listens on a Unix socket. */
  async listenPath(path: string): Promise<void> {
    await this.#open({ path });
  }

  async #open(address: ListenOptions): Promise<Server> {
    const server = createServer(socketOptions, (socket) => this.#accept(socket));
    await once(server.listen(address), 'listening');
    // An accept error, such as too many open files, affects only one connection.
    server.on('error', () => {});
    this.#servers.push(server);
    return server;
  }

  /**
   * Stops accepting, lets open requests finish, then destroys the remaining connections. `grace` is their time in
   * milliseconds, or a promise that ends it.
   */
  async close(grace: number | Promise<void>): Promise<void> {
    const closed = Promise.all(this.#servers.map((server) => new Promise((resolve) => server.close(resolve))));
    this.#rejector.close();
    for (const { socket, protocol } of this.#connections.values()) if (protocol === undefined) socket.destroy();
    const servers = Object.values(this.#options.servers);
    for (const server of servers) server.drain();
    const timeout = Promise.withResolvers<void>();
    const graceTimer = typeof grace === 'number' ? setTimeout(timeout.resolve, grace) : undefined;
    await Promise.race([closed, typeof grace === 'number' ? timeout.promise : grace]);
    clearTimeout(graceTimer);
    clearInterval(this.#timer);
    for (const server of servers) server.close();
    for (const { socket } of this.#connections.values()) socket.destroy();
    await closed;
  }

  #accept(socket: Socket): void {
    socket.on('error', () => socket.destroy());
    const host = remoteHost(socket) ?? 'unix';
    // Near the limit, hosts that already have many connections are rejected first, so each host has an account.
    const account = this.#limit.account(host);
    if (!account.acquire()) {
      const { used, capacity } = this.#limit;
      const limitText = capacity === clientConnectionLimit() ? 'may open files for' : 'takes';
      const reserved = used < capacity ? ', and the last ones are reserved for other addresses' : '';
      this.#options.onRejected?.(host);
      this.#rejector.reject(socket, `this member ${limitText} ${capacity} connections${reserved}`);
      return;
    }
    const connection = new Connection(socket, this.#sendBudget, this.#uploadBudget.account());
    connection.setTimeout(this.#firstRequestMs);
    this.#connections.set(socket, connection);
    socket.once('close', () => {
      account.release();
      this.#sendBudget.remove(connection);
      this.#connections.delete(socket);
    });
    this.#dispatch(connection, { isSecure: false });
  }

  /**
   * Detects the protocol from the first bytes, and passes the socket to its server. With TLS this runs twice: once to
   * find the TLS handshake, and again on the decrypted bytes.
   */
  #dispatch(connection: Connection, { isSecure }: { readonly isSecure: boolean }): void {
    const { socket } = connection;
    const { tls, servers } = this.#options;
    socket.once('end', () => {
      // The client has closed its side. One that speaks HTTP/1.1 may still await a response, but any other is done.
      // Hundreds may close at once, as when a proxy restarts, and each takes 0.1 ms with TLS, so this is background
      // work.
      if (connection.protocol !== 'http1') void this.#options.scheduler.run('background', () => socket.end(), 'closes');
    });
    peek(socket, detectProtocol, (detected) => {
      if (detected === 'tls' && tls !== undefined && !isSecure) {
        tls.acceptor.accept(socket, (secure) => this.#onSecure(connection, secure));
      } else if (detected === 'tls' || detected === 'invalid') {
        socket.destroy();
      } else if (tls?.only === true && !isSecure) {
        rejectPlaintext(socket, detected);
      } else {
        connection.protocol = detected;
        servers[detected].serve(connection);
      }
    });
  }

  #onSecure(connection: Connection, secure: Socket): void {
    secure.on('error', () => secure.destroy());
    connection.socket = secure;
    this.#dispatch(connection, { isSecure: true });
  }

  #checkDeadlines(): void {
    const nowMs = performance.now();
    for (const connection of this.#connections.values()) connection.checkDeadline(nowMs);
    this.#uploadBudget.tick();
  }
}

/** An HTTP/1.1 client gets the same text as from Go's HTTP server. An HTTP/2 client could not read it. */
function rejectPlaintext(socket: Socket, detected: Protocol): void {
  socket.resume();
  if (detected === 'http2') socket.destroy();
  else socket.end('HTTP/1.0 400 Bad Request\r\n\r\nClient sent an HTTP request to an HTTPS server.\n');
}
