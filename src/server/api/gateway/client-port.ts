/**
 * Assembles the client port. One `ClientListener` accepts connections, and passes each to the server for its protocol.
 * The HTTP/2 server has gRPC, and gives other requests to the same `HttpHandler` as the HTTP/1.1 server. That handler
 * serves health checks, metrics, the console and the JSON gateway, which calls the same methods as gRPC.
 */
import { TLSSocket } from 'node:tls';
import {
  receiveSlackBytes,
  streamsPerConnectionMax,
  unreadBytesMax,
  unreadBytesPerConnectionMax,
  watchStreamBufferBytesMax,
} from '../../../base/limits.ts';
import { ClientListener, type ListenerOptions } from '../../../transport/grpc/listener/client-listener.ts';
import type { ProtocolServer } from '../../../transport/grpc/listener/protocol-server.ts';
import { GrpcServer, type GrpcServerOptions, type Keepalive } from '../../../transport/grpc/server.ts';
import { metricsConnectionLimit } from '../../../transport/socket/open-files.ts';
import type { Logger } from '../../log/logger.ts';
import { Logins } from '../auth/logins.ts';
import { delayPreface, forwardsRenewals } from '../interceptors/catch-up.ts';
import type { Member } from '../member.ts';
import { createServices, type ServicesOptions } from '../services.ts';
import { transportErrors } from '../wire/errors.ts';
import type { HttpAccessRules } from './access-control.ts';
import type { HttpHandler } from './exchange.ts';
import { createHttpHandler } from './handler.ts';
import { Http1Server, type HttpTimeouts } from './http1-server.ts';
import { overHttp2 } from './http2-exchange.ts';
import { JsonApi } from './json-api.ts';

export interface ClientPortOptions extends ServicesOptions {
  readonly member: Member;
  /** Reports rejected and throttled clients, at most once a minute. */
  readonly log?: Pick<Logger, 'warn'>;
  /** etcd's --max-concurrent-streams. */
  readonly streamsPerConnection?: number;
  /** Unsent bytes of one stream at which backpressure starts. */
  readonly streamBufferBytes?: number;
  /** etcd's --grpc-keepalive-interval and --grpc-keepalive-timeout. */
  readonly keepalive?: Keepalive;
  /** How long a gRPC connection may stay open without an RPC. */
  readonly grpcIdleMs?: number;
  /** Limits and deadlines of connections, where they differ from base/limits.ts. */
  readonly accept?: Omit<ListenerOptions, 'servers' | 'scheduler'>;
  readonly http?: HttpTimeouts;
  /** Serves only this protocol; by default both. */
  readonly only?: 'grpc' | 'http';
  /** Whether to serve etcd's JSON gateway; true by default. */
  readonly gateway?: boolean;
  /** Whether to serve the web console, which needs the gateway; true by default. */
  readonly console?: boolean;
  /** --host-whitelist, --cors and --same-origin-only. */
  readonly accessRules?: HttpAccessRules;
  /** Whether the common name of a client certificate authenticates a user. */
  readonly certificatesNameUsers?: boolean;
}

/** Returns a listener that is not open yet: call `listen(host, port)`, and `close(graceMs)` at the end. */
export function createClientListener(options: ClientPortOptions): ClientListener {
  options.metrics.clients.log = options.log;
  // The limits on unread responses are scaled so that two values of the largest size can wait on one connection.
  const messageBytesMax = options.member.options.maxRequestBytes + receiveSlackBytes;
  const scale = Math.max(1, (2 * messageBytesMax) / unreadBytesPerConnectionMax);
  return new ClientListener({
    unreadBytesPerConnectionMax: scale * unreadBytesPerConnectionMax,
    unreadBytesMax: scale * unreadBytesMax,
    onRejected: countRejections(options),
    ...options.accept,
    scheduler: options.member.scheduler,
    servers: createProtocolServers(options),
  });
}

export function createProtocolServers(options: ClientPortOptions): ListenerOptions['servers'] {
  const { member, metrics, onBug, accessRules, gateway = true, logins = new Logins(member) } = options;
  const table = createServices(member, { ...options, logins });
  const messageBytesMax = member.options.maxRequestBytes + receiveSlackBytes;
  const streamBufferBytesMax = options.streamBufferBytes ?? watchStreamBufferBytesMax;
  const limits = { messageBytesMax, streamBufferBytesMax };
  const api = gateway ? new JsonApi({ table, metrics, onBug, scheduler: member.scheduler, ...limits }) : undefined;
  const hasConsole = gateway && options.console !== false;
  const handler = createHttpHandler({ member, metrics, onBug, logins, accessRules, api, hasConsole });
  if (options.only === 'http') return createHttpServers(handler, options);
  const grpc = {
    ...http2Options(options),
    receiveBytesMax: messageBytesMax,
    streamBufferBytesMax,
    onUploadEvicted: (host: string) => metrics.clients.rejected('request_bytes', host),
    certificatesNameUsers: options.certificatesNameUsers === true,
    delayPreface: () => delayPreface(member),
  };
  if (options.only === 'grpc') return { http1: unsupportedProtocol, http2: new GrpcServer(table, grpc) };
  return {
    http1: createHttp1Server(handler, options),
    http2: new GrpcServer(table, { ...grpc, http: overHttp2(handler, options.http?.requestMs) }),
  };
}

/**
 * Whether clients are better served by another member, so that their connections are shut down. A member that is
 * catching up is not included: `checkCatchUp` shuts down only the connections on which it refuses a request.
 */
function isUnavailable(member: Member): boolean {
  // A member that is out of space keeps its connections for as long as it passes their renewals to the leader.
  if (member.catchUp.phase === 'outOfSpace' && !forwardsRenewals(member)) return true;
  return member.isCutOff || member.suspendReason !== undefined || member.isLearner;
}

/** Makes an HTTP/1.1 client reconnect after each response while the member is unavailable, as GOAWAY does in HTTP/2. */
function createHttp1Server(handler: HttpHandler, { member, http }: ClientPortOptions): Http1Server {
  return new Http1Server(
    handler,
    member.scheduler,
    http,
    () => isUnavailable(member) || member.catchUp.refusal !== undefined,
  );
}

function http2Options(options: ClientPortOptions): Omit<GrpcServerOptions, 'receiveBytesMax' | 'streamBufferBytesMax'> {
  const { streamsPerConnection, keepalive, grpcIdleMs, metrics, onBug } = options;
  return {
    streamsPerConnectionMax: streamsPerConnection ?? streamsPerConnectionMax,
    keepalive,
    ...(grpcIdleMs === undefined ? {} : { idleMs: grpcIdleMs }),
    onStreamRefused: (host) => metrics.clients.rejected('streams', host),
    isUnavailable: () => isUnavailable(options.member),
    scheduler: options.member.scheduler,
    errors: transportErrors(onBug),
  };
}

/** The servers of a port without gRPC. It accepts HTTP/2 only over TLS, where ALPN may select it. */
function createHttpServers(handler: HttpHandler, options: ClientPortOptions): ListenerOptions['servers'] {
  const http = overHttp2(handler, options.http?.requestMs);
  // Without services, `GrpcServer` is only the HTTP/2 server.
  const http2 = new GrpcServer({}, { ...http2Options(options), receiveBytesMax: 0, streamBufferBytesMax: 0, http });
  return {
    http1: createHttp1Server(handler, options),
    http2: {
      serve: (connection) => (connection.socket instanceof TLSSocket ? http2 : unsupportedProtocol).serve(connection),
      drain: () => http2.drain(),
      close: () => http2.close(),
    },
  };
}

/** A listener for --listen-metrics-urls. It serves health and metrics, but gives no access to keys and leases. */
export function createMetricsListener(
  options: Pick<ClientPortOptions, 'member' | 'metrics' | 'onBug' | 'accept' | 'http' | 'logins' | 'accessRules'>,
): ClientListener {
  const { member, metrics, onBug, accessRules, logins = new Logins(member) } = options;
  const servers = createHttpServers(createHttpHandler({ member, metrics, onBug, logins, accessRules }), options);
  // This listener has its own limit on connections. Otherwise a client that leaks connections to the client port would
  // make the health checks from its address fail.
  return new ClientListener({
    onRejected: countRejections(options),
    connectionsMax: metricsConnectionLimit(),
    ...options.accept,
    scheduler: options.member.scheduler,
    servers,
  });
}

function countRejections({ metrics }: Pick<ClientPortOptions, 'metrics'>): (host: string) => void {
  return (host) => {
    metrics.connectionRefused();
    metrics.clients.rejected('connections', host);
  };
}

const unsupportedProtocol: ProtocolServer = {
  serve: ({ socket }) => void socket.destroy(),
  drain: () => {},
  close: () => {},
};
