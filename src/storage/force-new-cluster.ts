/**
 * Implements `--force-new-cluster`: turns a member into the only member of a new cluster, in place. Its state and log
 * are installed as the next generation, as if they were a snapshot from a peer. That generation has a new cluster ID
 * and two more entries: a configuration with only this member, and a recovery entry, which makes locks wait for their
 * old holders. Replacing the IDENTITY file is the commit point, so a crash leaves either the old or the new cluster.
 * Invariants: S6 (wrong data directories are rejected), R11 (atomic snapshot installation), R13 (no participation after
 * data loss).
 *
 * The FORCED file records that the last start had the flag, so that a flag that is left in place does not shrink
 * the new cluster again.
 */
import { randomBytes } from 'node:crypto';
import { rm } from 'node:fs/promises';
import { promisify } from 'node:util';
import { restoredClusterId } from '../core/raft/confchange/bootstrap.ts';
import {
  encodeMembership,
  listedMembersMax,
  type MemberDescriptor,
  type Membership,
  membershipVersion,
} from '../core/raft/confchange/membership.ts';
import { type Entry, NO_MEMBER } from '../core/raft/entry.ts';
import { recoveryEntry } from '../core/store/commands/recovery-entry.ts';
import { syncDirectory } from '../platform/files.ts';
import { type BootOptions, type BootResult, bootMember, latestMembership } from './boot.ts';
import { DataDirError, type DataDirErrorKind } from './datadir/error.ts';
import type { MemberKey } from './datadir/identity.ts';
import { type DataPaths, type MemberPaths, memberPaths } from './datadir/paths.ts';
import { pathExists } from './fs/durable.ts';
import { replaceFile } from './fs/replace-file.ts';
import { openSnapshot } from './snapshot/source.ts';

export interface NewCluster {
  readonly formerId: bigint;
  readonly clusterId: bigint;
  /** The other members of the old cluster. */
  readonly former: readonly MemberDescriptor[];
  /** The index of the new member list in the log. */
  readonly index: number;
  readonly term: number;
}

/** Whether the last start had the flag. */
export function wasForced(paths: DataPaths): Promise<boolean> {
  return pathExists(memberPaths(paths.member).forced);
}

export function markForced({ forced }: MemberPaths): Promise<void> {
  return replaceFile(forced, 'the last start had --force-new-cluster\n');
}

/** Durably records whether this start has the flag. */
export async function recordForced(paths: DataPaths, isForced: boolean): Promise<void> {
  const { forced } = memberPaths(paths.member);
  if (isForced === (await pathExists(forced))) return;
  if (isForced) return markForced(memberPaths(paths.member));
  await rm(forced);
  await syncDirectory(paths.member);
}

/**
 * The directory must be locked. Returns undefined if this is already the only member, unless the cluster `mayHaveGrown`
 * since the directory was written. Throws a `DataDirError` if its state is lost.
 */
export async function convertToNewCluster(
  paths: DataPaths,
  options: BootOptions,
  mayHaveGrown = false,
): Promise<NewCluster | undefined> {
  const booted = await bootMember(paths, options);
  try {
    return await leaveCluster(booted, paths.root, mayHaveGrown);
  } finally {
    await booted.storage.close();
  }
}

async function leaveCluster(booted: BootResult, root: string, mayHaveGrown: boolean): Promise<NewCluster | undefined> {
  const { identity, hardState, entries, storage } = booted;
  const cannotForce = (kind: DataDirErrorKind, reason: string): DataDirError =>
    new DataDirError(kind, root, `--force-new-cluster cannot use this member: ${reason}`);
  if (booted.divergence !== undefined) {
    throw cannotForce(
      'foreign',
      'its history has diverged; to keep that history, run leasehold restore on this directory',
    );
  }
  const self = identity.memberId;
  const latest = latestMembership(booted);
  if (latest.members.length === 1 && latest.members[0]?.id === self && !mayHaveGrown) return undefined;
  const membership = soleMembership(latest, membershipVersion(booted.membership), identity);
  if (membership === undefined) {
    throw cannotForce('foreign', 'it is not in the member list; `leasehold restore` makes a new cluster from it');
  }
  // 1. Bring the backend up to date. If it was lost and the log cannot rebuild it, nothing has been applied.
  if (!booted.needsSnapshot) await writeCommitted(booted);
  if (booted.machine.appliedIndex === 0) {
    throw cannotForce('damaged', 'its state is incomplete; use another member, or `leasehold restore` with a snapshot');
  }

  // 2. Copy the backend to the next generation. The new cluster ID keeps some bits of the old one, so that later
  //    starts still recognize the flags from which the old one was derived.
  const clusterId = restoredClusterId(randomBytes(8).readBigUInt64BE(), identity.clusterId);
  storage.setNextClusterId(clusterId);
  const source = await openSnapshot(storage.current.backend);
  const { meta } = source;
  const header = { from: self, to: self, term: hardState.term, meta };
  try {
    await storage.stage.begin(header);
    for await (const chunk of source.chunks) await storage.stage.chunk(chunk);
    await storage.stage.end();
  } finally {
    await source.close();
  }
  // 3. Install it. Keep all later entries, because this member may not have learned that they were committed.
  const rest = entries.filter(({ index }) => index > meta.index);
  const index = meta.index + rest.length + 1;
  const payload = encodeMembership(membership);
  const configurationEntry: Entry = { index, term: hardState.term, kind: 'configuration', payload };
  const commit = Math.max(hardState.commit, meta.index);
  await storage.install(header, {
    hardState: { ...hardState, commit },
    entries: [...rest, configurationEntry, recoveryEntry(index + 1, hardState.term)],
  });
  storage.updateMembers(payload);
  const former = latest.members.filter(({ id }) => id !== self);
  return { formerId: identity.clusterId, clusterId, former, index, term: hardState.term };
}

/**
 * Returns a membership of only this member, or undefined if `latest` does not list it. A start uses the membership with
 * the highest version (`change.number`), so this one's exceeds all others in the directory.
 */
function soleMembership(
  latest: Membership,
  knownVersion: number,
  { clusterId, memberId: self }: MemberKey,
): Membership | undefined {
  const members = latest.members.filter(({ id }) => id === self);
  if (members.length === 0) return undefined;
  const number = Math.max(membershipVersion(latest), knownVersion) + 1;
  // No client request caused this change.
  const origin = { member: NO_MEMBER, boot: 0, seq: 0 };
  // Members of these clusters may still dial this one, and are then told that they were removed.
  const formerClusters = [...(latest.change?.formerClusters ?? []), clusterId].slice(-listedMembersMax);
  const change = { ...latest.change, number, autoPromote: [], origin, formerClusters };
  return { configuration: { voters: [self], learners: [] }, members, change };
}

/** Applies all entries that are known to be committed, and writes them to the backend. */
async function writeCommitted({ machine, entries, hardState, storage }: BootResult): Promise<void> {
  for (const entry of entries) {
    if (entry.index > machine.appliedIndex && entry.index <= hardState.commit) machine.apply(entry);
  }
  const batch = machine.takeBackendBatch();
  if (batch !== undefined) await promisify(storage.writeBackend).call(storage, batch);
}
