/** Warns of flags that conflict with the data directory, which decides after the first start. */
import { matchesConfiguredId } from '../../core/raft/confchange/bootstrap.ts';
import type { BootResult } from '../../storage/boot.ts';
import type { InitialMember } from '../config/cluster.ts';
import type { MemberConfig } from '../config/config.ts';
import { sameUrl, sameUrls } from '../config/urls.ts';
import { deriveCluster, publishedNames } from './membership.ts';

export function flagConflictWarnings(config: MemberConfig, booted: BootResult): readonly string[] {
  const members = booted.membership.members
    .map(({ name, peerUrls }) => ({ name, peerUrls }))
    .sort((a, b) => (a.name < b.name ? -1 : 1));
  const ignored = ignoredFlagsWarning(config, booted, members);
  const newAddress = newAddressWarning(config, booted);
  const lines: string[] = [];
  if (ignored !== undefined) lines.push(newAddress === undefined ? ignored : `${ignored}; ${newAddress}`);
  else if (newAddress !== undefined) lines.push(`--initial-advertise-peer-urls: ${newAddress}`);
  const names = new Set([...members.map(({ name }) => name), ...publishedNames(booted).values()]);
  for (const unknown of [...config.peerDial.keys()].filter((each) => !names.has(each))) {
    lines.push(`--peer-dial: ignored for ${unknown}, which is not a member; the members are ${[...names].join(', ')}`);
  }
  return lines;
}

/** Returns a warning if --initial-cluster or its token is given, and differs from the stored `members`. */
function ignoredFlagsWarning(
  { initialFlagSources: given, initialClusterToken, initialCluster }: MemberConfig,
  { identity, membership }: BootResult,
  members: readonly InitialMember[],
): string | undefined {
  // After a membership change, which sets `change`, the flags of the first start are expected to be out of date.
  if (membership.change !== undefined) return undefined;
  const listDiffers = given.has('initial-cluster') && !sameMembers(initialCluster, members);
  // The token is not stored, but the cluster ID is derived from it and the members. So the IDs are compared instead.
  const derived = deriveCluster(initialClusterToken, members);
  const isSameToken = typeof derived !== 'string' && matchesConfiguredId(derived.clusterId, identity.clusterId);
  const tokenDiffers = given.has('initial-cluster-token') && !isSameToken;
  if (!listDiffers && !tokenDiffers) return undefined;
  const list = members.flatMap(({ name, peerUrls }) => peerUrls.map((url) => `${name}=${url}`)).join(',');
  const hint = members.length === 1 ? '' : ' (use --peer-dial for members that have moved)';
  return `${[...given.values()].join(' and ')}: ignored after the first start; the data directory has ${list}${hint}`;
}

/** Both lists must be sorted by name, as `MemberConfig.initialCluster` is. */
function sameMembers(some: readonly InitialMember[], others: readonly InitialMember[]): boolean {
  const isSame = ({ name, peerUrls }: InitialMember, i: number): boolean =>
    others[i]?.name === name && sameUrls(others[i].peerUrls, peerUrls);
  return some.length === others.length && some.every(isSame);
}

/** Returns a warning if the member list has a different address for this member. */
function newAddressWarning(
  { advertisePeerUrls: [advertised] }: MemberConfig,
  { identity, membership }: BootResult,
): string | undefined {
  const listed = membership.members.find(({ id }) => id === identity.memberId)?.peerUrls ?? [];
  if (membership.members.length === 1 || advertised === undefined) return undefined;
  if (listed.some((url) => sameUrl(url, advertised))) return undefined;
  return `the member list has this member at ${listed.join(',')} but it now advertises ${advertised}`;
}
