/**
 * Determines who this member and its peers are. At bootstrap that comes from the flags, which must agree on all
 * members, and later from the data directory.
 */

import { baseDataFormat } from '../../base/data-format.ts';
import {
  computeMemberId,
  type InitialMembership,
  initialMembership,
  validateInitialMembers,
} from '../../core/raft/confchange/bootstrap.ts';
import type { Membership } from '../../core/raft/confchange/membership.ts';
import type { MemberId } from '../../core/raft/entry.ts';
import type { BootResult } from '../../storage/boot.ts';
import type { MemberKey } from '../../storage/datadir/identity.ts';
import type { ExistingMember } from '../../storage/datadir/inspect.ts';
import type { InitialMember } from '../config/cluster.ts';
import type { MemberConfig } from '../config/config.ts';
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
  /** As after a restore. */
  readonly hasNeverStarted?: boolean;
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
    hasNeverStarted: identity.boot === 0,
    clusterId,
    memberId,
    dataFormat,
    membership: membership ?? fromFlags,
  };
}

/** Derives the cluster ID and membership, or returns an error message if the list is invalid. */
export function deriveCluster(token: string, list: readonly InitialMember[]): InitialMembership | string {
  const members = list.map(({ name, peerUrls }) => ({ id: computeMemberId(token, name, peerUrls), name, peerUrls }));
  return validateInitialMembers(members) ?? initialMembership(token, members);
}

/** The names that members have announced through the Raft log. The membership has only their names at bootstrap. */
export type MemberNames = ReadonlyMap<MemberId, string>;

export function publishedNames({ machine }: Pick<BootResult, 'machine'>): MemberNames {
  return new Map(machine.memberAttributes.list().map(({ id, name }) => [id, name]));
}
