/**
 * Serves a `ServiceTable` as gRPC over our own HTTP/2 (src/h2), on sockets of the accept layer. Owns connections: their sockets, writes,
 * pings, idle time and end. Calls are in grpc-call.ts. Knows no service. Decision 0022.
 */

import { clientSocketBytesMax, grpcIdleMsMax, grpcPingAnswerMsMax, grpcPingMs, streamsMax } from '../base/limits.ts';
import { SharedLimit } from '../base/shared-limit.ts';
import { stepsMsMax } from '../base/steps.ts';
import { writerBytes } from '../h2/connection.ts';
import { FrameWriter } from '../h2/frame-writer.ts';
import type { RequestHead } from '../h2/request-head.ts';
import type { Stream } from '../h2/stream.ts';
import { readBytesPerTurnMax } from '../socket/direct-socket.ts';
import { isLongTurn } from '../socket/long-turn.ts';
import { RpcError } from '../wire/errors.ts';
import { type CallContext, type Method, type ServiceTable, splitMethodName } from '../wire/transport.ts';
import { acceptedEncodings, encodingError } from './compression.ts';
import { Deadlines } from './deadlines.ts';
import { Call } from './grpc-call.ts';
import { GrpcConnection, type GrpcHost } from './grpc-connection.ts';
import { isGrpc } from './grpc-frames.ts';
import type { CallOptions } from './grpc-peer.ts';
import type { AcceptedConnection, ProtocolServer } from './protocol-server.ts';

export type HttpStreamHandler = (stream: Stream, head: RequestHead, connection: AcceptedConnection) => void;

export interface GrpcServerOptions extends CallOptions {
  /** Serves requests whose content type is not gRPC's. Without it they are rejected. */
  readonly http?: HttpStreamHandler;
  readonly streamsPerConnectionMax: number;
  /** Over all connections. Defaults to base/limits.ts; tests set a small one. */
  readonly streamsMax?: number;
  readonly onStreamRefused?: (host: string) => void;
  /** How often a connection is pinged, and how long its answer may take. */
  readonly ping?: { readonly everyMs: number; readonly answerMsMax: number };
  /** How long a connection may be without a call. */
  readonly idleMs?: number;
}

/** Checks for pings and idleness within the shortest of their periods. */
const sweepsPerPeriod = 10;
const sweepMsMin = 5;

/** Serves the table on every connection it is given. */
export class GrpcServer implements ProtocolServer, GrpcHost {
  readonly options: GrpcServerOptions;
  readonly deadlines = new Deadlines();
  readonly streamLimit: SharedLimit;
  readonly #methods: ReadonlyMap<string, Method>;
  readonly #services: ReadonlySet<string>;
  readonly #ping: { readonly everyMs: number; readonly answerMsMax: number };
  readonly #idleMs: number;
  readonly #connections = new Set<GrpcConnection>();
  readonly #writer = new FrameWriter(writerBytes);
  /** Connections with pending output, written together at the end of this turn. */
  #sendable: GrpcConnection[] = [];
  /** Sockets are being read. Output waits until all are: reads in a row, then writes in a row, keep TLS's code in the caches. */
  #reads = false;
  #readsSinceMs = 0;
  #readBytes = 0;
  readonly #sweeper: NodeJS.Timeout;

  constructor(table: ServiceTable, options: GrpcServerOptions) {
    this.#methods = new Map(Object.entries(table));
    this.#services = new Set(Object.keys(table).map((name) => splitMethodName(name)[0]));
    this.options = options;
    this.streamLimit = new SharedLimit(options.streamsMax ?? streamsMax, options.onStreamRefused);
    this.#ping = options.ping ?? { everyMs: grpcPingMs, answerMsMax: grpcPingAnswerMsMax };
    this.#idleMs = options.idleMs ?? grpcIdleMsMax;
    const everyMs = Math.min(this.#ping.everyMs, this.#ping.answerMsMax, this.#idleMs) / sweepsPerPeriod;
    this.#sweeper = setInterval(() => this.#sweep(performance.now()), Math.max(sweepMsMin, everyMs));
    this.#sweeper.unref();
  }

  serve(accepted: AcceptedConnection): void {
    // Pings and the idle limit take over from the accept layer's deadline.
    accepted.allow(Number.POSITIVE_INFINITY);
    const connection = new GrpcConnection(accepted, this);
    this.#connections.add(connection);
    accepted.socket.once('close', () => {
      this.#connections.delete(connection);
      connection.lost();
    });
    // TLS may bring the last bytes and the end in one read. Output that waits goes before the accept layer ends our side.
    accepted.socket.prependOnceListener('end', () => connection.send(this.#writer, clientSocketBytesMax));
    connection.listen();
  }

  /**
   * Sends GOAWAY on every connection; calls in progress may end. After the grace period the accept layer cuts the rest. Their clients see
   * Unavailable and retry elsewhere.
   */
  drain(): void {
    for (const connection of this.#connections) connection.goodbye();
  }

  /** Cuts all connections. */
  close(): void {
    clearInterval(this.#sweeper);
    this.deadlines.close();
    for (const connection of this.#connections) connection.cut();
  }

  // ── GrpcHost ─────────────────────────────────────────────────────────────────────────────────────────────────────────────

  sendable(connection: GrpcConnection): void {
    if (this.#sendable.push(connection) === 1 && !this.#reads) process.nextTick(() => this.#send());
  }

  reading(bytes: number, nowMs: number): void {
    this.#readBytes += bytes;
    if (this.#reads) return;
    this.#reads = true;
    this.#readsSinceMs = nowMs;
    setImmediate(() => this.#endReading());
  }

  /** Bytes do not bound the time of code that V8 has yet to optimize. */
  get hasReadEnough(): boolean {
    if (isLongTurn() || this.#readBytes >= readBytesPerTurnMax) return true;
    return performance.now() - this.#readsSinceMs > stepsMsMax;
  }

  #endReading(): void {
    this.#reads = false;
    this.#readBytes = 0;
    this.#send();
  }

  called(connection: GrpcConnection, stream: Stream, head: RequestHead): void {
    const { http } = this.options;
    const hasGrpcType = isGrpc(head.contentType);
    if (hasGrpcType && head.method === 'POST') this.#startCall(connection, stream, head);
    else if (!hasGrpcType && http !== undefined) http(stream, head, connection.accepted);
    else stream.refuse(head.method === 'POST' ? 415 : 405);
  }

  #startCall(connection: GrpcConnection, stream: Stream, head: RequestHead): void {
    const call = new Call(stream, head, connection);
    stream.user = call;
    const { certificateName } = connection;
    if (certificateName !== undefined) Object.assign(call, { certificateName } satisfies Partial<CallContext>);
    const method = this.#methods.get(head.path);
    const unread = encodingError(head.grpcEncoding);
    if (method === undefined) call.fail(this.#unknown(head.path));
    else if (unread === undefined) call.begin(method);
    else {
      stream.headField = ['grpc-accept-encoding', acceptedEncodings];
      call.fail(unread);
    }
  }

  /** Error for an unknown method, in grpc-go's words. */
  #unknown(path: string): RpcError {
    const [service, name] = splitMethodName(path);
    if (!/^\/?.*\//.test(path)) return new RpcError('Unimplemented', `malformed method name: ${JSON.stringify(path)}`);
    const known = this.#services.has(service);
    return new RpcError(
      'Unimplemented',
      known ? `unknown method ${name} for service ${service}` : `unknown service ${service}`,
    );
  }

  #send(): void {
    const connections = this.#sendable;
    this.#sendable = [];
    for (const connection of connections) connection.send(this.#writer, clientSocketBytesMax);
  }

  #sweep(nowMs: number): void {
    for (const connection of this.#connections) {
      if (connection.streamCount === 0 && nowMs - connection.idleSinceMs >= this.#idleMs) {
        connection.idleSinceMs = Number.POSITIVE_INFINITY;
        connection.goodbyeInTime();
      } else if (!connection.alive) {
        if (nowMs - connection.pingedMs >= this.#ping.answerMsMax) connection.cut();
      } else if (nowMs - connection.pingedMs >= this.#ping.everyMs) connection.ping(nowMs);
    }
  }
}
