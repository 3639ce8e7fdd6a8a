/**
 * `leasehold restore` creates a member of a new cluster from the state of an old one. The whole source is verified
 * before the member is written. The new IDs are derived from the state, so members restored from different sources can
 * never form a cluster.
 *
 * The source is a backup or a data directory. A restore raises (*bumps*) the revision, so that fencing tokens keep
 * rising although later writes are lost. A *migration* (--migrate) takes over a stopped etcd cluster, which has lost
 * nothing, and keeps its revision and cluster ID (migration.ts). Its members get new IDs too.
 * Invariants: S1 (acknowledged writes survive power loss), S6 (wrong data directories are rejected), S8 (restores get
 * new IDs and revisions).
 */
import { realpath, rmdir } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { emptyBytes } from '../../base/bytes.ts';
import { baseDataFormat, waitDataFormat } from '../../base/data-format.ts';
import { clockRevisionMin, fixedSkip } from '../../core/node/leader/clock-revision.ts';
import { type InitialMembership, restoredClusterId } from '../../core/raft/confchange/bootstrap.ts';
import { encodeMembership } from '../../core/raft/confchange/membership.ts';
import { NO_MEMBER } from '../../core/raft/entry.ts';
import { skippedRevisionMax } from '../../core/store/mvcc/revision.ts';
import type { User } from '../../core/store/records/auth-record.ts';
import { errorCode } from '../../platform/error-code.ts';
import { removePath } from '../../platform/files.ts';
import { parseTeamUser } from '../../proto/team.ts';
import { writeBinding } from '../../storage/datadir/enrollment-files.ts';
import { DataDirError, fileSystemError, isSyscallError } from '../../storage/datadir/error.ts';
import { memberExists } from '../../storage/datadir/inspect.ts';
import { lockDataDir } from '../../storage/datadir/lock.ts';
import { createMember } from '../../storage/datadir/member.ts';
import { markMigration, unmarkMigration } from '../../storage/datadir/migration-marker.ts';
import { type DataPaths, dataPaths } from '../../storage/datadir/paths.ts';
import { EtcdFileError } from '../../storage/format/bbolt/reader.ts';
import { makeDirectory, pathExists } from '../../storage/fs/durable.ts';
import type { MemberSection } from '../../transport/tls/member-file.ts';
import { fileStateOf } from '../../transport/tls/team-file-state.ts';
import { checkSameAddresses } from '../bootstrap/initial-cluster.ts';
import { deriveCluster } from '../bootstrap/membership.ts';
import { systemResolver } from '../bootstrap/resolve-urls.ts';
import type { MemberConfig } from '../config/config.ts';
import { checkDataDir } from '../config/preflight.ts';
import { toBinding } from '../enrollment/binding.ts';
import { StartupError } from '../startup-error.ts';
import { type BatchWriter, buildRestoredBackend, type RestoredRevision, restoredAt } from './backend.ts';
import type { Contents } from './contents.ts';
import { reportDryRun } from './dry-run.ts';
import { RestoreError } from './error.ts';
import { readLocations } from './locations.ts';
import { planMigration } from './migration.ts';
import { parseRestoreArgs, type RestoreOptions } from './options.ts';
import { Progress } from './progress.ts';
import { holdsMember, openSource, resolveSource } from './source.ts';
import { formatSummary, type RestoreResult } from './summary.ts';

/** Runs the command with the arguments that follow `restore`. Resolves with the exit code, and never rejects. */
export async function runRestore(argv: readonly string[], env: NodeJS.ProcessEnv): Promise<number> {
  const parsed = parseRestoreArgs(argv, env);
  if (parsed.type === 'print') {
    process.stdout.write(parsed.text);
    return 0;
  }
  // This finds the directory of a migration even in arguments that `parseRestoreArgs` has rejected.
  const { migrationTarget } = readLocations(argv, env);
  // A script may ignore a failed migration, and start the member. With an empty directory, it would form a new cluster
  // at etcd's addresses, and grant locks that are still held. So a marker that prevents the start is written before any
  // check. If that write fails, the directory is unusable, which `checkTarget` or the next write reports.
  if (migrationTarget !== undefined) await markMigration(dataPaths(resolve(migrationTarget))).catch(() => undefined);
  if (parsed.type === 'error') {
    process.stderr.write(`${parsed.line}\n`);
    return parsed.exitCode;
  }
  const progress = new Progress();
  try {
    const summary = await restore(parsed.options, progress).finally(() => progress.show(''));
    process.stdout.write(summary);
    return 0;
  } catch (error) {
    process.stderr.write(`leasehold restore: ${formatError(error, parsed.options)}\n`);
    return 1;
  }
}

function formatError(error: unknown, { source, config }: RestoreOptions): string {
  if (error instanceof EtcdFileError) return `${source} is damaged: ${error.message}; try another member or snapshot`;
  // The source is only read, so a full disk is the target's.
  if (isSyscallError(error) && ['ENOSPC', 'EDQUOT'].includes(errorCode(error))) {
    return fileSystemError(resolve(config.dataDir), 'create a member in it', error).message;
  }
  const cause = isSyscallError(error) ? fileSystemError(source, 'be restored', error) : error;
  if (cause instanceof RestoreError || cause instanceof DataDirError || cause instanceof StartupError) {
    return cause.message;
  }
  return cause instanceof Error ? (cause.stack ?? cause.message) : String(cause);
}

/**
 * Returns the summary to print. After a failure or a dry run, removes everything that this function created. The
 * migration marker that `runRestore` has written stays, and so does its directory.
 */
async function restore(options: RestoreOptions, progress: Progress): Promise<string> {
  const { config } = options;
  const paths = dataPaths(resolve(config.dataDir));
  const sourcePath = resolveSource(options.source);
  await checkTarget(config, paths, sourcePath);
  const isRootNew = !(await pathExists(paths.root));
  const lock = await lockDataDir(paths);
  let isMemberWritten = false;
  try {
    if (options.dryRun) {
      await removePath(paths.memberNew);
      await makeDirectory(paths.memberNew);
      return await reportDryRun(await restoreInto(dataPaths(paths.memberNew), sourcePath, options, progress));
    }
    const summary = formatSummary(await restoreInto(paths, sourcePath, options, progress));
    isMemberWritten = true;
    // A plain restore removes the marker of an earlier, failed migration. After a migration the marker stays, so that
    // the member's first start waits for all others. That start then removes it (`confirmIdentity`).
    if (!options.migrate) await unmarkMigration(paths);
    return summary;
  } finally {
    await lock.release();
    if (!isMemberWritten) await removeCreatedFiles(paths, isRootNew);
  }
}

async function removeCreatedFiles(paths: DataPaths, isRootNew: boolean): Promise<void> {
  await removePath(paths.memberNew);
  if (!isRootNew) return;
  await removePath(paths.lock);
  await rmdir(paths.root).catch(() => undefined);
}

/** Validates the target directory and the flags without changing anything. `sourcePath` must be a real path. */
async function checkTarget(config: MemberConfig, paths: DataPaths, sourcePath: string): Promise<void> {
  if (await memberExists(paths)) {
    const remedy = 'name another directory, or move that one away';
    throw new RestoreError(`--data-dir: ${paths.root} already holds a member, which is left as it is; ${remedy}`);
  }
  const ancestors = await listAncestors(paths.root);
  if (ancestors.includes(sourcePath)) {
    throw new RestoreError(`--data-dir: ${paths.root} lies within the source, which is only read; name another`);
  }
  for (const directory of ancestors) {
    if (await holdsMember(directory)) {
      throw new RestoreError(`--data-dir: ${paths.root} lies within ${directory}, which holds a member; name another`);
    }
  }
  const problem = checkDataDir(paths.root)?.replace('leasehold: ', '') ?? config.initialError;
  if (problem !== undefined) throw new RestoreError(problem);
  if (config.discovery !== undefined) {
    throw new RestoreError('discovery cannot be used with a restore; name all members with --initial-cluster');
  }
  if (config.initialUrlMismatch !== undefined) {
    await checkSameAddresses(config.initialUrlMismatch, systemResolver, new AbortController().signal);
  }
}

/** Returns the real paths of the directory, if it exists, and of its ancestors. */
async function listAncestors(path: string): Promise<readonly string[]> {
  const real = await realpath(path).catch(() => undefined);
  const ancestors = dirname(path) === path ? [] : await listAncestors(dirname(real ?? path));
  return real === undefined ? ancestors : [real, ...ancestors];
}

async function restoreInto(
  paths: DataPaths,
  sourcePath: string,
  options: RestoreOptions,
  progress: Progress,
): Promise<RestoreResult> {
  const { bump, config } = options;
  const source = await openSource(sourcePath, { ...options, scratch: join(paths.memberNew, 'source'), progress });
  const migration = options.migrate ? planMigration(source, options) : undefined;
  const { contents } = migration ?? source;
  // A dry run leaves no member that could accept a withdrawn file.
  if (!options.dryRun) checkOldTeamFilesInvalid(contents, config);
  const start = migration?.start ?? restoredRevision(contents.revision, bump);
  // A pass without writing detects damage, and computes the digest from which the IDs are derived.
  const onRead = (keys: number): void => progress.show(`reading: ${keys} keys`);
  const noMembership = emptyBytes;
  const discard: BatchWriter = async () => undefined;
  const state = await buildRestoredBackend(contents, start, noMembership, discard, onRead);
  const { clusterId: newId, membership } = newCluster(state.digest, config);
  const clusterId = migration?.clusterId ?? newId;
  const self = membership.members.find(({ name }) => name === config.name);
  if (self === undefined) throw new RestoreError(`--initial-cluster: does not include this member, ${config.name}`);
  const onProgress = progress.track('writing', state.keys);
  // A pending recovery and a recorded TTL of locks can be stored only from `waitDataFormat` on.
  const needsWaitFormat = start.recovery !== undefined || contents.lockTtlMs !== 0;
  await createMember(paths, {
    identity: { clusterId, memberId: self.id },
    membership,
    // The log is empty, and continues from the fixed index and term of every restored backend.
    base: restoredAt,
    dataFormat: needsWaitFormat ? waitDataFormat : baseDataFormat,
    initial: {
      hardState: { term: migration?.term ?? restoredAt.term, vote: NO_MEMBER, commit: restoredAt.index },
      entries: [],
    },
    // Without a binding, the directory would count as current even after a later --start-over (S13).
    addFiles: async (files) => {
      if (config.clusterFile === undefined) return;
      await writeBinding(files, toBinding(config.clusterFile.contents.member, config.name));
    },
    fill: async (backend) => {
      // Version files need ascending revisions, but the source may list its keys in any order. So all go to LevelDB.
      const write: BatchWriter = (ops) => backend.level.commit(ops);
      await buildRestoredBackend(contents, start, encodeMembership(membership), write, onProgress);
    },
  });
  return { options, source, sourcePath, migration, paths, ...start, state, clusterId, self, membership };
}

/**
 * Throws if the restore could make a withdrawn client file work again (A3). A *team's* client file has a certificate
 * for one user, signed with a secret of the cluster file, and is withdrawn by deleting that user. Suppose that a backup
 * is made on Monday, and a file is withdrawn on Tuesday. The restore brings its user back. The backup cannot tell which
 * files were withdrawn later, so the cluster file must have new secrets, which invalidate all of them.
 */
function checkOldTeamFilesInvalid(contents: Contents, { clusterFile }: MemberConfig): void {
  if (clusterFile === undefined) return;
  const users = contents.auth().flatMap((record) => ('user' in record ? [record.user] : []));
  if (!users.some((user) => hasValidTeamFile(user, clusterFile.contents.member))) return;
  const cause = "the teams' files of the backup's time would work again, even those that you have withdrawn";
  const remedy =
    'first run `leasehold init --start-over --found-within=0`, and use the new file (docs/BACKUPS.md#restore)';
  throw new RestoreError(`--cluster-file: ${cause}; ${remedy}`);
}

/** Whether this is a team's user whose file was signed by one of the secrets in `section` of the cluster file. */
function hasValidTeamFile({ name, roles }: User, section: MemberSection): boolean {
  if (parseTeamUser(name) === undefined) return false;
  // One of the user's roles is named after the secret. It may be the newest, or one that a rotation is replacing.
  const state = fileStateOf(roles, section);
  return state === 'current' || state === 'rotating';
}

/**
 * Returns the revision that the restored backend stores. The new cluster must exceed all lost revisions, and does so by
 * deriving one from the time: 50 for each millisecond since 2020 (clock-revision.ts). This function reads no clock,
 * because the members of one cluster are restored at different times and must get equal backends. It only adds a fixed
 * amount, and sets `recovery`, which tells the first leader that history was lost. That leader moves to the clock.
 *
 *     The source's revision                   Adds            Because
 *     any, with --bump-revision               that value      the operator has chosen it
 *     5,000: it has only counted writes       `fixedSkip`     10^9 exceeds the writes between two backups
 *     about 10^13: it came from the clock     1               10^9 could put it over five hours ahead of the clock
 *
 * If the revision is ahead of the clock, the leader can only add `fixedSkip`. Two clusters restored from one backup
 * would then start at the same revision, and issue the same fencing tokens.
 */
function restoredRevision(revision: number, bump: number | undefined): RestoredRevision {
  if (bump !== undefined) {
    if (Number.isSafeInteger(revision + bump)) return { revision: revision + bump, recovery: 'atChosenRevision' };
    throw new RestoreError(`--bump-revision: ${revision} plus ${bump} exceeds 2^53; use a smaller value`);
  }
  // There must be room for two increases: the one below, and the leader's.
  if (revision + 2 * fixedSkip > skippedRevisionMax) {
    throw new RestoreError(`the source's revision, ${revision}, is too high for the default bump; set --bump-revision`);
  }
  const isFromClock = revision >= clockRevisionMin;
  return { revision: revision + (isFromClock ? 1 : fixedSkip), recovery: 'toClock' };
}

/** Derives the new cluster. It is the same on all members restored from the same state with the same flags. */
function newCluster(digest: string, { initialCluster, initialClusterToken }: MemberConfig): InitialMembership {
  const derive = (token: string): InitialMembership => {
    const cluster = deriveCluster(token, initialCluster);
    if (typeof cluster === 'string') throw new RestoreError(`--initial-cluster: ${cluster}`);
    return cluster;
  };
  const restored = derive(`restored ${digest} ${initialClusterToken}`);
  // The ID keeps some bits of the one that the flags alone yield, so that later starts can recognize the same flags.
  return { ...restored, clusterId: restoredClusterId(restored.clusterId, derive(initialClusterToken).clusterId) };
}
