/** Builds the client port: services on gRPC, pages on HTTP, and one listener in front of both. Called by the program. */
import { TLSSocket } from 'node:tls';
import {
  receiveSlackBytes,
  streamsPerConnectionMax,
  unreadBytesMax,
  unreadBytesPerConnectionMax,
  watchStreamBufferBytesMax,
} from '../base/limits.ts';
import { type AcceptOptions, ClientListener } from '../grpc/accept.ts';
import { GrpcServer, type GrpcServerOptions } from '../grpc/grpc-server.ts';
import type { ProtocolServer } from '../grpc/protocol-server.ts';
import type { Log } from '../ops/log.ts';
import type { Metrics } from '../ops/metrics.ts';
import type { Admission } from '../services/admission/admission.ts';
import { Logins } from '../services/auth/logins.ts';
import type { Member } from '../services/member.ts';
import { services } from '../services/services.ts';
import type { HttpHandler } from './exchange.ts';
import type { HttpGuard } from './guard.ts';
import { gatewayHandler } from './http.ts';
import { Http1Server, type HttpDeadlines } from './http1-server.ts';
import { overHttp2 } from './http2-exchange.ts';

export interface ClientPortOptions {
  readonly member: Member;
  readonly metrics: Metrics;
  /** Called with our own bugs; the program logs them and exits. */
  readonly onBug: (error: unknown) => void;
  /** Reports refused and delayed clients, at most once a minute. */
  readonly log?: Pick<Log, 'warn'>;
  /** etcd's --max-concurrent-streams. */
  readonly streamsPerConnection?: number;
  readonly streamBufferBytes?: number;
  readonly keepAlivesPerStream?: number;
  /** Limit for all JSON bodies that are arriving. */
  readonly jsonBodiesBytes?: number;
  readonly progressIntervalMs?: number;
  readonly ping?: { readonly everyMs: number; readonly answerMsMax: number };
  readonly grpcIdleMs?: number;
  /** Limits and deadlines of connections, where they differ from base/limits.ts. */
  readonly accept?: Omit<AcceptOptions, 'servers'>;
  readonly http?: HttpDeadlines;
  /** Serves only this protocol; by default both. */
  readonly only?: 'grpc' | 'http';
  /** Whether to serve etcd's JSON gateway; true by default. */
  readonly gateway?: boolean;
  /** Whether to serve the page for people, which needs the gateway; true by default. */
  readonly console?: boolean;
  readonly guard?: HttpGuard;
  /** Shared by the ports of a member. */
  readonly logins?: Logins;
  readonly admission?: Admission;
  readonly certificatesNameUsers?: boolean;
}

/** Returns a listener that is not open yet: call `listen(host, port)`, and `close(graceMs)` at the end. */
export function clientPort(options: ClientPortOptions): ClientListener {
  options.metrics.clients.log = options.log;
  const room = roomFor(options.member.options.maxRequestBytes + receiveSlackBytes);
  return new ClientListener({
    ...room,
    onRefused: refusals(options),
    ...options.accept,
    servers: protocolServers(options),
  });
}

/** The servers behind a client port's listener. */
export function protocolServers(options: ClientPortOptions): AcceptOptions['servers'] {
  const { member, metrics, onBug, progressIntervalMs, keepAlivesPerStream, admission } = options;
  const logins = options.logins ?? new Logins(member);
  const table = services(member, {
    metrics,
    onBug,
    logins,
    ...(progressIntervalMs === undefined ? {} : { progressIntervalMs }),
    ...(keepAlivesPerStream === undefined ? {} : { keepAlivesPerStream }),
    ...(admission === undefined ? {} : { admission }),
  });
  const messageBytesMax = member.options.maxRequestBytes + receiveSlackBytes;
  const streamBytesMax = options.streamBufferBytes ?? watchStreamBufferBytesMax;
  const { jsonBodiesBytes: bodiesBytesMax } = options;
  const limits = { messageBytesMax, streamBufferBytesMax: streamBytesMax };
  const onBodyRefused = (host: string): void => metrics.clients.refused('json_bytes', host);
  const api = { table, onBodyRefused, ...limits, ...(bodiesBytesMax === undefined ? {} : { bodiesBytesMax }) };
  const served = {
    ...(options.gateway === false ? {} : { api }),
    console: options.console !== false && options.gateway !== false,
    ...(options.guard === undefined ? {} : { guard: options.guard }),
  };
  const handler = gatewayHandler({ member, metrics, onBug, logins, ...served });
  if (options.only === 'http') return httpServers(handler, options);
  const grpc = {
    ...http2Options(options),
    receiveBytesMax: messageBytesMax,
    streamBufferBytesMax: streamBytesMax,
    certificatesNameUsers: options.certificatesNameUsers === true,
  };
  if (options.only === 'grpc') return { http1: notHere, http2: new GrpcServer(table, grpc) };
  return {
    http1: new Http1Server(handler, options.http),
    http2: new GrpcServer(table, { ...grpc, http: overHttp2(handler, options.http?.requestMs) }),
  };
}

function http2Options({
  streamsPerConnection,
  ping,
  grpcIdleMs,
  metrics,
  onBug,
}: ClientPortOptions): Omit<GrpcServerOptions, 'receiveBytesMax' | 'streamBufferBytesMax'> {
  return {
    streamsPerConnectionMax: streamsPerConnection ?? streamsPerConnectionMax,
    ...(ping === undefined ? {} : { ping }),
    ...(grpcIdleMs === undefined ? {} : { idleMs: grpcIdleMs }),
    onStreamRefused: (host) => metrics.clients.refused('streams', host),
    onBug,
  };
}

/** The servers of a port without gRPC. It speaks HTTP/2 only over TLS, where ALPN may select it. */
function httpServers(handler: HttpHandler, options: ClientPortOptions): AcceptOptions['servers'] {
  const http = overHttp2(handler, options.http?.requestMs);
  const http2 = new GrpcServer({}, { ...http2Options(options), receiveBytesMax: 0, streamBufferBytesMax: 0, http });
  return {
    http1: new Http1Server(handler, options.http),
    http2: {
      serve: (connection) => (connection.socket instanceof TLSSocket ? http2 : notHere).serve(connection),
      drain: () => http2.drain(),
      close: () => http2.close(),
    },
  };
}

/** Two of the largest requests may arrive on one connection at the same time. */
function roomFor(messageBytesMax: number): Pick<AcceptOptions, 'unreadBytesPerConnectionMax' | 'unreadBytesMax'> {
  const times = Math.max(1, (2 * messageBytesMax) / unreadBytesPerConnectionMax);
  return {
    unreadBytesPerConnectionMax: times * unreadBytesPerConnectionMax,
    unreadBytesMax: times * unreadBytesMax,
  };
}

/** Only the pages, for --listen-metrics-urls: a metrics collector needs no access to keys and leases. */
export function pagesPort(
  options: Pick<ClientPortOptions, 'member' | 'metrics' | 'onBug' | 'accept' | 'http' | 'logins'>,
): ClientListener {
  const { member, metrics, onBug, logins = new Logins(member) } = options;
  const servers = httpServers(gatewayHandler({ member, metrics, onBug, logins }), options);
  return new ClientListener({ onRefused: refusals(options), ...options.accept, servers });
}

function refusals({ metrics }: Pick<ClientPortOptions, 'metrics'>): (host: string) => void {
  return (host) => {
    metrics.connectionRefused();
    metrics.clients.refused('connections', host);
  };
}

const notHere: ProtocolServer = {
  serve: ({ socket }) => void socket.destroy(),
  drain: () => {},
  close: () => {},
};
