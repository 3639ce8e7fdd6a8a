/**
 * Refuses --force-new-cluster while the cluster can serve without it. A forced member would lose the writes that it has
 * missed, and stop the members that have them (docs/decisions/0035). Only voters with this cluster's data count,
 * because no other process helps to elect a leader. Invariants: S13 (one cluster per cluster file).
 */
import { isReport } from '../../core/node/enrollment/inquiry.ts';
import { decodeMembership, type Membership, membershipVersion } from '../../core/raft/confchange/membership.ts';
import { type MemberId, NO_MEMBER } from '../../core/raft/entry.ts';
import type { ExistingMember } from '../../storage/datadir/inspect.ts';
import { listUrls } from '../../transport/peer/address.ts';
import type { DialOptions } from '../../transport/peer/connect.ts';
import { inquire } from '../../transport/peer/inquiry.ts';
import { queryHasData, readMemberCertificate } from '../../transport/peer/inspect-address.ts';
import { requestJoin } from '../../transport/peer/join.ts';
import { defaultTimings } from '../../transport/peer/timings.ts';
import type { TlsAcceptor } from '../../transport/tls/acceptor.ts';
import type { ClusterFileConfig } from '../config/cluster-file.ts';
import type { MemberConfig } from '../config/config.ts';
import { StartupError } from '../startup-error.ts';
import { peerAddresses } from './peer-addresses.ts';

/** Where another member is expected. */
interface Address {
  readonly url: string;
  /** `NO_MEMBER` if only the cluster file has this member. */
  readonly id: MemberId;
}

/** Another member that runs, with the ID that it has there. */
interface RunningPeer extends Address {
  /** Its member list, if it reports one. */
  readonly membership?: Membership | undefined;
  /**
   * It runs leasehold with a certificate for this address, but the handshake fails. This member may have missed a
   * change of the certificates, so the peer counts although it cannot be asked for its data.
   */
  readonly isUnverified?: boolean;
}

/** Throws a `StartupError`, or the abort reason of `stop`. */
export async function checkNoMajority(
  config: MemberConfig,
  stored: ExistingMember,
  tls: TlsAcceptor | undefined,
  stop: AbortSignal,
): Promise<void> {
  const options = { timings: defaultTimings, tls };
  const { clusterFile } = config;
  const addresses =
    clusterFile === undefined ? storedAddresses(config, stored) : listedAddresses(clusterFile, stored.membership);
  const find = (address: Address): Promise<RunningPeer | undefined> =>
    clusterFile === undefined
      ? queryPeer(address, stored, options, stop)
      : inquirePeer(address, clusterFile, stored, options, stop);
  const [found, responses] = await Promise.all([
    Promise.all(addresses.map(find)),
    Promise.all(addresses.map(({ url }) => requestJoin(url, options, stop))),
  ]);
  stop.throwIfAborted();
  // A peer responds only with a quorum, which may be one that this member knows nothing about.
  const serving = addresses.filter((_, index) => {
    const response = responses[index];
    return typeof response === 'object' && response.clusterId === stored.identity.clusterId;
  });
  const running = found.filter((peer) => peer !== undefined);
  const verified = running.filter(({ isUnverified }) => isUnverified !== true);
  if (serving.length > 0 || isMajority(stored, verified)) {
    const cause = `the cluster has a majority, with the members at ${joinUrls(serving.length > 0 ? serving : verified)}`;
    const remedy = 'start this member without the flag; `leasehold restore` makes a separate cluster from its data';
    throw new StartupError(`--force-new-cluster: ${cause}; ${remedy}`);
  }
  if (isMajority(stored, running)) {
    const urls = joinUrls(running.filter(({ isUnverified }) => isUnverified));
    const cause = `the cluster may have a majority, but the TLS handshake with leasehold at ${urls} fails`;
    const remedy = `give all members the current ${clusterFile === undefined ? 'certificates' : 'cluster file'}`;
    throw new StartupError(`--force-new-cluster: ${cause}; ${remedy}, or stop what does not belong to this cluster`);
  }
}

/** Whether the peers are a majority together with this member, by the newest member list among them. */
function isMajority({ identity, membership }: ExistingMember, peers: readonly RunningPeer[]): boolean {
  const lists = [membership, ...peers.map((peer) => peer.membership)];
  const [newest] = lists.toSorted((a, b) => membershipVersion(b) - membershipVersion(a));
  const voters = newest?.configuration.voters ?? [];
  const present = voters.filter((id) => id === identity.memberId || peers.some((peer) => peer.id === id));
  return 2 * present.length > voters.length && present.some((id) => id !== identity.memberId);
}

function joinUrls(peers: readonly Pick<Address, 'url'>[]): string {
  return peers.map(({ url }) => url).join(' and ');
}

function storedAddresses(config: MemberConfig, { identity, membership }: ExistingMember): readonly Address[] {
  return peerAddresses(config, identity.memberId, membership?.members ?? []).flatMap((address) =>
    listUrls(address).map((url) => ({ url, id: address.member })),
  );
}

/** With a cluster file, only its addresses are dialed. Those in the data may be another site's. */
function listedAddresses(file: ClusterFileConfig, membership: Membership | undefined): readonly Address[] {
  return [...file.peerUrls]
    .filter(([name]) => name !== file.name)
    .map(([name, url]) => ({ url, id: membership?.members.find((each) => each.name === name)?.id ?? NO_MEMBER }));
}

async function queryPeer(
  address: Address,
  { identity: { clusterId, memberId }, membership }: ExistingMember,
  options: DialOptions,
  stop: AbortSignal,
): Promise<RunningPeer | undefined> {
  const ids = { clusterId, member: memberId, target: address.id, membershipVersion: membershipVersion(membership) };
  const hasData = await queryHasData(address.url, ids, options, stop);
  if (hasData !== undefined) return hasData ? address : undefined;
  const certificate = await readMemberCertificate(address.url, options.timings.connectMs, stop);
  return certificate && { ...address, isUnverified: true };
}

async function inquirePeer(
  address: Address,
  file: ClusterFileConfig,
  { identity }: ExistingMember,
  options: DialOptions,
  stop: AbortSignal,
): Promise<RunningPeer | undefined> {
  const { url } = address;
  const inquiry = { type: 'status', name: file.name, id: 1n, url: file.url, replaces: NO_MEMBER } as const;
  const answer = await inquire(url, inquiry, options, stop);
  if (!isReport(answer)) {
    const name = (await readMemberCertificate(url, options.timings.connectMs, stop))?.subject.CN;
    return typeof name === 'string' && file.peerUrls.get(name) === url ? { ...address, isUnverified: true } : undefined;
  }
  const { state, id, cluster } = answer;
  if (state === 'empty' || state === 'unusable') return undefined;
  if (cluster === undefined) return { url, id };
  return cluster.id === identity.clusterId ? { url, id, membership: decodeMembership(cluster.members) } : undefined;
}
