/**
 * Runs a member from its configuration to its exit code. The startup sequence is here; `RunningMember` takes over once
 * the state is loaded. This folder connects the deterministic `Node` to real disks, sockets and timers.
 */

import { addAbortListener } from 'node:events';
import { setImmediate as nextIteration } from 'node:timers/promises';
import { requestGc } from '../base/gc.ts';
import { Scheduler } from '../platform/scheduler.ts';
import { bootMember } from '../storage/boot.ts';
import { DataDirError, fileSystemError, isSyscallError } from '../storage/datadir/error.ts';
import { type FoundData, findData } from '../storage/datadir/inspect.ts';
import { DataDirChanged, DataDirWatch } from '../storage/datadir/late-volume.ts';
import { isCopiedDirectory, readLastWriteMs } from '../storage/datadir/location.ts';
import { lockDataDir } from '../storage/datadir/lock.ts';
import { dataPaths } from '../storage/datadir/paths.ts';
import { fsWalProvider } from '../storage/wal/fs-wal.ts';
import { TlsConfigError } from '../transport/tls/settings.ts';
import { loadTypes } from './api/wire/codec.ts';
import { checkCanParticipate, checkName } from './bootstrap/data-checks.ts';
import { flagConflictWarnings } from './bootstrap/flag-warnings.ts';
import { confirmIdentity, obtainIdentity } from './bootstrap/identity.ts';
import type { NewMember, RestartingMember } from './bootstrap/membership.ts';
import { checkFitsInMemory } from './bootstrap/memory-estimate.ts';
import { checkPreconditions } from './bootstrap/preconditions.ts';
import type { MemberConfig } from './config/config.ts';
import { bindMember } from './enrollment/binding.ts';
import { isUnusableData, recordServing, removedError } from './enrollment/data-dir.ts';
import type { Logger } from './log/logger.ts';
import { RecentLines } from './log/recent-lines.ts';
import { loadCredentials } from './network/credentials.ts';
import { openPeerPort } from './network/peer-port.ts';
import { exitImmediately } from './process/exit.ts';
import { RunningMember, type RunningMemberDeps } from './running-member.ts';
import { StartupError } from './startup-error.ts';

/** Time that the current startup step may still take after a shutdown request. */
const startGraceMs = 4_000;

/**
 * Runs until `stop` or a fatal error, and resolves with the exit code. Never rejects. Calls `ready` once the member
 * serves clients, or follows a leader and only a shortage keeps it from serving. Calls `onLoaded` when the state is
 * loaded, before the node runs.
 */
export async function runMember(
  config: MemberConfig,
  baseLog: Logger,
  stop: AbortSignal,
  ready: RunningMemberDeps['ready'] = () => undefined,
  onLoaded: () => void = () => undefined,
): Promise<number> {
  const recentLines = new RecentLines();
  const log = recentLines.wrap(baseLog);
  try {
    const scheduler = new Scheduler();
    const credentials = await loadCredentials(config, log.child('tls'), scheduler);
    const onReady: StartOptions['ready'] = (...args) =>
      void recordServing(config, log).then(() => {
        ready(...args);
        // The WAL was read into buffers of 32 MiB or more, which an idle member would keep for half a minute.
        requestGc();
      });
    const options = { config, log, recentLines, ready: onReady, onLoaded, credentials, scheduler };
    const result = await startAndServe(options, stop).finally(() => credentials.close());
    return result === 'stopped' ? 0 : 1;
  } catch (error) {
    if (stop.aborted && error === stop.reason) {
      log.info('stopped before startup completed');
      return 0;
    }
    const isExpected =
      error instanceof StartupError || error instanceof DataDirError || error instanceof TlsConfigError;
    const details = error instanceof Error ? (error.stack ?? error.message) : String(error);
    process.stderr.write(`leasehold: ${isExpected ? error.message : details}\n`);
    return 1;
  }
}

type StartOptions = Omit<RunningMemberDeps, 'booted' | 'peerPort' | 'lock' | 'isCopy' | 'lastWriteMs'> & {
  readonly onLoaded: () => void;
};

/**
 * The startup sequence. It begins again if the member must enroll again, if loading finds its data unusable, or if a
 * volume is mounted while it waits for its peers.
 */
async function startAndServe(options: StartOptions, stop: AbortSignal): Promise<'stopped' | 'failed'> {
  const { config, log, credentials } = options;
  const paths = dataPaths(config.dataDir);
  /** A member that is removed while it serves stops normally. One that starts after its removal gets an error. */
  let hasServed = false;
  /** Why the previous attempt could not load the data. An inspection does not read enough to find this. */
  let damage: DataDirError | undefined;
  for (;;) {
    await using cleanup = new AsyncDisposableStack();
    const startLimit = cleanup.use(limitStartAfterStop(log, stop));
    let hasExistingData = false;
    try {
      // 1. Check the flags and the ports, before any file is created.
      await checkPreconditions(config, stop);

      // 2. Lock the data directory.
      const lock = cleanup.adopt(await lockDataDir(paths), (held) => held.release());

      // 3. Inspect it.
      const watch = new DataDirWatch(paths);
      const found: FoundData = damage ?? (await findData(paths));
      damage = undefined;

      // 4. Obtain an identity: from the data, by enrolling with a cluster file, or from etcd's flags.
      const identity = await obtainIdentity(options, found, watch, stop);
      if (identity === 'removed') {
        if (hasServed) return 'stopped';
        throw removedError(config);
      }
      const { self } = identity;
      // The data is from an earlier run, unless the directory is empty (`fresh`) or enrolling has just filled it.
      hasExistingData = !self.fresh && !identity.hasEnrolled;
      // Node compiles its socket modules on first use, which is slow. Yield, so that the event loop is not blocked.
      await nextIteration();
      const peerPort = await openPeerPort(config, self, credentials.peerAcceptor, log.child('peer'));
      cleanup.defer(() => peerPort.peers.close());
      credentials.watchMembers(peerPort.setListed);
      await nextIteration();
      await confirmIdentity(config, self, peerPort, watch, stop);
      stop.throwIfAborted();

      // 5. Record this boot, and load the backend and the WAL. That writes to the directory, so its past is read first.
      const past = { isCopy: await isCopiedDirectory(paths), lastWriteMs: await readLastWriteMs(paths) };
      const member = await loadMember({ ...options, peerPort, lock, ...past }, self, stop);
      startLimit.dispose();

      // 6. Serve.
      const result = await member.run(stop);
      if (result !== 'enrollAgain') return result;
      if (stop.aborted) return 'stopped';
      hasServed = true;
    } catch (error) {
      if (error instanceof DataDirChanged) {
        log.warn(`the contents of ${config.dataDir} have changed, as when a volume is mounted late; starting again`);
        continue;
      }
      // With damaged or outdated data, the next attempt can enroll as a new member. Files that this attempt has created
      // are not replaced in that way, because a disk that damages them at once would only fill up.
      if (!hasExistingData || !isUnusableData(error, paths)) throw error;
      damage = error;
    }
  }
}

/**
 * Loads the data directory, checks that it fits the flags, and assembles the member. This is a separate function
 * because `startAndServe` is suspended for as long as the member runs. A variable there would retain the loaded state,
 * which must be freed when a snapshot replaces it.
 */
async function loadMember(
  options: Omit<RunningMemberDeps, 'booted'> & StartOptions,
  self: NewMember | RestartingMember,
  stop: AbortSignal,
): Promise<RunningMember> {
  const { config, log } = options;
  const paths = dataPaths(config.dataDir);
  let member: RunningMember | undefined;
  const walProvider = fsWalProvider({ onSpaceLow: () => void member?.space.measure() });
  const notice = (line: string, urgent = false): void => log[urgent ? 'error' : 'warn'](line);
  const booted = await bootMember(paths, {
    initial: self.membership,
    scheduler: options.scheduler,
    walProvider,
    checkMemory: checkFitsInMemory,
    notice,
  });
  // Building the protobuf types blocks the event loop, so it is done before the member takes part in Raft.
  loadTypes();
  // Yield first, because constructing the member is slow.
  await nextIteration();
  if (stop.aborted) {
    await booted.storage.close();
    stop.throwIfAborted();
  }
  options.onLoaded();
  checkCanParticipate(paths.root, booted);
  checkName(paths.root, config.name, booted);
  const file = options.credentials.currentFile();
  if (file !== undefined) {
    await bindMember(paths, file.member, config.name).catch((error: unknown) => {
      throw isSyscallError(error) ? fileSystemError(paths.root, 'use the data directory', error) : error;
    });
  }
  const hasJoined = self.fresh && self.joins === true;
  if (!hasJoined && config.clusterFile === undefined) {
    for (const line of flagConflictWarnings(config, booted)) log.warn(line);
  }
  const { machine, entries, ...rest } = booted;
  member = new RunningMember({ ...options, booted: rest }, { machine, entries });
  return member;
}

/**
 * Some startup steps cannot be interrupted. If one is still running `startGraceMs` after `stop`, this exits the
 * process, which is safe because every step tolerates a crash. Dispose the result when startup is complete.
 */
function limitStartAfterStop(log: Logger, stop: AbortSignal): DisposableStack {
  const limit = new DisposableStack();
  const exit = (): void => {
    log.info('stopped during a slow startup step');
    exitImmediately(0, log);
  };
  limit.use(addAbortListener(stop, () => limit.disposed || limit.use(setTimeout(exit, startGraceMs).unref())));
  return limit;
}
