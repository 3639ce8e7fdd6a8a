/** Chooses the names, directories and addresses of embedded members, and expresses them as flags. */
import { lookup } from 'node:dns/promises';
import { isIPv6 } from 'node:net';
import { join, resolve } from 'node:path';
import { invalidArgument } from '../client/errors.ts';
import { freePorts, listenError } from '../platform/free-ports.ts';
import { inspectDataDir } from '../storage/datadir/inspect.ts';
import { dataPaths } from '../storage/datadir/paths.ts';
import { type ClusterOptions, type MemberOptions, toPeerUrl } from './options.ts';

export interface MemberPlan {
  readonly name: string;
  /** Undefined for a temporary directory. */
  readonly dataDir: string | undefined;
  readonly flags: readonly string[];
}

interface Peer {
  readonly name: string;
  /** Its URL in the member list, which is stored at the first start. */
  readonly listedUrl: string;
  /** Differs if another program has since taken the port that was chosen. */
  readonly url: string;
}

const loopback = '127.0.0.1';

export async function planMember({
  name = 'default',
  peers,
  dataDir,
  host = loopback,
  port,
}: MemberOptions): Promise<MemberPlan> {
  const clientUrl = `http://${formatHost(host)}:${port || (await freePort())}`;
  const stored = await readPeerUrls(dataDir);
  if (stored.size === 0 && (await readPeerUrls(dataDir && join(dataDir, 'n1'))).size > 0) {
    throw invalidArgument(`${dataDir} has the data of a whole cluster; use startCluster, or another dataDir`);
  }
  if (peers === undefined) {
    if (stored.size > 1) {
      throw invalidArgument(`${dataDir} belongs to a cluster of ${stored.size} members; give its name and peers`);
    }
    const self = await localPeer(name, stored.get(name));
    return await plan(self, [self], clientUrl, dataDir);
  }
  const all = Object.entries(peers).map(([each, address]) => ({
    name: each,
    listedUrl: toPeerUrl(address),
    url: toPeerUrl(address),
  }));
  const self = all.find((peer) => peer.name === name);
  if (self === undefined) {
    throw invalidArgument(`name must be one of the peers (${Object.keys(peers).join(', ')}), but is ${name}`);
  }
  if (dataDir === undefined && all.length > 1) {
    throw invalidArgument('a member with peers needs a dataDir, because it cannot rejoin without its data');
  }
  // This member would stay in its old cluster while the others formed a new one, and each lock could have a holder in
  // both.
  const storedUrls = [...stored.values()];
  const unknownPeers = all.filter((peer) => peer !== self && !stored.has(peer.name) && !storedUrls.includes(peer.url));
  if (stored.size > 0 && unknownPeers.length > all.length / 2) {
    throw invalidArgument(
      `${dataDir} belongs to a cluster without ${unknownPeers.map((peer) => peer.name).join(' and ')}; ` +
        'start all peers with empty directories, or restore a backup into each (docs/BACKUPS.md)',
    );
  }
  return await plan(self, all, clientUrl, dataDir);
}

/** The names and directories are those of `leasehold-cluster`. */
export async function planCluster({ members, dataDir }: ClusterOptions): Promise<readonly MemberPlan[]> {
  if ((await readPeerUrls(dataDir)).size > 0) {
    throw invalidArgument(`${dataDir} has the data of a single member; use startMember, or another dataDir`);
  }
  const stored = await readPeerUrls(dataDir && join(dataDir, 'n1'));
  const length = stored.size || (members ?? 3);
  if (length !== (members ?? length)) {
    throw invalidArgument(
      `members is ${members}, but the cluster in ${dataDir} has ${length}; omit it, or use another dataDir`,
    );
  }
  const all = await Promise.all(
    Array.from({ length }, (_, index) => localPeer(`n${index + 1}`, stored.get(`n${index + 1}`))),
  );
  return await Promise.all(
    all.map(async (self) =>
      plan(self, all, `http://${loopback}:${await freePort()}`, dataDir && join(dataDir, self.name)),
    ),
  );
}

async function plan(
  self: Peer,
  all: readonly Peer[],
  clientUrl: string,
  dataDir: string | undefined,
): Promise<MemberPlan> {
  const moved = all.filter((peer) => peer !== self && peer.url !== peer.listedUrl);
  const flags = [
    `--listen-client-urls=${await toListenUrl(clientUrl)}`,
    `--advertise-client-urls=${clientUrl}`,
    `--listen-peer-urls=${await toListenUrl(self.url)}`,
    `--initial-advertise-peer-urls=${self.listedUrl}`,
    `--initial-cluster=${all.map(({ name, listedUrl }) => `${name}=${listedUrl}`).join()}`,
    `--peer-dial=${moved.map(({ name, url }) => `${name}=${url}`).join()}`,
  ];
  return { name: self.name, dataDir: dataDir && resolve(dataDir), flags };
}

/** Returns the stored peer URLs by name. If the directory is unusable, the member reports why. */
async function readPeerUrls(dataDir: string | undefined): Promise<ReadonlyMap<string, string | undefined>> {
  const existing = dataDir === undefined ? undefined : await inspectDataDir(dataPaths(dataDir)).catch(() => undefined);
  return new Map(existing?.membership?.members.map(({ name, peerUrls }) => [name, peerUrls[0]]));
}

async function localPeer(name: string, storedUrl: string | undefined): Promise<Peer> {
  const prefix = `http://${loopback}:`;
  const isUsable =
    storedUrl?.startsWith(prefix) && (await listenError(Number(storedUrl.slice(prefix.length)))) === undefined;
  const url = isUsable ? (storedUrl as string) : `${prefix}${await freePort()}`;
  return { name, listedUrl: storedUrl ?? url, url };
}

async function freePort(): Promise<number> {
  return (await freePorts(1))[0] as number;
}

/** A member listens only on IP addresses. */
async function toListenUrl(url: string): Promise<string> {
  const [, scheme, host = '', port] = /^(.*?):\/\/\[?(.*?)\]?:(\d+)$/.exec(url) ?? [];
  const { address } = await lookup(host).catch((error: Error) => {
    throw invalidArgument(`cannot listen at ${url} (${error.message}); use an IP address of this machine`);
  });
  return `${scheme}://${formatHost(address)}:${port}`;
}

function formatHost(host: string): string {
  return isIPv6(host) ? `[${host}]` : host;
}
