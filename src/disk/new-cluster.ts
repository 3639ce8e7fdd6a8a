/**
 * Makes the member of a directory the only one of a new cluster, in place (`--force-new-cluster`). State and log become the next
 * generation, as when a snapshot is installed, but under another cluster id and with a member list at the log's end that has this member
 * alone. Rewriting IDENTITY is the commit point: after a kill at any moment the directory is of the old cluster or of the new one.
 * Invariants: S6, R11, R13.
 *
 * The file FORCED says that the last start had the flag, so that a flag that is left in place does not cut the new cluster down again.
 */
import { randomBytes } from 'node:crypto';
import { rm } from 'node:fs/promises';
import { dirname } from 'node:path';
import { syncDirectory } from '../platform/files.ts';
import { restoredClusterId } from '../raft/membership.ts';
import { type Entry, type MemberId, NO_MEMBER } from '../store/entry.ts';
import {
  decodeMembership,
  encodeMembership,
  listNumberOf,
  type Membership,
  type MembershipMember,
} from '../store/membership.ts';
import { type Booted, type BootOptions, bootMember } from './boot.ts';
import { DataDirError, type DataDirTrouble } from './data-dir-error.ts';
import { type DataPaths, memberPaths } from './data-paths.ts';
import { isThere } from './durable.ts';
import { replaceFile } from './replace-file.ts';

export interface NewCluster {
  readonly formerId: bigint;
  readonly clusterId: bigint;
  /** The members that are left behind. */
  readonly former: readonly MembershipMember[];
  /** Where the log ends, up to which everything is kept. */
  readonly index: number;
  readonly term: number;
}

/** Whether the last start had the flag. */
export function wasForced(paths: DataPaths): Promise<boolean> {
  return isThere(memberPaths(paths.member).forced);
}

/** Notes whether this start has the flag. Resolves when that would survive power loss. */
export async function noteForced(paths: DataPaths, isForced: boolean): Promise<void> {
  const { forced } = memberPaths(paths.member);
  if (isForced === (await isThere(forced))) return;
  if (isForced) return replaceFile(forced, 'the last start had --force-new-cluster\n');
  await rm(forced);
  await syncDirectory(dirname(forced));
}

/** For a locked directory. Returns undefined if the member is alone already. Throws a `DataDirError` if its state is lost. */
export async function makeNewCluster(paths: DataPaths, options: BootOptions): Promise<NewCluster | undefined> {
  const booted = await bootMember(paths, options);
  try {
    return await leave(booted, paths.root);
  } finally {
    await booted.disks.close();
  }
}

async function leave(booted: Booted, root: string): Promise<NewCluster | undefined> {
  const { identity, hardState, entries, disks } = booted;
  const self = identity.memberId;
  const latest = latestOf(booted);
  if (latest.members.length === 1 && latest.members[0]?.id === self) return undefined;
  const membership = aloneIn(latest, listNumberOf(booted.membership), self);
  if (membership === undefined)
    throw refusal('foreign', root, "it is not on its cluster's list; `leasehold restore` makes a new cluster from it");
  if (!booted.needsSnapshot) await writeCommitted(booted);
  if (booted.machine.appliedIndex === 0)
    throw refusal('damaged', root, 'it has no whole state; use another member, or `leasehold restore` with a snapshot');

  const clusterId = restoredClusterId(randomBytes(8).readBigUInt64BE(), identity.clusterId);
  disks.moveTo(clusterId);
  const source = await disks.openSnapshot();
  const { meta } = source;
  const head = { from: self, to: self, term: hardState.term, meta };
  try {
    await disks.stage.begin(head);
    for await (const chunk of source.chunks) await disks.stage.chunk(chunk);
    await disks.stage.end();
  } finally {
    await source.close();
  }
  // To the end of the log, as this member may not have heard yet that the last entries are committed.
  const rest = entries.filter(({ index }) => index > meta.index);
  const index = meta.index + rest.length + 1;
  const payload = encodeMembership(membership);
  const list: Entry = { index, term: hardState.term, kind: 'configuration', payload };
  const commit = Math.max(hardState.commit, meta.index);
  await disks.install(head, { hardState: { ...hardState, commit }, entries: [...rest, list] });
  disks.noteMembers(payload);
  const former = latest.members.filter(({ id }) => id !== self);
  return { formerId: identity.clusterId, clusterId, former, index, term: hardState.term };
}

function refusal(trouble: DataDirTrouble, root: string, why: string): DataDirError {
  return new DataDirError(trouble, root, `--force-new-cluster cannot use this member: ${why}`);
}

/** The list in force: the last one in the log, committed or not. */
function latestOf({ entries, membership }: Booted): Membership {
  const last = entries.findLast(({ kind }) => kind === 'configuration');
  return (last && decodeMembership(last.payload)) ?? membership;
}

/** Its number is above those of all lists that the directory has, so that it is the one that counts. */
function aloneIn(latest: Membership, numberSeen: number, self: MemberId): Membership | undefined {
  const members = latest.members.filter(({ id }) => id === self);
  if (members.length === 0) return undefined;
  const number = Math.max(listNumberOf(latest), numberSeen) + 1;
  const origin = { member: NO_MEMBER, boot: 0, seq: 0 };
  return { configuration: { voters: [self], learners: [] }, members, change: { number, rising: [], origin } };
}

/** Brings the image to the last entry that is known to be committed, as a running member does now and then. */
async function writeCommitted({ machine, entries, hardState, disks }: Booted): Promise<void> {
  for (const entry of entries)
    if (entry.index > machine.appliedIndex && entry.index <= hardState.commit) machine.apply(entry);
  const batch = machine.takeImageBatch();
  if (batch === undefined) return;
  await new Promise<void>((done, failed) => {
    disks.writeImage(batch, (error) => (error === undefined ? done() : failed(error)));
  });
}
