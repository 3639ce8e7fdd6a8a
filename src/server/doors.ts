/** What keeps others out: TLS, with a door for the client ports and one between members, and the keys of tokens. Reads their files. */
import type { MemberConfig } from '../ops/config.ts';
import type { Log } from '../ops/log.ts';
import type { JwtKeys } from '../services/auth/jwt.ts';
import { TlsDoor } from '../tls/door.ts';
import type { TlsSettings } from '../tls/settings.ts';
import { tokenKeysOf } from './token-keys.ts';

/** Undefined where the flags name no certificate. */
export interface Doors {
  readonly clients: TlsDoor | undefined;
  readonly members: TlsDoor | undefined;
  /** Undefined: users get simple tokens. */
  readonly tokenKeys: JwtKeys | undefined;
  /** When the certificates in use end, by the flag of their file. */
  endsMs(): Iterable<readonly [string, number]>;
  close(): void;
}

/** A single member, or one that also accepts plain connections, can work without a usable peer certificate. */
function needsPeerTls({ listenPeerUrls, initialCluster, initialClusterState, discovery }: MemberConfig): boolean {
  const hasPeers = initialCluster.length > 1 || initialClusterState === 'existing' || discovery !== undefined;
  return hasPeers && listenPeerUrls.every(({ secure }) => secure);
}

/** Throws a `TlsMistake` or a `StartFailure`. */
export async function openDoors(config: MemberConfig, log: Log): Promise<Doors> {
  const { clientTls, peerTls, jwt } = config;
  const tokenKeys = jwt === undefined ? undefined : await tokenKeysOf(jwt);
  const open = async (settings: TlsSettings | undefined): Promise<TlsDoor | undefined> =>
    settings === undefined ? undefined : await TlsDoor.open(settings, log, needsPeerTls(config));
  const clients = await open(clientTls);
  const members = await open(peerTls).catch((error: unknown) => {
    clients?.close();
    throw error;
  });
  return {
    clients,
    members,
    tokenKeys,
    endsMs: () => [clients, members].flatMap((door) => [...(door?.endsMs ?? [])]),
    close: () => {
      clients?.close();
      members?.close();
    },
  };
}
