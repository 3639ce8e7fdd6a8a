/**
 * Derives the initial membership, the member ids and the cluster id of a new cluster. Entry 1 of every log contains the
 * initial membership and is byte-identical on all members.
 * Invariants: R10 (quorums use the latest configuration), D1 (replicas have identical state).
 */
import { assert } from '../../../base/assert.ts';
import { type MemberId, NO_MEMBER, type WriteGroup } from '../entry.ts';
import { sortById } from './changer.ts';
import {
  encodeMembership,
  encodeMemberText,
  listedMembersMax,
  type MemberDescriptor,
  type Membership,
  memberTextBytesMax,
  memberUrlsMax,
} from './membership.ts';

/** Ids and first entry of a new cluster; each member derives the same from the same flags. */
export interface InitialMembership {
  readonly clusterId: bigint;
  readonly membership: Membership;
  /** The payload of entry 1. */
  readonly payload: Uint8Array;
}

/** A member's id: a hash of the cluster's token, its name and its sorted peer URLs. Never `NO_MEMBER`. */
export function computeMemberId(token: string, name: string, peerUrls: readonly string[]): MemberId {
  return hash64(['member', token, name, ...peerUrls.toSorted()]);
}

/** Returns an error message for the operator, or undefined if the initial member list is valid. */
export function validateInitialMembers(members: readonly MemberDescriptor[]): string | undefined {
  if (members.length === 0) return 'the initial cluster has no members';
  if (members.length > listedMembersMax) return `the initial cluster has more than ${listedMembersMax} members`;
  const ids = new Set<MemberId>();
  const names = new Set<string>();
  const urls = new Set<string>();
  for (const { id, name, peerUrls } of members) {
    if (id <= NO_MEMBER || id > 0xffff_ffff_ffff_ffffn) return `the id of member ${name} is not a positive uint64`;
    if (ids.has(id)) return `two members of the initial cluster have the id ${id.toString(16)}`;
    if (names.has(name)) return `two members of the initial cluster are named ${name}`;
    if (peerUrls.length === 0) return `member ${name} has no peer URL`;
    if (peerUrls.length > memberUrlsMax) return `member ${name} has more than ${memberUrlsMax} peer URLs`;
    for (const text of [name, ...peerUrls]) {
      if (Buffer.byteLength(text) > memberTextBytesMax) {
        return `a name or peer URL is longer than ${memberTextBytesMax} bytes`;
      }
    }
    for (const url of peerUrls) {
      if (urls.has(url)) return `the peer URL ${url} is given twice in the initial cluster`;
      urls.add(url);
    }
    ids.add(id);
    names.add(name);
  }
  return undefined;
}

/** Computes the cluster id and entry 1 for a list accepted by `validateInitialMembers`, in any order. */
export function initialMembership(token: string, members: readonly MemberDescriptor[]): InitialMembership {
  const error = validateInitialMembers(members);
  assert(error === undefined, `R10: the initial members must be valid, but ${error}`);
  const sorted = sortById(members.map((member) => ({ ...member, peerUrls: member.peerUrls.toSorted() })));
  const membership = { configuration: { voters: sorted.map(({ id }) => id), learners: [] }, members: sorted };
  const lines = sorted.flatMap(({ id, name, peerUrls }) => [id.toString(16), name, `${peerUrls.length}`, ...peerUrls]);
  return { clusterId: hash64(['cluster', token, ...lines]), membership, payload: encodeMembership(membership) };
}

/** The *configured* id is computed from the command-line flags. A restored cluster's new id keeps these bits of it. */
const configuredIdMask = 0xffffn;

/**
 * Combines a restored cluster's own id with the id derived from the flags, so that `matchesConfiguredId` recognizes the
 * same flags at later starts.
 */
export function restoredClusterId(ownId: bigint, configuredId: bigint): bigint {
  return (ownId & ~configuredIdMask) | (configuredId & configuredIdMask) || 1n;
}

/** Whether this cluster was created or restored with the flags that yield `configuredId`. */
export function matchesConfiguredId(configuredId: bigint, clusterId: bigint): boolean {
  return ((configuredId ^ clusterId) & configuredIdMask) === 0n;
}

/** The log of a fresh member before its first start: entry 1, committed, in term 1. */
export function initialLog(payload: Uint8Array): WriteGroup {
  return {
    hardState: { term: 1, vote: NO_MEMBER, commit: 1 },
    entries: [{ index: 1, term: 1, kind: 'configuration', payload }],
  };
}

/** The initial log of a member that joins an existing cluster. */
export const emptyLog: WriteGroup = { hardState: { term: 0, vote: NO_MEMBER, commit: 0 }, entries: [] };

/** FNV-1a over length-prefixed texts, mixed so that every input bit reaches every bit of the hash; never 0. */
function hash64(texts: readonly string[]): bigint {
  let hash = 0xcbf29ce484222325n;
  for (const byte of Buffer.concat(texts.map(encodeMemberText))) {
    hash = BigInt.asUintN(64, (hash ^ BigInt(byte)) * 0x100000001b3n);
  }
  hash = BigInt.asUintN(64, (hash ^ (hash >> 33n)) * 0xff51afd7ed558ccdn);
  hash = BigInt.asUintN(64, (hash ^ (hash >> 33n)) * 0xc4ceb9fe1a85ec53n);
  hash ^= hash >> 33n;
  return hash === 0n ? 1n : hash;
}
