/**
 * Determines who this member and its peers are. At bootstrap that comes from the flags, which must agree on all
 * members, and later from the data directory. This file then compares the two: it rejects data that cannot run, chooses
 * the addresses at which the peers are dialed, and warns of flags that conflict with the data.
 */

import { baseDataFormat } from '../../base/data-format.ts';
import { shell } from '../../base/shell.ts';
import { memberName } from '../../core/node/leader/membership-changes.ts';
import {
  computeMemberId,
  type InitialMembership,
  initialMembership,
  matchesConfiguredId,
  validateInitialMembers,
} from '../../core/raft/confchange/bootstrap.ts';
import type { MemberDescriptor, Membership } from '../../core/raft/confchange/membership.ts';
import type { MemberId } from '../../core/raft/entry.ts';
import type { BootResult } from '../../storage/boot.ts';
import type { MemberKey } from '../../storage/datadir/identity.ts';
import type { ExistingMember } from '../../storage/datadir/inspect.ts';
import type { PeerAddress } from '../../transport/peer/address.ts';
import type { InitialMember } from '../config/cluster.ts';
import type { MemberConfig } from '../config/config.ts';
import { sameUrl, sameUrls } from '../config/urls.ts';
import { StartupError } from '../startup-error.ts';

/** A new member, with an empty data directory. */
export interface NewMember extends MemberKey {
  readonly fresh: true;
  /** True if the member joins a running cluster, and so starts with an empty log. */
  readonly joins?: boolean;
  readonly dataFormat: number;
  readonly membership: Membership;
}

/** A member with existing data, before its state is loaded. */
export interface RestartingMember extends MemberKey {
  readonly fresh: false;
  /** Whether its data has never been started, as after a restore. Unlike a `fresh` member, it does have data. */
  readonly isNew?: boolean;
  readonly dataFormat: number;
  /** Undefined if neither the MEMBERS file nor the flags provide it. Loading the member then finds it. */
  readonly membership: Membership | undefined;
}

/** The list that all members of a new cluster share. */
export interface InitialCluster {
  readonly token: string;
  readonly members: readonly InitialMember[];
  /** This member's name in the list. */
  readonly self: string;
}

export function initialClusterFromFlags({ name, initialClusterToken, initialCluster }: MemberConfig): InitialCluster {
  return { token: initialClusterToken, members: initialCluster, self: name };
}

/** Derives the identity of a founding member. Throws a `StartupError` if the list is invalid or lacks this member. */
export function foundingMember({ token, members, self: name }: InitialCluster): NewMember {
  const cluster = deriveCluster(token, members);
  if (typeof cluster === 'string') throw new StartupError(`--initial-cluster: ${cluster}`);
  const { clusterId, membership } = cluster;
  // Compares names, not URLs: all members share the list, but this one may advertise another spelling of its address.
  const self = membership.members.find((member) => member.name === name);
  if (self === undefined) throw new StartupError(`--initial-cluster: does not include this member, ${name}`);
  return { fresh: true, clusterId, memberId: self.id, dataFormat: baseDataFormat, membership };
}

/** A missing member list is taken from the flags, but only if they yield the same cluster ID. */
export function restartingMember(config: MemberConfig, { identity, membership }: ExistingMember): RestartingMember {
  const { clusterId, memberId, dataFormat } = identity;
  const configured = deriveCluster(config.initialClusterToken, config.initialCluster);
  const fromFlags =
    typeof configured === 'string' || configured.clusterId !== clusterId ? undefined : configured.membership;
  return {
    fresh: false,
    isNew: identity.boot === 0,
    clusterId,
    memberId,
    dataFormat,
    membership: membership ?? fromFlags,
  };
}

/**
 * Throws if the member needs a snapshot and there is no other voter to send it. Also throws if the member is not in its
 * own member list, because it could neither lead nor follow.
 */
export function checkCanParticipate(
  root: string,
  { identity, membership, needsSnapshot, entries, base }: BootResult,
): void {
  const { voters } = membership.configuration;
  if (membership.members.some(({ id }) => id === identity.memberId)) {
    if (!needsSnapshot || voters.length > 1) return;
    const lost = `the backend in ${root} is lost and the WAL has been truncated`;
    throw new StartupError(`--data-dir: ${lost}; no other member can send a snapshot: restore a backup`);
  }
  const unlisted = `${root} belongs to member ${identity.memberId.toString(16)}, which its own cluster does not list`;
  // Data format 1 allowed this, if a single member's flags gave its peer URL in two different forms. The first entry is
  // only the member list, so a log that has no other holds no data.
  const empty =
    'it was created with mismatched peer URLs, never served requests, and has no data: remove it and start again';
  throw new StartupError(
    `--data-dir: ${unlisted}; ${base.index > 0 || entries.length > 1 ? 'restore a backup' : empty}`,
  );
}

/** Throws if `name` is that of another member. The two would be dialed at each other's addresses. */
export function checkName(root: string, name: string, { identity, membership, machine }: BootResult): void {
  const names = new Map(membership.members.map((member) => [member.id, memberName(machine, member)]));
  const ownName = names.get(identity.memberId);
  if (!ownName || ownName === name || ![...names.values()].includes(name)) return;
  const remedy = `use ${shell`--name=${ownName}`}, or the --data-dir of ${name}`;
  throw new StartupError(`--name: ${root} has the data of member ${ownName}, and ${name} is another member; ${remedy}`);
}

/** Derives the cluster ID and membership, or returns an error message if the list is invalid. */
export function deriveCluster(token: string, list: readonly InitialMember[]): InitialMembership | string {
  const members = list.map(({ name, peerUrls }) => ({ id: computeMemberId(token, name, peerUrls), name, peerUrls }));
  return validateInitialMembers(members) ?? initialMembership(token, members);
}

/**
 * Returns the addresses at which to dial the other members. A copy of the data lists the addresses of the original
 * cluster, and dialing those would reach the original's members. So the configuration takes precedence over the member
 * list. A member's *hint* is its address in --peer-hints or the cluster file, or else the one from `movedAddresses`.
 *
 *     the member has                    it is dialed at
 *     an address in --peer-dial         that address alone (`fixed`)
 *     no hint, with a cluster file      no address from here
 *     no hint, without a cluster file   its URLs in the member list
 *     a hint among those URLs           the same, since the hint confirms them
 *     another hint                      the hint
 *
 * Except in the first case, it is also dialed at the URL that it advertises when it connects to this member.
 */
export function peerAddresses(
  config: MemberConfig,
  self: MemberId,
  members: Membership['members'],
  names: MemberNames = new Map(),
): readonly PeerAddress[] {
  const own = members.find(({ id }) => id === self);
  const hints = config.peerHints.size > 0 ? config.peerHints : movedAddresses(config, own);
  const others = members.filter(({ id }) => id !== self);
  return others.map(({ id, name, peerUrls }) => {
    // The configuration may use the name that the member has announced since, or its name at bootstrap.
    const find = (urls: ReadonlyMap<string, string>): string | undefined =>
      urls.get(names.get(id) ?? name) ?? urls.get(name);
    const [dial, hint] = [find(config.peerDial), find(hints)];
    if (dial !== undefined) return { member: id, url: dial, fixed: true };
    const listed = { member: id, url: peerUrls[0], otherUrls: peerUrls.slice(1) };
    if (hint === undefined) return config.clusterFile === undefined ? listed : { member: id, url: undefined };
    if (peerUrls.some((url) => sameUrl(url, hint))) return listed;
    // During a conversion to a cluster file, the member may still listen without TLS, so that form of the hint is kept.
    const withoutTls = peerUrls.filter((url) => sameUrl(url.replace('http:', 'https:'), hint));
    return { member: id, url: hint, otherUrls: withoutTls };
  });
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
  const hasMoved =
    self?.peerUrls.some(isAdvertised) === false && initialCluster.some(({ peerUrls }) => peerUrls.some(isAdvertised));
  return new Map(
    hasMoved ? initialCluster.flatMap(({ name, peerUrls: [url] }) => (url === undefined ? [] : [[name, url]])) : [],
  );
}

/** The names that members have announced through the Raft log. The membership has only their names at bootstrap. */
export type MemberNames = ReadonlyMap<MemberId, string>;

export function publishedNames({ machine }: Pick<BootResult, 'machine'>): MemberNames {
  return new Map(machine.memberAttributes.list().map(({ id, name }) => [id, name]));
}

/** Returns a warning for each flag that conflicts with the data directory. */
export function flagConflictWarnings(config: MemberConfig, booted: BootResult): readonly string[] {
  const members = booted.membership.members
    .map(({ name, peerUrls }) => ({ name, peerUrls }))
    .sort((a, b) => (a.name < b.name ? -1 : 1));
  const ignored = ignoredFlagsWarning(config, booted, members);
  const moved = movedWarning(config, booted);
  const lines: string[] = [];
  // If the member has also moved, one line says both.
  if (ignored !== undefined) lines.push(moved === undefined ? ignored : `${ignored}; ${moved}`);
  else if (moved !== undefined) lines.push(`--initial-advertise-peer-urls: ${moved}`);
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
function movedWarning(
  { advertisePeerUrls: [advertised] }: MemberConfig,
  { identity, membership }: BootResult,
): string | undefined {
  const listed = membership.members.find(({ id }) => id === identity.memberId)?.peerUrls ?? [];
  if (membership.members.length === 1 || advertised === undefined) return undefined;
  if (listed.some((url) => sameUrl(url, advertised))) return undefined;
  return `the member list has this member at ${listed.join(',')} but it now advertises ${advertised}`;
}
