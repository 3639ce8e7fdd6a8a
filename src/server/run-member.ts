/** Runs one member, from its configuration to its exit code. Owns the order of the start, the wiring, and the exit. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { bootMember } from '../disk/boot.ts';
import { createMember } from '../disk/data-dir.ts';
import { DataDirError } from '../disk/data-dir-error.ts';
import { dataPaths } from '../disk/data-paths.ts';
import { fsLogDisk } from '../disk/fs-log-disk.ts';
import { lockDataDir } from '../disk/lock.ts';
import { noteForced } from '../disk/new-cluster.ts';
import { residentOf } from '../disk/resident.ts';
import type { MemberConfig } from '../ops/config.ts';
import { endAtOnce } from '../ops/end-process.ts';
import type { Log } from '../ops/log.ts';
import { RecentLines } from '../ops/recent-lines.ts';
import { setMemoryFlags } from '../ops/v8-flags.ts';
import { emptyLog, initialLog } from '../raft/membership.ts';
import { encodeMembership } from '../store/membership.ts';
import { TlsMistake } from '../tls/settings.ts';
import { type Doors, openDoors } from './doors.ts';
import { firstMembers } from './first-members.ts';
import { forceNewCluster } from './forcing.ts';
import { refuseTooLarge, threadsFor } from './image-weight.ts';
import { joiningOf } from './joining.ts';
import {
  type Beginning,
  beginningOf,
  checkBeginning,
  checkStanding,
  disagreements,
  knownOf,
  type Returning,
} from './membership.ts';
import { openPeers } from './peer-port.ts';
import { checkClientPorts, checkPeerPorts } from './port-check.ts';
import { loadTypes, prepareDuringLongStart, prepareMessages } from './preparing.ts';
import { RunningMember, type RunningMemberParts } from './running-member.ts';
import { StartFailure } from './start-failure.ts';

/** Time limit for the current step of the start after a request to stop. */
const startGraceMs = 4_000;

/** Runs until `stop` or a fatal error. Resolves with the process's exit code; never rejects. `ready`: see `RunningMember`. */
export async function runMember(
  config: MemberConfig,
  given: Log,
  stop: AbortSignal,
  ready: () => void = () => undefined,
): Promise<number> {
  const recent = new RecentLines();
  const log = recent.noting(given);
  try {
    return await run({ config, log, recent, ready }, stop);
  } catch (error) {
    if (stop.aborted && error === stop.reason) {
      log.info('stopped before it had started');
      return 0;
    }
    const expected = error instanceof StartFailure || error instanceof DataDirError || error instanceof TlsMistake;
    process.stderr.write(
      `leasehold: ${expected ? error.message : error instanceof Error ? (error.stack ?? error.message) : String(error)}\n`,
    );
    return 1;
  }
}

type Given = Pick<RunningMemberParts, 'config' | 'log' | 'recent' | 'ready'>;

async function run(given: Given, stop: AbortSignal): Promise<number> {
  const doors = await openDoors(given.config, given.log.part('tls'));
  try {
    return await runBehind(doors, given, stop);
  } finally {
    doors.close();
  }
}

async function runBehind(doors: Doors, given: Given, stop: AbortSignal): Promise<number> {
  const { config, log } = given;
  const started = new AbortController();
  stop.addEventListener('abort', () => endInTime(log, started.signal));
  const paths = dataPaths(config.dataDir);
  // 1. Identity. For an empty directory the flags decide it, and a mistake in them ends the start before anything is opened or made.
  const resident = await forceNewCluster(config, await residentOf(paths), log);
  const known = resident === undefined ? await begin(config, doors, log, stop) : knownOf(config, resident);
  // Node compiles its modules for sockets at their first use: the steps that follow get a turn each.
  await nextTurn();
  // 2. Ports before files: a port in use must leave nothing behind.
  const peerPort = await openPeers(config, known, doors.members, log.part('peer'));
  try {
    await checkClientPorts(config);
    await nextTurn();
    stop.throwIfAborted();
    // 3. An empty directory asks the other members first. A member that they know must not return without its data, nor leave a trace.
    if (known.fresh && known.joins !== true) await peerPort.askBeforeFirstStart(known.membership, stop);
    // 4. Lock the directory.
    const lock = await lockDataDir(paths);
    try {
      stop.throwIfAborted();
      if (known.fresh) {
        const { membership } = known;
        const initial = known.joins === true ? emptyLog : initialLog(encodeMembership(membership));
        await createMember(paths, { identity: known, membership, initial });
      }
      await noteForced(paths, config.forceNewCluster);
      stop.throwIfAborted();
      // 5. Identity, boot counter, image, log.
      const member = await bootedMember({ ...given, peerPort, doors }, known, stop);
      started.abort();
      return await member.run(stop);
    } finally {
      await lock.release();
    }
  } finally {
    await peerPort.peers.close();
  }
}

/** A function of its own, as a variable of one that still waits would keep the loaded state in memory. */
async function bootedMember(
  parts: Omit<RunningMemberParts, 'booted'>,
  known: Beginning | Returning,
  stop: AbortSignal,
): Promise<RunningMember> {
  const { config, log } = parts;
  const paths = dataPaths(config.dataDir);
  let member: RunningMember | undefined;
  const logs = fsLogDisk({ onSpaceLow: () => void member?.space.measure() });
  const notice = (line: string, urgent = false): void => log[urgent ? 'error' : 'warn'](line);
  void prepareDuringLongStart(stop);
  const booted = await bootMember(paths, {
    initial: known.membership,
    logs,
    weigh: refuseTooLarge,
    threadsFor,
    notice,
  });
  await loadTypes(stop);
  // To make the member takes a long turn by itself.
  await nextTurn();
  if (stop.aborted) {
    await booted.disks.close();
    stop.throwIfAborted();
  }
  setMemoryFlags();
  checkStanding(paths.root, booted);
  if (!known.fresh || known.joins !== true) for (const line of disagreements(config, booted)) log.warn(line);
  const ready = (): void => {
    parts.ready();
    void prepareMessages(stop);
  };
  const { machine, entries, ...rest } = booted;
  member = new RunningMember({ ...parts, booted: rest, ready }, { machine, entries });
  return member;
}

/** Discovery announces this member, so ports are checked first. */
async function begin(config: MemberConfig, doors: Doors, log: Log, stop: AbortSignal): Promise<Beginning> {
  checkBeginning(config);
  if (config.discovery !== undefined) {
    await checkPeerPorts(config);
    await checkClientPorts(config);
  }
  if (config.initialClusterState === 'existing') return joiningOf(config, doors.members, log, stop);
  return beginningOf(await firstMembers(config, log, stop));
}

/** Each step of the start may be interrupted anywhere, as by power loss; slow ones are. */
function endInTime(log: Log, started: AbortSignal): void {
  if (started.aborted) return;
  const cut = setTimeout(() => {
    log.info('stopped while it was starting');
    endAtOnce(0, log);
  }, startGraceMs);
  cut.unref();
  started.addEventListener('abort', () => clearTimeout(cut));
}
