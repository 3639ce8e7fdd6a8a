/**
 * Chooses the names, directories and addresses of embedded members, which an application starts as child processes, and
 * expresses them as flags. `planMember` plans one member: from a cluster file, alone on a free port, or with the
 * `peers` that the application names. `planCluster` plans a whole cluster on this machine.
 *
 * A directory that has data keeps the member list of its first start, the *stored* list. The options must fit that
 * list. An address may have changed since, and the member is then reached as follows:
 *
 *     planned by     it advertises       the others get its new address in
 *     `peers`        its new address     --peer-hints, besides which they also dial the address that it advertises
 *     `planCluster`  its stored address  --peer-dial, besides which they dial nothing
 */
import { join, resolve } from 'node:path';
import { invalidArgument } from '../client/errors.ts';
import { type ClusterFile, clusterFileVariable, isFileContents, readClusterFile } from '../credentials/cluster-file.ts';
import { freePorts, listenError } from '../platform/free-ports.ts';
import { PeerLinks } from '../platform/peer-links.ts';
import { inspectDataDir } from '../storage/datadir/inspect.ts';
import { dataPaths } from '../storage/datadir/paths.ts';
import { checkWorkingDirectory } from '../storage/datadir/working-directory.ts';
import { planClientPort } from './client-port.ts';
import { checkPlainListener, toListenUrls } from './listen-addresses.ts';
import { type ClusterOptions, givenFlag, type MemberOptions, toPeerUrl } from './options.ts';

export interface MemberPlan {
  readonly name: string;
  /** Undefined for a temporary directory. */
  readonly dataDir: string | undefined;
  readonly flags: readonly string[];
  /** The path or the contents. It is passed as a variable, which other users cannot see. */
  readonly clusterFile?: string;
  /** See `ClientPort`. */
  readonly socketPath: string | undefined;
  /** Where it waits for its peers, for error messages. */
  readonly listenPeerUrls: readonly string[];
}

interface Peer {
  readonly name: string;
  /** Its URL in the member list, which is stored at the first start. */
  readonly listedUrl: string;
  /** Where it listens now. That differs if it has moved, or if another program has taken its port. */
  readonly url: string;
}

/** The peer URLs of the stored list, by name. It is empty for a directory without data. */
type StoredUrls = ReadonlyMap<string, string | undefined>;

const loopback = '127.0.0.1';

export async function planMember(options: MemberOptions): Promise<MemberPlan> {
  const { name = 'default', peers, dataDir, host, port } = options;
  // A cluster file in the environment is used only if the options fit one: a name, a directory, and no addresses.
  const usesVariable = options.name !== undefined && dataDir !== undefined && (peers ?? host ?? port) === undefined;
  const clusterFile = options.clusterFile ?? (usesVariable ? process.env[clusterFileVariable] : undefined);
  if (clusterFile) return planFromFile(options, clusterFile);
  const flags = revisionFlags(dataDir);
  const stored = await readPeerUrls(dataDir);
  // `planCluster` keeps its members in the subdirectories n1, n2 and so on.
  if (stored.size === 0 && (await readPeerUrls(dataDir && join(dataDir, 'n1'))).size > 0) {
    throw invalidArgument(`${dataDir} has the data of a whole cluster; use startCluster, or another dataDir`);
  }
  if (peers === undefined) {
    if (stored.size > 1) {
      throw invalidArgument(`${dataDir} belongs to a cluster of ${stored.size} members; give its name and peers`);
    }
    const self = await localPeer(name, stored.get(name));
    return await plan(self, [self], options, flags);
  }
  const all = Object.entries(peers).map(([each, address]) => ({
    name: each,
    listedUrl: stored.get(each) ?? toPeerUrl(address),
    url: toPeerUrl(address),
  }));
  const self = all.find((peer) => peer.name === name);
  if (self === undefined) {
    throw invalidArgument(`name must be one of the peers (${Object.keys(peers).join(', ')}), but is ${name}`);
  }
  if (dataDir === undefined && all.length > 1) {
    throw invalidArgument('a member with peers needs a dataDir, because it cannot rejoin without its data');
  }
  if (stored.size > 0) checkSameCluster(self, all, stored, dataDir);
  const hints = all.filter((peer) => peer !== self).map((peer) => `${peer.name}=${peer.url}`);
  return await plan(self, all, options, [
    ...flags,
    `--initial-advertise-peer-urls=${self.url}`,
    ...(stored.size === 0 ? [] : [`--peer-hints=${hints.join()}`]),
  ]);
}

/**
 * If the peers that the stored list lacks are a quorum of `all`, they could form a new cluster while this member stays
 * in its old one. Each lock could then have a holder in both. A peer is known by either its name or its URL.
 */
function checkSameCluster(self: Peer, all: readonly Peer[], stored: StoredUrls, dataDir: string | undefined): void {
  const storedUrls = [...stored.values()];
  const unknownPeers = all.filter((peer) => peer !== self && !stored.has(peer.name) && !storedUrls.includes(peer.url));
  if (unknownPeers.length <= all.length / 2) return;
  throw invalidArgument(
    `${dataDir} belongs to a cluster without ${unknownPeers.map((peer) => peer.name).join(' and ')}; ` +
      'start all peers with empty directories, or restore a backup into each (docs/BACKUPS.md)',
  );
}

/**
 * A new cluster normally moves its revision up to the clock, so that fencing tokens rise after a loss of data. This is
 * turned off for a temporary directory, whose data is meant to be lost, because tests may expect small revisions.
 */
function revisionFlags(dataDir: string | undefined): readonly string[] {
  return dataDir === undefined ? ['--bump-revision-if-new=false'] : [];
}

async function planFromFile({ name, dataDir, peers, host, port }: MemberOptions, source: string): Promise<MemberPlan> {
  if ((peers ?? host ?? port) !== undefined) {
    throw invalidArgument('clusterFile has the addresses of all members; omit peers, host and port');
  }
  let file: ClusterFile;
  try {
    file = readClusterFile(source);
  } catch (error) {
    throw invalidArgument(`clusterFile: ${(error as Error).message}`);
  }
  const self = file.members.find((member) => member.name === name);
  if (self === undefined) {
    const names = file.members.map((member) => member.name).join(', ');
    throw invalidArgument(`name must be one of the members in clusterFile (${names}), but is ${name ?? 'missing'}`);
  }
  if (dataDir === undefined) throw invalidArgument('a member with clusterFile needs a dataDir that outlasts restarts');
  // This refuses an empty, relative `dataDir` if it meant another directory, with data, at the last start. The ID only
  // tells that start from those of other clusters.
  const fileId = String(Object(file.json['member']).id);
  const problem = await checkWorkingDirectory(dataDir, fileId, self.name);
  if (problem !== undefined) throw invalidArgument(`dataDir: ${problem}`);
  return {
    name: self.name,
    dataDir: resolve(dataDir),
    flags: [],
    clusterFile: isFileContents(source) ? source : resolve(source),
    socketPath: undefined,
    listenPeerUrls: [self.peerUrl],
  };
}

export interface ClusterPlan {
  readonly members: readonly MemberPlan[];
  /** With the option `partitions`: the running proxies through which the members dial. The caller must close them. */
  readonly links: PeerLinks | undefined;
}

/** The names and directories are those of `leasehold-cluster`. */
export async function planCluster(options: ClusterOptions): Promise<ClusterPlan> {
  const { members, dataDir, partitions } = options;
  if (partitions && givenFlag(options, 'peer-dial', false) !== undefined) {
    throw invalidArgument('partitions sets --peer-dial itself; remove it from flags');
  }
  if ((await readPeerUrls(dataDir)).size > 0) {
    throw invalidArgument(`${dataDir} has the data of a single member; use startMember, or another dataDir`);
  }
  const stored = await readPeerUrls(dataDir && join(dataDir, 'n1'));
  const length = stored.size > 0 ? stored.size : (members ?? 3);
  const requestedLength = members ?? length;
  if (requestedLength !== length) {
    throw invalidArgument(
      `members is ${members}, but the cluster in ${dataDir} has ${length}; omit it, or use another dataDir`,
    );
  }
  const all = await Promise.all(
    Array.from({ length }, (_, index) => localPeer(`n${index + 1}`, stored.get(`n${index + 1}`))),
  );
  const targets = all.map(({ name, url }) => ({ name, host: loopback, port: Number(new URL(url).port) }));
  const links = partitions ? await PeerLinks.between(targets, loopback) : undefined;
  const planOne = (self: Peer): Promise<MemberPlan> => {
    // With proxies, every peer is dialed through one. Otherwise only those whose port has changed need an address, and
    // the flag may be empty.
    const dialed =
      links === undefined
        ? all.filter((peer) => peer !== self && peer.url !== peer.listedUrl).map(({ name, url }) => `${name}=${url}`)
        : [...links.dialPorts(self.name)].map(([name, port]) => `${name}=http://${loopback}:${port}`);
    const ownOptions = { ...options, dataDir: dataDir && join(dataDir, self.name) };
    return plan(self, all, ownOptions, [...revisionFlags(dataDir), `--peer-dial=${dialed.join()}`]);
  };
  try {
    return { members: await Promise.all(all.map(planOne)), links };
  } catch (error) {
    await links?.close();
    throw error;
  }
}

/** Plans the member `self` of the cluster `all`. `moreFlags` override the flags that are chosen here. */
async function plan(
  self: Peer,
  all: readonly Peer[],
  options: MemberOptions,
  moreFlags: readonly string[],
): Promise<MemberPlan> {
  const otherUrls = all.filter((peer) => peer !== self).map(({ url }) => url);
  const listenPeerUrls = await toListenUrls(self.url, otherUrls);
  // A bare `host:port` in `peers` means no TLS, so it is refused without `insecure` if other machines could connect. An
  // address with a scheme is an explicit choice.
  const isBareAddress = options.peers?.[self.name]?.includes('://') === false;
  if (isBareAddress) checkPlainListener(options, 'peers', listenPeerUrls);
  const clientPort = await planClientPort(options, otherUrls);
  const flags = [
    ...clientPort.flags,
    `--listen-peer-urls=${listenPeerUrls.join()}`,
    `--initial-advertise-peer-urls=${self.listedUrl}`,
    `--initial-cluster=${all.map(({ name, listedUrl }) => `${name}=${listedUrl}`).join()}`,
    ...moreFlags,
  ];
  const dataDir = options.dataDir && resolve(options.dataDir);
  return { name: self.name, dataDir, flags, socketPath: clientPort.socketPath, listenPeerUrls };
}

/** An unusable directory counts as empty here. The member reports what is wrong with it. */
async function readPeerUrls(dataDir: string | undefined): Promise<StoredUrls> {
  const existing = dataDir === undefined ? undefined : await inspectDataDir(dataPaths(dataDir)).catch(() => undefined);
  return new Map(existing?.membership?.members.map(({ name, peerUrls }) => [name, peerUrls[0]]));
}

/** Returns a peer on loopback, at its stored port if that is still free. */
async function localPeer(name: string, storedUrl: string | undefined): Promise<Peer> {
  const prefix = `http://${loopback}:`;
  const isUsable =
    storedUrl?.startsWith(prefix) && (await listenError(Number(storedUrl.slice(prefix.length)))) === undefined;
  const url = isUsable ? (storedUrl as string) : `${prefix}${(await freePorts(1))[0]}`;
  return { name, listedUrl: storedUrl ?? url, url };
}
