/**
 * Chooses the names, directories and addresses of embedded members, which an application starts as child processes, and
 * expresses them as flags. `planMember` plans one member: from a cluster file, alone on a free port, or with the
 * `peers` that the application names. `planCluster` plans a whole cluster on this machine.
 *
 * A directory that has data keeps the member list of its first start, the *stored* list. The options must fit that
 * list, but a member may have moved to another address since.
 */
import { join, resolve } from 'node:path';
import { invalidArgument } from '../client/errors.ts';
import {
  type ClusterFile,
  clusterFileVariable,
  isFileContents,
  readClusterFile,
  temporaryEndpointsVariable,
} from '../credentials/cluster-file.ts';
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
const defaultName = 'default';

export async function planMember(options: MemberOptions): Promise<MemberPlan> {
  const { peers, dataDir } = options;
  const clusterFile = options.clusterFile ?? findClusterFileInEnvironment(options);
  if (clusterFile) return planFromFile(options, clusterFile);
  const stored = await readPeerUrls(dataDir);
  // `planCluster` keeps its members in the subdirectories n1, n2 and so on.
  if (stored.size === 0 && (await readPeerUrls(dataDir && join(dataDir, 'n1'))).size > 0) {
    throw invalidArgument(`${dataDir} has the data of a whole cluster; use startCluster, or another dataDir`);
  }
  return await (peers === undefined ? planAlone(options, stored) : planWithPeers(options, peers, stored));
}

/** The variable is used only if the options fit a cluster file: a name, a directory, and no addresses. */
function findClusterFileInEnvironment(options: MemberOptions): string | undefined {
  if (options.name === undefined || options.dataDir === undefined || hasAddresses(options)) return undefined;
  return process.env[temporaryEndpointsVariable] ? undefined : process.env[clusterFileVariable];
}

function hasAddresses({ peers, host, port }: MemberOptions): boolean {
  return (peers ?? host ?? port) !== undefined;
}

async function planAlone(options: MemberOptions, stored: StoredUrls): Promise<MemberPlan> {
  const { name = defaultName, dataDir } = options;
  if (stored.size > 1) {
    throw invalidArgument(`${dataDir} belongs to a cluster of ${stored.size} members; give its name and peers`);
  }
  const self = await localPeer(name, stored.get(name));
  return await plan(self, [self], options, { advertisedUrl: self.listedUrl });
}

async function planWithPeers(
  options: MemberOptions,
  peers: NonNullable<MemberOptions['peers']>,
  stored: StoredUrls,
): Promise<MemberPlan> {
  const { name = defaultName, dataDir } = options;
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
  if (stored.size === 0) return await plan(self, all, options, { advertisedUrl: self.url });
  checkSameCluster(self, all, stored, dataDir);
  // The members start separately, so the `peers` of another may still have this one's old address, and the reverse. So
  // a member advertises its present address, and takes those of the others only as hints.
  const hints = all.filter((peer) => peer !== self).map((peer) => `${peer.name}=${peer.url}`);
  return await plan(self, all, options, { advertisedUrl: self.url, dialFlag: `--peer-hints=${hints.join()}` });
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

async function planFromFile(options: MemberOptions, source: string): Promise<MemberPlan> {
  const { name, dataDir } = options;
  if (hasAddresses(options)) {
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
  await rejectMovedDataDir(dataDir, file, self.name);
  return {
    name: self.name,
    dataDir: resolve(dataDir),
    flags: [],
    clusterFile: isFileContents(source) ? source : resolve(source),
    socketPath: undefined,
    listenPeerUrls: [self.peerUrl],
  };
}

/**
 * If the application is started from another working directory, a relative `dataDir` leads to an empty directory. The
 * member would replace itself, and leave its data behind. So such a start is refused.
 */
async function rejectMovedDataDir(dataDir: string, file: ClusterFile, name: string): Promise<void> {
  const fileId = String(Object(file.json['member']).id);
  const problem = await checkWorkingDirectory(dataDir, fileId, name);
  if (problem !== undefined) throw invalidArgument(`dataDir: ${problem}`);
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
    // All members start together, so each can be told exactly where to dial, and the stored list need not change. With
    // proxies, every peer is dialed through one. Otherwise only those whose port has changed need an address.
    const dialed =
      links === undefined
        ? all.filter((peer) => peer !== self && peer.url !== peer.listedUrl).map(({ name, url }) => `${name}=${url}`)
        : [...links.dialPorts(self.name)].map(([name, port]) => `${name}=http://${loopback}:${port}`);
    const ownOptions = { ...options, dataDir: dataDir && join(dataDir, self.name) };
    return plan(self, all, ownOptions, { advertisedUrl: self.listedUrl, dialFlag: `--peer-dial=${dialed.join()}` });
  };
  try {
    return { members: await Promise.all(all.map(planOne)), links };
  } catch (error) {
    await links?.close();
    throw error;
  }
}

/** How the members find each other, although some may have moved. */
interface Addressing {
  readonly advertisedUrl: string;
  /** Tells the member where the others are now. */
  readonly dialFlag?: string;
}

/** Plans the member `self` of the cluster `all`. */
async function plan(
  self: Peer,
  all: readonly Peer[],
  options: MemberOptions,
  { advertisedUrl, dialFlag }: Addressing,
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
    `--initial-advertise-peer-urls=${advertisedUrl}`,
    `--initial-cluster=${all.map(({ name, listedUrl }) => `${name}=${listedUrl}`).join()}`,
    ...revisionFlags(options.dataDir),
    ...(dialFlag === undefined ? [] : [dialFlag]),
  ];
  const dataDir = options.dataDir && resolve(options.dataDir);
  return { name: self.name, dataDir, flags, socketPath: clientPort.socketPath, listenPeerUrls };
}

/**
 * A new cluster normally moves its revision up to the clock, so that fencing tokens rise after a loss of data. This is
 * turned off for a temporary directory, whose data is meant to be lost, because tests may expect small revisions.
 */
function revisionFlags(dataDir: string | undefined): readonly string[] {
  return dataDir === undefined ? ['--bump-revision-if-new=false'] : [];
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
