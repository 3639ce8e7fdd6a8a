/**
 * Runs a member from its configuration to its exit code. The startup sequence is here; `RunningMember` takes over once
 * the state is loaded. This folder connects the deterministic `Node` to real disks, sockets and timers.
 */

import { setImmediate as nextIteration } from 'node:timers/promises';
import { emptyLog, initialLog } from '../core/raft/confchange/bootstrap.ts';
import { encodeMembership } from '../core/raft/confchange/membership.ts';
import { Scheduler } from '../platform/scheduler.ts';
import { bootMember } from '../storage/boot.ts';
import { DataDirError, fileSystemError, isSyscallError } from '../storage/datadir/error.ts';
import { inspectDataDir } from '../storage/datadir/inspect.ts';
import { DataDirChanged, DataDirWatch } from '../storage/datadir/late-volume.ts';
import { isCopiedDirectory } from '../storage/datadir/location.ts';
import { lockDataDir } from '../storage/datadir/lock.ts';
import { createMember } from '../storage/datadir/member.ts';
import { checkNotMigrating, isMigrating, unmarkMigration } from '../storage/datadir/migration-marker.ts';
import { dataPaths } from '../storage/datadir/paths.ts';
import { recordForced } from '../storage/force-new-cluster.ts';
import { fsWalProvider } from '../storage/wal/fs-wal.ts';
import { TlsConfigError } from '../transport/tls/settings.ts';
import { loadTypes } from './api/wire/codec.ts';
import { handleForceNewCluster } from './bootstrap/force-new-cluster.ts';
import { resolveInitialCluster } from './bootstrap/initial-cluster.ts';
import { joinCluster } from './bootstrap/join.ts';
import {
  checkBootstrapFlags,
  checkCanParticipate,
  checkName,
  flagConflictWarnings,
  foundingMember,
  type NewMember,
  type RestartingMember,
  restartingMember,
} from './bootstrap/membership.ts';
import { checkFitsInMemory } from './bootstrap/memory-estimate.ts';
import type { ClusterFileConfig } from './config/cluster-file.ts';
import type { MemberConfig } from './config/config.ts';
import { bindMember } from './enrollment/binding.ts';
import { isUnusableData, prepareDataDir, recordServing } from './enrollment/data-dir.ts';
import type { Logger } from './log/logger.ts';
import { RecentLines } from './log/recent-lines.ts';
import { loadCredentials } from './network/credentials.ts';
import { checkAllPorts, checkClientPorts } from './network/listen.ts';
import { openPeerPort } from './network/peer-port.ts';
import { exitImmediately } from './process/exit.ts';
import { setCompilerFlags, setMemoryFlags } from './process/v8-flags.ts';
import { RunningMember, type RunningMemberDeps } from './running-member.ts';
import { StartupError } from './startup-error.ts';

/** Time that the current startup step may still take after a shutdown request. */
const startGraceMs = 4_000;

/**
 * Runs until `stop` or a fatal error, and resolves with the exit code. Never rejects. Calls `ready` once the member
 * serves clients, or follows a leader and only a shortage keeps it from serving.
 */
export async function runMember(
  config: MemberConfig,
  baseLog: Logger,
  stop: AbortSignal,
  ready: RunningMemberDeps['ready'] = () => undefined,
): Promise<number> {
  const recentLines = new RecentLines();
  const log = recentLines.wrap(baseLog);
  try {
    const scheduler = new Scheduler();
    const credentials = await loadCredentials(config, log.child('tls'), scheduler);
    const options = { config, log, recentLines, ready, credentials, scheduler };
    return await serveCurrentData(options, stop).finally(() => credentials.close());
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

type StartOptions = Omit<RunningMemberDeps, 'booted' | 'peerPort' | 'lock' | 'isCopy'>;

/** Starts again whenever a volume is mounted while the member waits for its peers. */
async function serveCurrentData(options: StartOptions, stop: AbortSignal): Promise<number> {
  const { clusterFile, dataDir } = options.config;
  for (;;) {
    try {
      return await (clusterFile === undefined
        ? startAndServe(options, stop)
        : enrollAndServe(options, clusterFile, stop));
    } catch (error) {
      if (!(error instanceof DataDirChanged)) throw error;
      options.log.warn(`the contents of ${dataDir} have changed, as when a volume is mounted late; starting again`);
    }
  }
}

/** With a cluster file, a member whose data turns out to be unusable enrolls again, under a new ID. */
async function enrollAndServe(options: StartOptions, file: ClusterFileConfig, stop: AbortSignal): Promise<number> {
  const { config, log, credentials } = options;
  const paths = dataPaths(config.dataDir);
  const dataDirOptions = { config, file, acceptor: credentials.peerAcceptor, log };
  const ready: StartOptions['ready'] = (...args) =>
    void recordServing(dataDirOptions).then(() => options.ready(...args));
  let damage: DataDirError | undefined;
  let hasRun = false;
  for (;;) {
    // The secret may have been rotated since the start.
    const current = { ...dataDirOptions, file: { ...file, contents: credentials.currentFile() ?? file.contents } };
    const result = await limitAfterStop(log, stop, () => prepareDataDir(current, damage, stop));
    if (result === 'removed') {
      if (hasRun) return 0;
      const remedy = `to let it rejoin, run \`leasectl member add ${file.name} --peer-urls=${file.url}\`, and start it again`;
      throw new StartupError(`--name: an operator has removed ${file.name} from the cluster; ${remedy}`);
    }
    damage = undefined;
    try {
      const code = await startAndServe({ ...options, ready }, stop);
      if (code !== 0 || stop.aborted) return code;
      hasRun = true;
    } catch (error) {
      // A disk that damages new files at once would only fill up with them.
      if (result === 'created' || !isUnusableData(error, paths)) throw error;
      damage = error;
    }
  }
}

function startAndServe(options: StartOptions, stop: AbortSignal): Promise<number> {
  return limitAfterStop(options.log, stop, (started) => openAndServe(options, stop, started));
}

/** Gives `step` only the grace period after `stop`, until it ends or aborts `started`. */
async function limitAfterStop<T>(
  log: Logger,
  stop: AbortSignal,
  step: (started: AbortController) => Promise<T>,
): Promise<T> {
  const started = new AbortController();
  stop.addEventListener('abort', () => exitAfterGracePeriod(log, started.signal), { signal: started.signal });
  return await step(started).finally(() => started.abort());
}

/** Aborts `started` once the member is loaded. */
async function openAndServe(options: StartOptions, stop: AbortSignal, started: AbortController): Promise<number> {
  const { config, log, credentials } = options;
  const paths = dataPaths(config.dataDir);
  // 1. Determine the identity. With an empty directory, invalid flags fail here, before anything is opened or created.
  const watch = new DataDirWatch(paths);
  const stored = await handleForceNewCluster(options, await inspectDataDir(paths), stop);
  const self =
    stored === undefined
      ? await watch.during(stop, (signal) => bootstrap(options, signal))
      : restartingMember(config, stored);
  const isMigrated = stored?.identity.boot === 0 && (await isMigrating(paths));
  // Node compiles its socket modules on first use, which is slow. Yield between the following steps, so that the event
  // loop is never blocked for long.
  await nextIteration();
  // 2. Check ports before creating files, so that a port conflict leaves nothing behind.
  const peerPort = await openPeerPort(config, self, credentials.peerAcceptor, log.child('peer'));
  try {
    credentials.watchMembers(peerPort.setListed);
    await checkClientPorts(config);
    await nextIteration();
    stop.throwIfAborted();
    // 3. With an empty directory, query the peers first. If they know this member, it has lost the record of its votes
    // and the entries that it acknowledged, and must not start under the same ID. A migrated member queries them too:
    // only those with the same state have the IDs that it looks for.
    if (self.fresh ? self.joins !== true : isMigrated) await watch.during(stop, (signal) => peerPort.meetAll(signal));
    // 4. Lock the directory.
    const lock = await lockDataDir(paths);
    try {
      stop.throwIfAborted();
      if (self.fresh) {
        // A migration may have begun while this member waited for its peers.
        await checkNotMigrating(paths);
        const { membership } = self;
        const initial = self.joins === true ? emptyLog : initialLog(encodeMembership(membership));
        await createMember(paths, { identity: self, membership, initial });
      }
      await unmarkMigration(paths);
      await recordForced(paths, config.forceNewCluster);
      stop.throwIfAborted();
      // 5. Record this boot, and load the backend and the WAL.
      const member = await loadMember(
        { ...options, peerPort, lock, isCopy: await isCopiedDirectory(paths) },
        self,
        stop,
      );
      started.abort();
      return await member.run(stop);
    } finally {
      await lock.release();
    }
  } finally {
    await peerPort.peers.close();
  }
}

/**
 * This is a separate function so that no variable of a suspended async function retains the loaded state, which must be
 * freed when a snapshot replaces it.
 */
async function loadMember(
  options: Omit<RunningMemberDeps, 'booted'>,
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
  loadTypes();
  // Yield first, because constructing the member is slow.
  await nextIteration();
  if (stop.aborted) {
    await booted.storage.close();
    stop.throwIfAborted();
  }
  setMemoryFlags();
  setCompilerFlags();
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
 * Determines a new member's identity. A discovery service registers the member for good, so ports are checked first.
 */
async function bootstrap({ config, credentials, log }: StartOptions, stop: AbortSignal): Promise<NewMember> {
  if (config.clusterFile !== undefined) {
    throw new StartupError('--data-dir: it was emptied during the start; start again');
  }
  checkBootstrapFlags(config);
  if (config.discovery !== undefined) await checkAllPorts(config);
  if (config.initialClusterState === 'existing') return joinCluster(config, credentials.peerAcceptor, log, stop);
  return foundingMember(await resolveInitialCluster(config, log, stop));
}

/** Exits if startup outlasts the grace period. This is safe, because every startup step tolerates a crash. */
function exitAfterGracePeriod(log: Logger, started: AbortSignal): void {
  if (started.aborted) return;
  const timer = setTimeout(() => {
    log.info('stopped during a slow startup step');
    exitImmediately(0, log);
  }, startGraceMs);
  timer.unref();
  started.addEventListener('abort', () => clearTimeout(timer));
}
