/**
 * Serves a `ServiceTable` as gRPC on the connections that `ClientListener` accepts, using this project's HTTP/2
 * implementation (docs/internals/transport.md#http2). It routes requests, batches writes, and handles keepalive, idle
 * timeouts and shutdown.
 */

import { grpcIdleMsMax, grpcKeepaliveDefaults, grpcPingMsMax, streamsMax } from '../../base/limits.ts';
import { SharedLimit } from '../../base/shared-limit.ts';
import { scaleToHeap } from '../../platform/memory.ts';
import { writerBytes } from '../http2/connection.ts';
import { FrameWriter } from '../http2/frame-writer.ts';
import type { RequestHeaders } from '../http2/request-headers.ts';
import type { Stream } from '../http2/stream.ts';
import { type Method, type RpcContext, type ServiceTable, splitMethodName } from '../rpc/service.ts';
import { RpcError } from '../rpc/status.ts';
import { Call, type CallOptions } from './call.ts';
import { acceptedEncodings, encodingError } from './compression.ts';
import { GrpcConnection, type GrpcHost } from './connection.ts';
import { Deadlines } from './deadlines.ts';
import { isGrpcContentType } from './framing.ts';
import type { AcceptedConnection, ProtocolServer } from './listener/protocol-server.ts';
import { Reconnects } from './reconnects.ts';

export type HttpStreamHandler = (stream: Stream, headers: RequestHeaders, connection: AcceptedConnection) => void;

/**
 * A client that has been silent for `intervalMs`, which may be infinite, must respond to a ping within `timeoutMs`.
 * Pings are sent to active clients too, and at least every `grpcPingMsMax`, which keeps proxies from timing out.
 */
export interface Keepalive {
  readonly intervalMs: number;
  readonly timeoutMs: number;
}

export interface GrpcServerOptions extends CallOptions {
  /** Serves requests whose content type is not gRPC's. Without it they are rejected. */
  readonly http?: HttpStreamHandler;
  readonly streamsPerConnectionMax: number;
  /** The stream limit across all connections. */
  readonly streamsMax?: number;
  readonly onStreamRefused?: (host: string) => void;
  readonly keepalive?: Keepalive | undefined;
  /** How long a connection may stay open without an RPC. */
  readonly idleMs?: number;
  /** Called for each new connection. See `GrpcConnection.delayPreface`. */
  readonly delayPreface?: () => Promise<void> | undefined;
  /** Whether clients should use another member. While this holds, `Reconnects` makes them open new connections. */
  readonly isUnavailable?: () => boolean;
}

/** How often connections are checked within the shortest of the ping interval, ping timeout and idle timeout. */
const checksPerPeriod = 10;
const checkMsMin = 5;

export class GrpcServer implements ProtocolServer, GrpcHost {
  readonly options: GrpcServerOptions;
  readonly deadlines = new Deadlines();
  readonly streamLimit: SharedLimit;
  readonly #methods: ReadonlyMap<string, Method>;
  readonly #services: ReadonlySet<string>;
  readonly #keepalive: Keepalive;
  readonly #idleMs: number;
  readonly #connections = new Set<GrpcConnection>();
  readonly #writer = new FrameWriter(writerBytes);
  /** Connections with pending output, written together at the end of this event loop iteration. */
  #pendingSends: GrpcConnection[] = [];
  /**
   * A socket was read in this event loop iteration. Output then waits until all are read: doing all reads and then all
   * writes keeps the TLS code in the CPU caches.
   */
  #isReading = false;
  readonly #timer: NodeJS.Timeout;
  readonly #reconnects: Reconnects | undefined;

  constructor(table: ServiceTable, options: GrpcServerOptions) {
    this.#methods = new Map(Object.entries(table));
    this.#services = new Set(Object.keys(table).map((name) => splitMethodName(name)[0]));
    this.options = options;
    this.streamLimit = new SharedLimit(options.streamsMax ?? scaleToHeap(streamsMax), options.onStreamRefused);
    this.#keepalive = options.keepalive ?? grpcKeepaliveDefaults;
    this.#idleMs = options.idleMs ?? grpcIdleMsMax;
    const everyMs =
      Math.min(this.#keepalive.intervalMs, this.#keepalive.timeoutMs, grpcPingMsMax, this.#idleMs) / checksPerPeriod;
    this.#timer = setInterval(() => this.#checkTimeouts(performance.now()), Math.max(checkMsMin, everyMs)).unref();
    this.#reconnects = options.isUnavailable && new Reconnects(this.#connections, options.isUnavailable);
  }

  serve(accepted: AcceptedConnection): void {
    // Keepalive and the idle timeout replace the listener's deadline.
    accepted.setTimeout(Number.POSITIVE_INFINITY);
    const connection = new GrpcConnection(accepted, this);
    this.#connections.add(connection);
    accepted.socket.once('close', () => {
      this.#connections.delete(connection);
      connection.onClose();
    });
    // TLS may deliver the last bytes and EOF in one read. Pending output must be sent before the listener closes the
    // socket.
    accepted.socket.prependOnceListener('end', () => connection.send(this.#writer));
    const delay = this.options.delayPreface?.() ?? this.#reconnects?.delayPreface();
    if (delay !== undefined) connection.delayPreface(delay);
    connection.listen();
  }

  /** Sends GOAWAY on every connection and lets open RPCs finish. */
  drain(): void {
    for (const connection of this.#connections) connection.http2.shutdown();
  }

  /**
   * Destroys the remaining connections. A client that has been paused since `drain` may still send requests when it
   * resumes. Each connection therefore gets a final GOAWAY first, which tells it that these were not processed.
   */
  close(): void {
    clearInterval(this.#timer);
    this.#reconnects?.close();
    this.deadlines.close();
    for (const connection of this.#connections) {
      connection.closeUnresponsive();
      connection.send(this.#writer);
      connection.destroy();
    }
  }

  // GrpcHost

  requestSend(connection: GrpcConnection): void {
    if (this.#pendingSends.push(connection) === 1 && !this.#isReading) process.nextTick(() => this.#send());
  }

  recordRead(): void {
    if (this.#isReading) return;
    this.#isReading = true;
    // Reading cannot wait, but its time must count against the budget of this event loop iteration.
    this.options.scheduler.startBudget();
    setImmediate(() => {
      this.#isReading = false;
      this.#send();
    });
  }

  onRequest(connection: GrpcConnection, stream: Stream, headers: RequestHeaders): void {
    const { http } = this.options;
    const hasGrpcType = isGrpcContentType(headers.contentType);
    if (hasGrpcType && headers.method === 'POST') this.#startCall(connection, stream, headers);
    else if (!hasGrpcType && http !== undefined) http(stream, headers, connection.accepted);
    else stream.reject(headers.method === 'POST' ? 415 : 405);
  }

  #startCall(connection: GrpcConnection, stream: Stream, headers: RequestHeaders): void {
    const call = new Call(stream, headers, connection);
    stream.handler = call;
    const { certificateName } = connection;
    if (certificateName !== undefined) Object.assign(call, { certificateName } satisfies Partial<RpcContext>);
    const method = this.#methods.get(headers.path);
    const error = encodingError(headers.grpcEncoding);
    if (method === undefined) call.fail(this.#unknownMethodError(headers.path));
    else if (error === undefined) call.begin(method);
    else {
      stream.extraHeader = ['grpc-accept-encoding', acceptedEncodings];
      call.fail(error);
    }
  }

  /** Returns grpc-go's error for an unknown method. */
  #unknownMethodError(path: string): RpcError {
    const [service, name] = splitMethodName(path);
    if (path.lastIndexOf('/') <= 0) {
      return new RpcError('Unimplemented', `malformed method name: ${JSON.stringify(path)}`);
    }
    if (!this.#services.has(service)) return new RpcError('Unimplemented', `unknown service ${service}`);
    return new RpcError('Unimplemented', `unknown method ${name} for service ${service}`);
  }

  #send(): void {
    const connections = this.#pendingSends;
    this.#pendingSends = [];
    for (const connection of connections) connection.send(this.#writer);
  }

  #checkTimeouts(nowMs: number): void {
    const { intervalMs, timeoutMs } = this.#keepalive;
    for (const connection of this.#connections) {
      if (connection.needsIdleShutdown(nowMs, this.#idleMs)) {
        connection.shutdownIdle();
      } else if (connection.http2.isPingOutstanding) {
        // A ping may be sent before `intervalMs` of silence, for proxies or to diagnose a lost lease. A client that is
        // only paused must not be disconnected sooner for that, so the timeout starts after that silence at the
        // earliest.
        const waitingSinceMs = Math.max(connection.lastPingMs, connection.lastReadMs + intervalMs);
        if (nowMs - waitingSinceMs >= timeoutMs) connection.closeUnresponsive();
      } else if (nowMs - connection.lastPingMs >= Math.min(intervalMs, grpcPingMsMax)) connection.ping(nowMs);
    }
  }
}
