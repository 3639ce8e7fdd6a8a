/**
 * Checks that ports are available before any file is made. The listeners open only when there is something to serve; a port found taken at
 * that point would leave a data directory behind. Owns no listener.
 */
import type { MemberConfig } from '../ops/config.ts';
import { tryToListen } from './listen.ts';

/** Checks the peer port, before discovery announces this member. */
export async function checkPeerPorts(config: MemberConfig): Promise<void> {
  for (const url of config.listenPeerUrls) await tryToListen('listen-peer-urls', url, config);
}

/** Throws `StartFailure` for the first port that is in use, forbidden, or at an address that this machine lacks. */
export async function checkClientPorts(config: MemberConfig): Promise<void> {
  for (const url of config.listenClientUrls) await tryToListen('listen-client-urls', url, config);
  for (const url of config.listenClientHttpUrls) await tryToListen('listen-client-http-urls', url, config);
  for (const url of config.listenMetricsUrls) await tryToListen('listen-metrics-urls', url, config);
}
