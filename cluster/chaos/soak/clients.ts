/** The clients of a soak run. They use TLS and a password, and report each failed request. */
import type { Etcd3 } from 'etcd3';
import { callApi } from '../../launcher/http.ts';
import type { MemberProcess } from '../../launcher/member-process.ts';
import { nowMs } from '../now.ts';
import { createEtcd3Client, type HostPolicy } from '../workload.ts';

export type ErrorListener = (endpoint: string, durationMs: number, error: unknown) => void;

/** How long an endpoint is avoided after it has refused a connection. */
const skipMs = 1_000;

/** Creates a client with the credentials of `member`. It reports failures before it retries them. */
export function createReportingClient(
  endpoints: readonly string[],
  member: MemberProcess,
  onError: ErrorListener,
): Etcd3 {
  const { tls, rootPassword: password } = member;
  if (tls === undefined || password === undefined) throw new Error(`${member.name} lacks TLS or authentication`);
  // gRPC sends the host as the TLS server name, which must not be an IP address.
  const hosts = endpoints.map((endpoint) => endpoint.replace('127.0.0.1', 'localhost'));
  return createEtcd3Client(hosts, {
    credentials: {
      rootCertificate: Buffer.from(tls.ca),
      certChain: Buffer.from(tls.cert),
      privateKey: Buffer.from(tls.key),
    },
    auth: { username: 'root', password },
    // A shared connection keeps its reconnect backoff, and would fail requests after its member is back.
    grpcOptions: { 'grpc.use_local_subchannel_pool': 1 },
    faultHandling: { host: (host) => createHostPolicy(host.replace('localhost', '127.0.0.1'), onError) },
  });
}

/**
 * Replaces etcd3's circuit breaker for one endpoint. etcd3 uses only `execute`, and tries the next endpoint if
 * `attempt` is not called.
 */
function createHostPolicy(endpoint: string, onError: ErrorListener): HostPolicy {
  let skippedUntilMs = 0;
  const execute = async (attempt: () => unknown): Promise<unknown> => {
    const startedMs = nowMs();
    if (startedMs < skippedUntilMs) throw new Error(`${endpoint} has just refused a connection`);
    try {
      return await attempt();
    } catch (error) {
      if (String(error).includes('ECONNREFUSED')) skippedUntilMs = nowMs() + skipMs;
      onError(endpoint, nowMs() - startedMs, error);
      throw error;
    }
  };
  return { execute } as HostPolicy;
}

/** Logs in over the JSON API, takes a lock, and revokes its lease. Returns whether all of that succeeded. */
export async function runSession(
  { endpoint, tls, rootPassword }: MemberProcess,
  lock: string,
  onError: ErrorListener,
): Promise<boolean> {
  // A new target has no token yet.
  const target = { endpoint, tls, rootPassword };
  const startedMs = nowMs();
  try {
    const { ID } = await callApi<{ ID: string }>(target, 'lease/grant', { TTL: 60 });
    await callApi(target, 'lock/lock', { name: btoa(lock), lease: ID });
    await callApi(target, 'lease/revoke', { ID });
    return true;
  } catch (error) {
    onError(endpoint, nowMs() - startedMs, error);
    return false;
  }
}
