/** Loads the member's credentials: the TLS acceptors for clients and peers, and the JWT keys. */

import type { Scheduler } from '../../platform/scheduler.ts';
import { dataPaths } from '../../storage/datadir/paths.ts';
import { TlsAcceptor } from '../../transport/tls/acceptor.ts';
import type { MemberFile } from '../../transport/tls/member-file.ts';
import type { TlsSettings } from '../../transport/tls/settings.ts';
import type { JwtKeys } from '../api/auth/jwt.ts';
import type { MemberConfig } from '../config/config.ts';
import type { Logger } from '../log/logger.ts';
import { IssuedCertificates, type MembersListener } from './issued-certificates.ts';
import { loadTokenKeys } from './token-keys.ts';

/** An acceptor holds a certificate and performs TLS handshakes. It is undefined if no certificate is configured. */
export interface ServerCredentials {
  readonly clientAcceptor: TlsAcceptor | undefined;
  readonly peerAcceptor: TlsAcceptor | undefined;
  /** Undefined with --auth-token=simple. */
  readonly tokenKeys: JwtKeys | undefined;
  /** Expiry times of the certificates in use, keyed by the flag that names the file. */
  expiryTimesMs(): Iterable<readonly [string, number]>;
  /** The cluster file, as it was last read. */
  currentFile(): MemberFile | undefined;
  /** Calls `listener` with the members in the cluster file, now and after each change. It replaces an earlier one. */
  watchMembers(listener: MembersListener): void;
  close(): void;
}

/** A one-member cluster, or a member that also accepts plain connections, needs no usable peer certificate. */
function needsPeerTls({ listenPeerUrls, initialCluster, initialClusterState, discovery }: MemberConfig): boolean {
  const hasPeers = initialCluster.length > 1 || initialClusterState === 'existing' || discovery !== undefined;
  return hasPeers && listenPeerUrls.every(({ secure }) => secure);
}

/** Throws a `TlsConfigError` or a `StartupError`. */
export async function loadCredentials(
  config: MemberConfig,
  log: Logger,
  scheduler: Scheduler,
): Promise<ServerCredentials> {
  const { clientTls, peerTls, jwt, clusterFile } = config;
  const issued = clusterFile && new IssuedCertificates(clusterFile, dataPaths(config.dataDir), log);
  const tokenKeys = jwt === undefined ? undefined : await loadTokenKeys(jwt);
  const open = async (settings: TlsSettings | undefined): Promise<TlsAcceptor | undefined> =>
    settings && (await TlsAcceptor.open(settings, log, scheduler, needsPeerTls(config), issued?.loader(settings)));
  const clientAcceptor = await open(clientTls);
  const peerAcceptor = await open(peerTls).catch((error: unknown) => {
    clientAcceptor?.close();
    throw error;
  });
  return {
    clientAcceptor,
    peerAcceptor,
    tokenKeys,
    currentFile: () => issued?.file,
    watchMembers: (listener) => issued?.watchMembers(listener),
    expiryTimesMs: () => [clientAcceptor, peerAcceptor].flatMap((acceptor) => [...(acceptor?.expiryTimesMs ?? [])]),
    close: () => {
      clientAcceptor?.close();
      peerAcceptor?.close();
    },
  };
}
