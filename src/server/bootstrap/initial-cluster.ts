/** Determines the members of a new cluster from the flags, a discovery service or DNS. */
import { resolveSrv } from 'node:dns/promises';
import type { UrlMismatch } from '../config/cluster.ts';
import type { MemberConfig } from '../config/config.ts';
import type { Logger } from '../log/logger.ts';
import { StartupError } from '../startup-error.ts';
import { discoverFromService } from './discovery-service.ts';
import { discoverFromSrv } from './discovery-srv.ts';
import { urlsToJoin } from './join.ts';
import { type InitialCluster, initialClusterFromFlags } from './membership.ts';
import { type HostResolver, resolveUrl, shareEndpoint, systemResolver } from './resolve-urls.ts';

const retryMs = 1_000;
/** How long failed lookups are retried, as in etcd. In Kubernetes a container may start before its DNS name exists. */
const dnsTimeoutMs = 30_000;

/** Throws a `StartupError` if the flags cannot bootstrap a member, or the abort reason of `stop`. */
export async function checkBootstrapFlags(config: MemberConfig, stop: AbortSignal): Promise<void> {
  const { initialError, initialClusterState, initialUrlMismatch } = config;
  if (initialError !== undefined) throw new StartupError(initialError);
  if (initialClusterState === 'existing') {
    if (urlsToJoin(config).length === 0) throw new StartupError('--initial-cluster: lists no other member to join');
  } else if (initialUrlMismatch !== undefined) await checkSameAddresses(initialUrlMismatch, systemResolver, stop);
}

/** Throws a `StartupError` if there is no valid list, or the abort reason of `stop`. */
export async function resolveInitialCluster(
  config: MemberConfig,
  log: Logger,
  stop: AbortSignal,
): Promise<InitialCluster> {
  for (const warning of config.initialWarnings) log.warn(warning);
  const { discovery } = config;
  if (discovery?.type === 'service') return discoverFromService(config, discovery, log, stop);
  if (discovery?.type === 'domain') {
    return discoverFromSrv(config, discovery, { resolveHost: systemResolver, resolveSrv });
  }
  return initialClusterFromFlags(config);
}

/** Throws a `StartupError` unless the listed and advertised URLs resolve to the same addresses. */
export async function checkSameAddresses(
  { listed, advertised, errorMessage }: UrlMismatch,
  resolveHost: HostResolver,
  stop: AbortSignal,
): Promise<void> {
  const deadlineMs = performance.now() + dnsTimeoutMs;
  for (;;) {
    // Only a failed lookup is retried.
    const isSame = await haveSameAddresses(advertised, listed, resolveHost).catch(() => undefined);
    if (isSame === true) return;
    if (isSame === false || performance.now() > deadlineMs) throw new StartupError(errorMessage);
    await new Promise((resolve) => setTimeout(resolve, retryMs));
    stop.throwIfAborted();
  }
}

async function haveSameAddresses(a: readonly string[], b: readonly string[], resolve: HostResolver): Promise<boolean> {
  const resolveAll = (urls: readonly string[]) => Promise.all(urls.map((url) => resolveUrl(url, resolve)));
  const [ours, theirs] = await Promise.all([resolveAll(a), resolveAll(b)]);
  return (
    ours.every((one) => shareEndpoint(one, theirs.flat())) && theirs.every((one) => shareEndpoint(one, ours.flat()))
  );
}
