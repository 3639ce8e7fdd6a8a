/** Lists the cluster's members, and implements `discover: true`, which adds their client URLs as endpoints. */
import type { Clock } from '../clock.ts';
import type { Balancer } from './balancer.ts';
import type { CallSettings, Calls } from './calls.ts';
import { parseEndpoint, parseHost, socketPath } from './endpoint.ts';
import { startPolling } from './poller.ts';

/** A member of the cluster. */
export interface MemberInfo {
  readonly id: bigint;
  /** Empty for an added member that has not started yet. */
  readonly name: string;
  /** Addresses for other members. */
  readonly peerUrls: readonly string[];
  /** Addresses that it advertises to clients. */
  readonly clientUrls: readonly string[];
  /** True for a learner: it does not vote yet, and serves no clients. */
  readonly isLearner: boolean;
}

/** The polling interval while nothing fails. */
const intervalMs = 300_000;

/** Lists the members known to the responding member. Rejects with a `LeaseError`. */
export async function listMembers(calls: Calls, settings?: CallSettings): Promise<readonly MemberInfo[]> {
  const { members } = await calls.call('memberList', {}, { kind: 'read', withoutLeader: true }, settings);
  return members.map(({ ID, name, peerURLs, clientURLs, isLearner }) => ({
    id: ID,
    name,
    peerUrls: peerURLs,
    clientUrls: clientURLs,
    isLearner,
  }));
}

/** Adds members' client URLs to the endpoints. Polls from the client's first connection until the client is closed. */
export function discover(
  clock: Clock,
  balancer: Balancer,
  calls: Calls,
  configured: readonly string[],
  secureByDefault: boolean,
): void {
  startPolling(clock, balancer, intervalMs, async () => {
    try {
      const listed = await listMembers(calls);
      const urls = listed.filter(({ isLearner }) => !isLearner).flatMap(({ clientUrls }) => clientUrls);
      for (const url of urls) if (isUsable(url, configured, secureByDefault)) balancer.add(url);
      return true;
    } catch {
      // The next poll retries.
      return false;
    }
  });
}

/**
 * Whether an advertised URL is a usable new endpoint. Wildcard addresses and Unix sockets are not. A loopback address
 * is usable only if a configured endpoint is one too, and a plaintext URL only if a configured endpoint is plaintext.
 */
export function isUsable(url: string, configured: readonly string[], secureByDefault: boolean): boolean {
  const known = configured.map((endpoint) => parseEndpoint(endpoint, secureByDefault));
  try {
    const { target, secure } = parseEndpoint(url, secureByDefault);
    if (socketPath(target) !== undefined) return false;
    const host = parseHost(target);
    if (isUnspecified(host)) return false;
    if (isLoopback(host) && !known.some((each) => isLoopback(parseHost(each.target)))) return false;
    if (!secure && known.every((each) => each.secure)) return false;
    return !known.some((each) => each.target === target && each.secure === secure);
  } catch {
    return false;
  }
}

function isUnspecified(host: string): boolean {
  return host === '0.0.0.0' || /^[0:]*:[0:]*$/.test(host);
}

function isLoopback(host: string): boolean {
  return host.toLowerCase() === 'localhost' || host === '::1' || /^127\.\d+\.\d+\.\d+$/.test(host);
}
