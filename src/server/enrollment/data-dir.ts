/**
 * Makes sure that the data directory of a member with a cluster file holds a usable member. If it does not, the process
 * enrolls as a newcomer, and creates one (docs/internals/enrollment.md).
 *
 * A newcomer joins the running cluster. If all members are empty, they create (*found*) one instead: the member whose
 * name sorts first, the *founder*, asks each for a random *founding ID*, and makes these the IDs of the first members.
 *
 * A directory's `Binding` records the member's name, and the cluster file with which it has started: the file's ID and
 * two counters. The *epoch* rises when an operator gives up the cluster's data with `leasehold init --start-over`, and
 * `rotationSteps` with each step of a *rotation*, which replaces the secret behind all certificates.
 * Invariants: S13 (one cluster per cluster file), S6 (wrong data directories are rejected).
 */

import { randomBytes } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import { baseDataFormat } from '../../base/data-format.ts';
import { shell } from '../../base/shell.ts';
import { type Enrollment, Newcomer } from '../../core/node/enrollment/newcomer.ts';
import { emptyLog, initialLog } from '../../core/raft/confchange/bootstrap.ts';
import {
  dataFormatOfEntries,
  dataFormatOfMembership,
  encodeMembership,
} from '../../core/raft/confchange/membership.ts';
import { recoveryEntry } from '../../core/store/commands/recovery-entry.ts';
import {
  type Binding,
  deleteFoundingId,
  readBinding,
  readFoundingId,
  saveFoundingId,
  setMemberAside,
  writeBinding,
} from '../../storage/datadir/enrollment-files.ts';
import { DataDirError, fileSystemError, isSyscallError, withoutAdvice } from '../../storage/datadir/error.ts';
import { type ExistingMember, type FoundData, inspectMember } from '../../storage/datadir/inspect.ts';
import type { DataDirWatch } from '../../storage/datadir/late-volume.ts';
import { createMember } from '../../storage/datadir/member.ts';
import { type DataPaths, dataPaths, type MemberPaths, memberPaths } from '../../storage/datadir/paths.ts';
import { markForced } from '../../storage/force-new-cluster.ts';
import type { TlsAcceptor } from '../../transport/tls/acceptor.ts';
import type { ClusterFileConfig } from '../config/cluster-file.ts';
import type { MemberConfig } from '../config/config.ts';
import { markFounded } from '../config/founded-marker.ts';
import type { Logger } from '../log/logger.ts';
import { openNewcomerPort } from '../network/peer-port.ts';
import { StartupError } from '../startup-error.ts';
import { toBinding } from './binding.ts';
import { enroll } from './enroll.ts';

interface DataDirOptions {
  readonly config: MemberConfig;
  readonly file: ClusterFileConfig;
  readonly acceptor: TlsAcceptor | undefined;
  readonly log: Logger;
}

/**
 * What a data directory holds, and what the process then does:
 * - `usable`: a member, which it starts.
 * - `empty`: nothing. It joins the cluster, or helps to found one.
 * - `obsolete`: data of an earlier epoch, which the operator has given up. It acts as if the directory were empty.
 * - `unusable`: data that must not run (`isUnusableData`). This shows that a cluster exists, so it may only join.
 */
type Contents =
  | { readonly type: 'usable'; readonly member: ExistingMember }
  | { readonly type: 'empty' | 'obsolete' }
  | { readonly type: 'unusable'; readonly cause: string };

/**
 * Whether the error says that a new member must take the place of this one. That is so if its files are damaged or
 * missing, or if it is *disowned*: it has learned that it was removed, or that its directory is an old copy, and has
 * recorded that in a file.
 */
export function isUnusableData(error: unknown, { member, migrating }: DataPaths): error is DataDirError {
  if (!(error instanceof DataDirError)) return false;
  // An unfinished migration from etcd has the kind `missing` too. But a new member would start without etcd's data.
  if (error.path === migrating) return false;
  return error.kind === 'damaged' || error.kind === 'missing' || error.path === memberPaths(member).disowned;
}

/**
 * Resolves with the member that was `found` if it is usable, with the one that replaces it, or with `removed` if an
 * operator has removed this name. Throws a `StartupError`, a `DataDirError`, `DataDirChanged` or the abort reason of
 * `stop`. `DataDirChanged` comes from `watch`, if a volume is mounted on the directory while the newcomer waits.
 */
export async function enrollUnlessUsable(
  options: DataDirOptions,
  found: FoundData,
  watch: DataDirWatch,
  stop: AbortSignal,
): Promise<ExistingMember | 'removed'> {
  const { config, file } = options;
  const paths = dataPaths(config.dataDir);
  try {
    const binding = toBinding(file.contents.member, config.name);
    const contents = await classifyContents(paths, binding, found);
    if (contents.type !== 'usable') {
      const enrollment = await watch.during(stop, (signal) => enrollNewcomer(options, paths, contents, signal));
      if (enrollment === 'removed') return enrollment;
      await replaceMember(options, paths, enrollment, binding);
    }
    // If the data were lost later, a founding ID that was still stored would be used again. An ID that has run must
    // never start with an empty log (R13), so it is deleted before the member runs.
    await deleteFoundingId(paths);
    return contents.type === 'usable' ? contents.member : await inspectMember(paths.member);
  } catch (error) {
    throw isSyscallError(error) ? fileSystemError(paths.root, 'use the data directory', error) : error;
  }
}

export function removedError({ name, clusterFile }: MemberConfig): StartupError {
  const remedy = `to let it rejoin, run \`${shell`leasectl member add ${name} --peer-urls=${clusterFile?.url ?? 'URL'}`}\`, and start it again`;
  return new StartupError(`--name: an operator has removed ${name} from the cluster; ${remedy}`);
}

/**
 * Until its deadline, `foundUntilMs`, a cluster file lets empty members found a cluster. If they lost their data before
 * then, they would found a second one. So this marks the file as used. Call it once the member serves. Never rejects.
 */
export async function recordServing({ clusterFile: file }: MemberConfig, log: Logger): Promise<void> {
  if (file === undefined || Date.now() >= file.foundUntilMs) return;
  if (await markFounded(file.path, file.contents.member)) return;
  log.info('the cluster file cannot be marked as used, and may found a cluster until its deadline', {
    deadline: file.contents.member.foundUntil,
  });
}

/**
 * Throws if the directory belongs to another file or name, or if the file is older than the data. A member without a
 * binding was restored or started without a file. It counts as matching, and `bindMember` binds it once loaded.
 */
async function classifyContents(paths: DataPaths, binding: Binding, found: FoundData): Promise<Contents> {
  const recorded = await readBinding(paths);
  const stored = recorded ?? binding;
  if (stored.fileId !== binding.fileId) {
    const remedy = `use that file or another --data-dir; to keep the data under this file, delete ${memberPaths(paths.member).cluster} on all members`;
    throw new StartupError(`--cluster-file: the data in ${paths.root} belongs to another cluster file; ${remedy}`);
  }
  if (stored.epoch > binding.epoch) {
    const cause = `the file predates the --start-over from which the data in ${paths.root} comes`;
    throw new StartupError(`--cluster-file: ${cause}; use the current file`);
  }
  // Obsolete data is only set aside, so the remaining checks do not apply to it.
  if (stored.epoch < binding.epoch) return { type: 'obsolete' };
  if (stored.rotationSteps > binding.rotationSteps) {
    const cause = 'the file predates a rotation, and would admit clients and members that were revoked';
    throw new StartupError(`--cluster-file: ${cause}; use the current file`);
  }
  if (stored.name !== binding.name) {
    const remedy = `use --name=${stored.name}, or another --data-dir`;
    throw new StartupError(`--name: ${paths.root} has the data of member ${stored.name}; ${remedy}`);
  }
  // `found` is nothing, a member, or the error that keeps the data from being started.
  if (found === undefined) return { type: 'empty' };
  if (!(found instanceof DataDirError)) return { type: 'usable', member: found };
  if (!isUnusableData(found, paths)) throw found;
  // Damage may have destroyed the binding too, so that the data's epoch is unknown. As `unusable`, it would block the
  // very --start-over with which the operator replaces it. So after a start-over, it counts as obsolete.
  if (recorded === undefined && binding.epoch > 0) return { type: 'obsolete' };
  return { type: 'unusable', cause: withoutAdvice(found.message) };
}

async function enrollNewcomer(
  { config, file, acceptor, log }: DataDirOptions,
  paths: DataPaths,
  contents: Contents,
  stop: AbortSignal,
): Promise<Enrollment | 'removed'> {
  // The file's own URLs are https://, but --initial-advertise-peer-urls overrides this member's.
  if (!file.url.startsWith('https:')) {
    throw new StartupError(
      '--initial-advertise-peer-urls: a member without data joins only over https://; remove the flag',
    );
  }
  if (contents.type === 'unusable') {
    log.warn(`${contents.cause}; asking the cluster whether a new member may take this one's place`);
  } else if (contents.type === 'obsolete') log.warn(`the data in ${paths.root} predates --start-over, and is not used`);
  else log.info('empty data directory: looking for the other members', { name: config.name });
  const newcomer = new Newcomer({
    name: config.name,
    url: file.url,
    listed: file.peerUrls,
    foundUntilMs: file.foundUntilMs,
    wallMs: Date.now,
    monotonicMs: () => performance.now(),
    hasData: contents.type === 'unusable',
    foundingId: await readFoundingId(paths),
    newId: () => randomBytes(8).readBigUInt64LE() || 1n,
    saveFoundingId: (id) => saveFoundingId(paths, id),
  });
  // `report` saves a new founding ID before it tells the founder. If that write fails, the founder only sees a closed
  // connection, and both would wait forever. So the error is kept, and `sleep` below throws it.
  let failure: unknown;
  const peers = await openNewcomerPort(config, acceptor, log.child('peer'), {
    answerInquiry: async (inquiry) => {
      try {
        return newcomer.report(inquiry);
      } catch (error) {
        failure = error;
        return undefined;
      }
    },
    onDialed: (url) => newcomer.onDialed(url),
  });
  try {
    return await enroll(newcomer, {
      ask: (url, inquiry) => peers.inquire(url, inquiry, stop),
      sleep: async (ms) => {
        if (failure !== undefined) throw failure;
        // `delay` rejects with an error of its own, but only the abort reason counts as a clean stop.
        await delay(ms, undefined, { signal: stop }).catch(() => stop.throwIfAborted());
      },
      onWaiting: (text, isLasting) => stop.aborted || log[isLasting ? 'warn' : 'info'](text),
    });
  } finally {
    await peers.close();
  }
}

/** Sets any old data aside, and creates the directory of the member that has enrolled. */
async function replaceMember(
  { config, log }: DataDirOptions,
  paths: DataPaths,
  enrollment: Enrollment,
  binding: Binding,
): Promise<void> {
  const { clusterId, memberId, membership } = enrollment;
  // Only a cluster's first membership has no `change`.
  const isFounding = membership.change === undefined;
  const oldPath = await setMemberAside(paths, new Date());
  if (oldPath !== undefined) {
    log.warn(`the previous data is now in ${oldPath}; it may have writes that the cluster has lost`);
  }
  const { hardState, entries } = isFounding ? initialLog(encodeMembership(membership)) : emptyLog;
  // Locks of the cluster before a --start-over may still be held. So the first log has an entry that makes locks wait.
  const firstTerm = 1;
  const recovery = isFounding && binding.epoch > 0 ? [recoveryEntry(entries.length + 1, firstTerm)] : [];
  const initial = { hardState, entries: [...entries, ...recovery] };
  const dataFormat = Math.max(baseDataFormat, dataFormatOfMembership(membership), dataFormatOfEntries(initial.entries));
  const addFiles = async (files: MemberPaths): Promise<void> => {
    await writeBinding(files, binding);
    // --force-new-cluster may still be set from an earlier start. It would make the new member leave its cluster at
    // once, so it is marked as already applied.
    if (config.forceNewCluster) await markForced(files);
  };
  await createMember(paths, { identity: { clusterId, memberId }, membership, initial, dataFormat, addFiles });
  log.info(isFounding ? 'founding the cluster' : 'joining the cluster', { member: memberId, cluster: clusterId });
}
