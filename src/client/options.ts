/**
 * Client options, with their defaults and validation. The certificate in a cluster file may belong to a *team*, which
 * can use only the keys under its own prefix (team.ts).
 */

import { clusterFileVariable, temporaryEndpointsVariable } from '../credentials/cluster-file.ts';
import { checkCall, checkFields } from './arguments/check.ts';
import { type Clock, systemClock } from './clock.ts';
import { invalidArgument } from './errors.ts';
import { resolveNamespace, teamOfCertificate } from './team.ts';
import type { Connect } from './transport/channel.ts';
import { ClusterFileSource } from './transport/cluster-file-source.ts';
import { parseEndpoint } from './transport/endpoint.ts';
import { grpcConnect, type TlsOptions } from './transport/grpc-channel.ts';
import type { Credentials } from './transport/tokens.ts';
import { type Duration, durationMs, type KeyLike } from './values.ts';

/** Options of a client; only `endpoints` is required. */
export interface ClientOptions {
  /**
   * Client addresses of members: `host:port`, with or without `http://` or `https://`, or `unix:///path`. One is enough
   * to start.
   */
  readonly endpoints: readonly string[];
  /** Prefix for every key of this client, added and removed automatically. With a team's file, `TEAM/` by default. */
  readonly namespace?: KeyLike;
  /** Text that lists of locks show beside this client's host and process ID, such as the name of the service. */
  readonly label?: string | undefined;
  /** Timeout for calls that set none, including retries; 5 s by default. */
  readonly timeout?: Duration;
  /** User and password, or a token, if the cluster has authentication enabled. */
  readonly auth?: Credentials;
  /** TLS settings for `https://` endpoints. If given, endpoints without a scheme use TLS too. */
  readonly tls?: TlsOptions;
  /**
   * `'any'`, the default: uses a random member until it fails. `'leader'`: uses the leader if it is known and
   * reachable. That saves each call a hop, but puts all load on one member.
   */
  readonly prefer?: 'any' | 'leader';
  /** Adds the client URLs that members advertise to the endpoints; off by default. */
  readonly discover?: boolean;
  /**
   * Pings an active connection after this much idle time; 6 s by default. etcd closes connections that ping more often
   * than its `--grpc-keepalive-min-time`, which is 5 s.
   */
  readonly ping?: Duration;
  /** Closes the connection if a ping is not acknowledged within this time. By default 4 s, but no more than `ping`. */
  readonly pingTimeout?: Duration;
  /** Maximum time for one attempt to connect; then the next member is tried. 3 s by default. */
  readonly connectTimeout?: Duration;
  /**
   * Keeps the client's leases and locks while synchronous work blocks the event loop for up to this long. A worker
   * thread renews them meanwhile. Off by default.
   */
  readonly maxBlocked?: Duration | undefined;
  /** For tests: `clock` and `connect` replace the system clock and the gRPC transport. */
  readonly clock?: Clock;
  readonly connect?: Connect;
}

/** Options of a client that gets its endpoints and certificates from a cluster file. */
export interface ClusterFileOptions extends Omit<ClientOptions, 'endpoints'> {
  /**
   * The path or the contents of `client.json` from `leasehold init`. A file is read again when it changes. Without
   * `endpoints`, the default is the variable `LEASEHOLD_CLUSTER_FILE`, or else the comma-separated addresses in
   * `LEASEHOLD_ENDPOINTS`. Under `leasehold-cluster --chaos`, the temporary cluster replaces any file and endpoints.
   */
  readonly clusterFile?: string | undefined;
  /** Replaces the addresses in the file, for example by that of a load balancer. */
  readonly endpoints?: readonly string[] | undefined;
}

/** The names in `ClusterFileOptions`, for the argument checks and their error messages. */
export const clientOptions =
  'endpoints, clusterFile, tls, auth, namespace, label, timeout, prefer, discover, ' +
  'ping, pingTimeout, connectTimeout, maxBlocked, clock, connect';

/**
 * The endpoints of the temporary cluster of `leasehold-cluster --chaos`, which tests an application. They have a
 * variable of their own, so that the application's settings, such as a `.env` file, do not replace them.
 */
export const chaosEndpointsVariable = 'LEASEHOLD_CHAOS_ENDPOINTS';

/** The default of `ClientOptions.ping`. */
export const pingMsDefault = 6_000;

/** Checks the options and adds the defaults. Throws `invalid_argument`. */
export function resolveOptions(given: ClusterFileOptions | undefined, env: NodeJS.ProcessEnv = process.env) {
  const options = applyEnvironment(given, env);
  const { auth, prefer = 'any' } = options;
  checkFields('auth', auth, 'user, password, token');
  // leasectl adds `names` (`NamedTlsOptions`), which is no public option. It is blanked so that the check accepts it.
  checkFields('tls', { ...options.tls, names: undefined }, 'ca, cert, key, serverName, verify, onCertificateError');
  const file = options.clusterFile ? new ClusterFileSource(options.clusterFile) : undefined;
  const currentTls = file && ((): TlsOptions => ({ ...file.tls, ...options.tls }));
  const tls = currentTls?.() ?? options.tls;
  const endpoints = options.endpoints ?? file?.endpoints ?? [];
  const pingMs = durationMs(options.ping ?? pingMsDefault, 'ping');
  const pingTimeoutMs = options.pingTimeout === undefined ? undefined : durationMs(options.pingTimeout, 'pingTimeout');
  if (endpoints.length === 0) {
    throw invalidArgument(
      `endpoints is empty; specify at least one, such as ['127.0.0.1:2379'], or clusterFile, or set ${clusterFileVariable} or LEASEHOLD_ENDPOINTS`,
    );
  }
  for (const endpoint of endpoints) parseEndpoint(endpoint, tls !== undefined);
  if (auth !== undefined) checkCredentials(auth);
  if (prefer !== 'any' && prefer !== 'leader') {
    throw invalidArgument(`prefer is ${JSON.stringify(prefer)}; use 'any' or 'leader'`);
  }
  const teamUser = teamOfCertificate(tls?.cert);
  return {
    endpoints: [...new Set(endpoints)],
    namespace: resolveNamespace(options.namespace, teamUser),
    /** The team's number, which is the top 16 bits of the ids of its leases. */
    team: teamUser?.number,
    timeoutMs: durationMs(options.timeout ?? 5_000, 'timeout'),
    connectMs: durationMs(options.connectTimeout ?? 3_000, 'connectTimeout'),
    auth,
    prefer,
    discover: options.discover ?? false,
    /** Whether endpoints without a scheme use TLS. */
    secure: tls !== undefined,
    clock: options.clock ?? systemClock,
    connect: options.connect ?? grpcConnect({ tls, currentTls, pingMs, pingTimeoutMs }),
    /** The file from which the endpoints come, if they do. */
    endpointsFile: options.endpoints ? undefined : file,
    thread: resolveThread(options, { endpoints, tls, clusterFile: file }),
  };
}

/** Checks the names of the options, and decides which cluster they mean. */
function applyEnvironment(given: ClusterFileOptions | undefined, env: NodeJS.ProcessEnv): ClusterFileOptions {
  const { [chaosEndpointsVariable]: chaos, [clusterFileVariable]: clusterFile, LEASEHOLD_ENDPOINTS: list } = env;
  const temporary = env[temporaryEndpointsVariable];
  // `??` would also replace null, which the check must reject.
  const options = given === undefined ? {} : given;
  checkCall(`new Client({ ${clientOptions} })`, [options]);
  if (chaos) return confineToChaosCluster(options, (temporary || chaos).split(','));
  if (options.clusterFile || options.endpoints) return options;
  if (temporary) return { ...options, endpoints: temporary.split(',') };
  if (clusterFile) return { ...options, clusterFile };
  return list ? { ...options, endpoints: list.split(',').map((endpoint) => endpoint.trim()) } : options;
}

/**
 * A chaos test must not reach another cluster, whatever the application's code names. Its cluster has no TLS or
 * authentication, and discovered addresses would bypass its proxies.
 */
function confineToChaosCluster(options: ClusterFileOptions, supplied: readonly string[]): ClusterFileOptions {
  // Only a simulated clock has `advanceUntil`, and a simulated cluster is not on the network.
  if (options.clock?.advanceUntil !== undefined) return options;
  const { clusterFile, tls, auth, discover, ...rest } = options;
  // If the application names some of the temporary cluster's endpoints, it gets only those.
  const chosen = supplied.filter((each) => [each, `http://${each}`].some((form) => options.endpoints?.includes(form)));
  return { ...rest, endpoints: chosen.length > 0 ? chosen : supplied };
}

/** The thread that `maxBlocked` starts. */
export interface ThreadSettings {
  readonly maxBlockedMs: number;
  /** The options of the thread's own client, with the present endpoints and certificates of any cluster file. */
  readonly fixedOptions: ClientOptions;
  /**
   * The same with the path of the cluster file, if any, so that the thread follows changes of the file. The application
   * may have deleted the file or dropped its privileges by then, and the thread then uses `fixedOptions`.
   */
  readonly fileOptions: ClusterFileOptions | undefined;
}

function resolveThread(
  options: ClusterFileOptions,
  resolved: { endpoints: readonly string[]; tls: TlsOptions | undefined; clusterFile: ClusterFileSource | undefined },
): ThreadSettings | undefined {
  const { maxBlocked, clock, connect } = options;
  if (maxBlocked === undefined) return undefined;
  const maxBlockedMs = durationMs(maxBlocked, 'maxBlocked');
  if (maxBlockedMs === 0) {
    throw invalidArgument("maxBlocked is 0; omit it, or give a time, as in { maxBlocked: '60s' }");
  }
  // A simulated clock stands still while the event loop is blocked, so no lease can expire and no thread is needed.
  if (clock?.advanceUntil !== undefined) return undefined;
  if (clock !== undefined || connect !== undefined) {
    throw invalidArgument('maxBlocked cannot be combined with clock or connect, which a worker thread cannot call');
  }
  const { auth, prefer, discover, ping, pingTimeout, connectTimeout } = options;
  const credentials = auth && { user: auth.user, password: auth.password, token: auth.token };
  const common = { auth: credentials, prefer, discover, ping, pingTimeout, connectTimeout };
  const clusterFile = resolved.clusterFile?.path;
  const fileOptions = { ...common, clusterFile, endpoints: options.endpoints, tls: copyTls(options.tls) };
  return {
    maxBlockedMs,
    fixedOptions: { ...common, endpoints: resolved.endpoints, tls: copyTls(resolved.tls) } as ClientOptions,
    fileOptions: clusterFile === undefined ? undefined : (fileOptions as ClusterFileOptions),
  };
}

/**
 * Leaves out the callback, which cannot be sent to a thread. An absent field stays absent, because even an undefined
 * one would override the cluster file's.
 */
function copyTls(tls: TlsOptions | undefined): TlsOptions | undefined {
  if (tls === undefined) return undefined;
  const { ca, cert, key, serverName, verify } = tls;
  const entries = Object.entries({ ca, cert, key, serverName, verify });
  return Object.fromEntries(entries.filter(([name]) => name in Object(tls)));
}

/** Missing fields are accepted: they often come from environment variables that are unset without authentication. */
function checkCredentials({ user, password, token }: Credentials): void {
  for (const [name, value] of Object.entries({ user, password, token })) {
    if (typeof (value ?? '') !== 'string') {
      throw invalidArgument(`auth.${name} must be a string; its type is ${typeof value}`);
    }
  }
  if (/[^ -~]/.test(token ?? '')) {
    throw invalidArgument('auth.token has a line break or another invalid character; trim it if it comes from a file');
  }
  if (user === '' && token === undefined) {
    throw invalidArgument('auth.user is empty; omit auth to connect without authentication');
  }
}
