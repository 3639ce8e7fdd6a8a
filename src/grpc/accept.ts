/**
 * The client port: listens on one or several addresses and tells protocols apart (spoken.ts). Owns every socket until its protocol is
 * known, and afterwards its deadline and its place in the limit on connections. Passes
 * sockets on with all bytes put back (protocol-server.ts), from behind TLS if they come with it. Knows neither services nor routes.
 */
import { type AddressInfo, createServer, type ListenOptions, type Server, type Socket } from 'node:net';
import {
  clientSocketBytesMax,
  connectionsMax,
  firstRequestMsMax,
  unreadBytesMax,
  unreadBytesPerConnectionMax,
} from '../base/limits.ts';
import { SharedLimit } from '../base/shared-limit.ts';
import { clientConnectionsRoom } from '../ops/open-files.ts';
import { remoteHost } from '../socket/remote-host.ts';
import type { TlsDoor } from '../tls/door.ts';
import { Endings } from './endings.ts';
import type { AcceptedConnection, ProtocolServer } from './protocol-server.ts';
import { type Keeper, SendBudget } from './send-budget.ts';
import { type Protocol, whenSpoken } from './spoken.ts';
import { TurnedAway } from './turned-away.ts';

export interface AcceptOptions {
  readonly servers: Readonly<Record<Protocol, ProtocolServer>>;
  /** Without it there is no TLS. `only`: nothing else is spoken here. */
  readonly tls?: { readonly door: TlsDoor; readonly only: boolean };
  /** Defaults are in base/limits.ts; tests set small ones. */
  readonly connectionsMax?: number;
  readonly firstRequestMs?: number;
  readonly unreadBytesPerConnectionMax?: number;
  readonly unreadBytesMax?: number;
  /** Called with the client's host when a connection is refused. */
  readonly onRefused?: (host: string) => void;
}

class Connection implements AcceptedConnection, Keeper {
  /** The accepted one, and from the TLS handshake on the one above it. */
  socket: Socket;
  /** Undefined until the first bytes show it. */
  protocol: Protocol | undefined;
  estimate = 0;
  #deadlineMs = 0;
  #late: (() => void) | undefined;
  readonly #sendBudget: SendBudget;
  #count: () => number = () => 0;

  constructor(socket: Socket, sendBudget: SendBudget) {
    this.#sendBudget = sendBudget;
    this.socket = socket;
  }

  allow(ms: number): void {
    this.#deadlineMs = performance.now() + ms;
  }

  whenLate(step: (() => void) | undefined): void {
    this.#late = step;
  }

  keepsBy(count: () => number): void {
    this.#count = count;
    this.#sendBudget.add(this);
  }

  mayKeep(bytes: number): boolean {
    return this.#sendBudget.admit(this, bytes);
  }

  get full(): boolean {
    return this.#sendBudget.full(this);
  }

  kept(): number {
    return this.#count();
  }

  cut(): void {
    this.socket.destroy();
  }

  /** Checks the deadline. `nowMs` is by `performance.now()`. */
  sweep(nowMs: number): void {
    if (nowMs < this.#deadlineMs) return;
    const late = this.#late;
    this.#late = undefined;
    if (late === undefined) this.socket.destroy();
    else late();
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

let sharedByListeners: SharedLimit | undefined;

/** All listeners share the process's limit on open files. */
function processLimit(): SharedLimit {
  sharedByListeners ??= new SharedLimit(Math.min(connectionsMax, clientConnectionsRoom()));
  return sharedByListeners;
}

export class ClientListener {
  readonly #options: AcceptOptions;
  readonly #servers: Server[] = [];
  readonly #connections = new Map<Socket, Connection>();
  readonly #limit: SharedLimit;
  readonly #firstRequestMs: number;
  readonly #sendBudget: SendBudget;
  readonly #sweeper: NodeJS.Timeout;
  readonly #endings = new Endings();
  readonly #turnedAway = new TurnedAway();

  constructor(options: AcceptOptions) {
    this.#options = options;
    this.#limit = options.connectionsMax === undefined ? processLimit() : new SharedLimit(options.connectionsMax);
    this.#firstRequestMs = options.firstRequestMs ?? firstRequestMsMax;
    this.#sendBudget = new SendBudget({
      perConnectionBytesMax: options.unreadBytesPerConnectionMax ?? unreadBytesPerConnectionMax,
      bytesMax: options.unreadBytesMax ?? unreadBytesMax,
    });
    this.#sweeper = setInterval(() => this.#sweep(), Math.min(1_000, this.#firstRequestMs / 4));
    this.#sweeper.unref();
  }

  /** Open connections. */
  get count(): number {
    return this.#connections.size;
  }

  /**
   * Adds an address; port 0 asks for a free one. Returns the actual address. Rejects with the system's error, e.g. EADDRINUSE, and changes
   * nothing then.
   */
  async listen(host: string, port: number): Promise<AddressInfo> {
    const address = (await this.#open({ host, port })).address();
    if (address === null || typeof address === 'string') throw new Error('a TCP listener has an address');
    return address;
  }

  /** The same for a Unix socket. */
  async listenPath(path: string): Promise<void> {
    await this.#open({ path });
  }

  async #open(place: ListenOptions): Promise<Server> {
    const server = createServer(socketOptions, (socket) => this.#accept(socket));
    await new Promise<void>((resolve, reject) => {
      server.once('error', reject);
      server.listen(place, () => {
        server.off('error', reject);
        // For example too many open files: this connection is lost, the next may succeed.
        server.on('error', () => {});
        resolve();
      });
    });
    this.#servers.push(server);
    return server;
  }

  /** Accepts no more connections, gives open calls `graceMs` to end, then cuts the rest. */
  async close(graceMs: number): Promise<void> {
    const closed = this.#servers.map((server) => new Promise((resolve) => server.close(resolve)));
    this.#turnedAway.close();
    for (const { socket, protocol } of this.#connections.values()) if (protocol === undefined) socket.destroy();
    const servers = Object.values(this.#options.servers);
    for (const server of servers) server.drain(graceMs);
    const cut = setTimeout(() => {
      for (const { socket } of this.#connections.values()) socket.destroy();
    }, graceMs);
    await Promise.all(closed);
    clearTimeout(cut);
    clearInterval(this.#sweeper);
    for (const server of servers) server.close();
  }

  #accept(socket: Socket): void {
    socket.on('error', () => socket.destroy());
    const host = remoteHost(socket) ?? 'unix';
    const account = this.#limit.account(host);
    if (!account.acquire()) {
      const { used, capacity } = this.#limit;
      const allows = capacity === clientConnectionsRoom() ? 'may open files for' : 'takes';
      const reserved = used < capacity ? ', and the last ones are reserved for other addresses' : '';
      this.#options.onRefused?.(host);
      this.#turnedAway.take(socket, `this member ${allows} ${capacity} connections${reserved}`);
      return;
    }
    const connection = new Connection(socket, this.#sendBudget);
    connection.allow(this.#firstRequestMs);
    this.#connections.set(socket, connection);
    socket.once('close', () => {
      account.release();
      this.#sendBudget.remove(connection);
      this.#connections.delete(socket);
    });
    this.#peek(connection);
  }

  /** Passes the socket to its protocol's server once the first bytes tell. */
  #peek(connection: Connection, isSecure = false): void {
    const { socket } = connection;
    const { tls, servers } = this.#options;
    socket.once('end', () => {
      if (connection.protocol !== 'http1') this.#endings.add(socket);
    });
    whenSpoken(socket, (spoken) => {
      if (spoken === 'tls' && tls !== undefined && !isSecure)
        tls.door.open(socket, (secure) => this.#opened(connection, secure));
      else if (spoken === 'tls' || spoken === 'neither') socket.destroy();
      else if (tls?.only === true && !isSecure) refusePlain(socket, spoken);
      else {
        connection.protocol = spoken;
        servers[spoken].serve(connection);
      }
    });
  }

  #opened(connection: Connection, secure: Socket): void {
    secure.on('error', () => secure.destroy());
    connection.socket = secure;
    this.#peek(connection, true);
  }

  #sweep(): void {
    const nowMs = performance.now();
    for (const connection of this.#connections.values()) connection.sweep(nowMs);
  }
}

/** Go's words, which say what to do. A client of gRPC cannot read them. */
function refusePlain(socket: Socket, spoken: Protocol): void {
  socket.resume();
  if (spoken === 'http2') socket.destroy();
  else socket.end('HTTP/1.0 400 Bad Request\r\n\r\nClient sent an HTTP request to an HTTPS server.\n');
}
