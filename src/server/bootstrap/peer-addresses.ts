/**
 * Chooses the addresses at which the other members are dialed. A copy of the data lists the addresses of the original
 * cluster, and dialing those would reach the original's members. So the configuration takes precedence over the member
 * list.
 */
import type { MemberDescriptor, Membership } from '../../core/raft/confchange/membership.ts';
import type { MemberId } from '../../core/raft/entry.ts';
import type { PeerAddress } from '../../transport/peer/address.ts';
import type { MemberConfig } from '../config/config.ts';
import { sameUrl } from '../config/urls.ts';
import type { MemberNames } from './membership.ts';

export function peerAddresses(
  config: MemberConfig,
  self: MemberId,
  members: Membership['members'],
  names: MemberNames = new Map(),
): readonly PeerAddress[] {
  const own = members.find(({ id }) => id === self);
  const hints = config.peerHints.size > 0 ? config.peerHints : movedAddresses(config, own);
  const others = members.filter(({ id }) => id !== self);
  return others.map((member) => {
    // The configuration may use the name that the member has announced since, or its name at bootstrap.
    const find = (urls: ReadonlyMap<string, string>): string | undefined =>
      urls.get(names.get(member.id) ?? member.name) ?? urls.get(member.name);
    const dial = find(config.peerDial);
    if (dial !== undefined) return { member: member.id, url: dial, fixed: true };
    return addressOf(member, find(hints), config);
  });
}

/**
 * For a member that is not in --peer-dial. `hint` is its address in --peer-hints, the cluster file or `movedAddresses`.
 * The member is also dialed at the URL that it advertises when it connects to this one.
 */
function addressOf(
  { id: member, peerUrls }: MemberDescriptor,
  hint: string | undefined,
  config: MemberConfig,
): PeerAddress {
  const listed = { member, url: peerUrls[0], otherUrls: peerUrls.slice(1) };
  // A cluster file gives this cluster's addresses. One that only the data has may belong to the original of a copy.
  if (hint === undefined && config.clusterFile !== undefined) return { member, url: undefined };
  if (hint === undefined || peerUrls.some((url) => sameUrl(url, hint))) return listed;
  // During a conversion to a cluster file, the member may still listen without TLS, so that form of the hint is kept.
  const withoutTls = peerUrls.filter((url) => sameUrl(url.replace('http:', 'https:'), hint));
  return { member, url: hint, otherUrls: withoutTls };
}

/**
 * --initial-cluster is normally ignored after the first start. But if it has this member at an advertised address that
 * the member list lacks, the cluster has been moved, as to another site. Returns its addresses by name in that case.
 */
function movedAddresses(
  { initialCluster, advertisePeerUrls }: MemberConfig,
  self: MemberDescriptor | undefined,
): ReadonlyMap<string, string> {
  const isAdvertised = (url: string): boolean => advertisePeerUrls.some((each) => sameUrl(each, url));
  const hasClusterMoved =
    self?.peerUrls.some(isAdvertised) === false && initialCluster.some(({ peerUrls }) => peerUrls.some(isAdvertised));
  return new Map(
    hasClusterMoved
      ? initialCluster.flatMap(({ name, peerUrls: [url] }) => (url === undefined ? [] : [[name, url]]))
      : [],
  );
}
