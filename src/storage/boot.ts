/**
 * Opens a member's locked data directory: reads the identity, the backend and the WAL, and then increments the boot
 * counter. A lost backend is rebuilt from the WAL if that begins at index 1, and otherwise from a peer. A damaged WAL
 * or identity, or data from a newer release, fails the start with an error that names the file.
 * `datadir/paths.ts` describes the files, such as IDENTITY, MEMBERS and PEERS.
 *
 * Steps 1 to 4 of `openMember` decide whether the member can start. They change no data, so a failure has nothing to
 * undo. Opening does write to files, however: LevelDB updates its own, and the WAL repairs its end after a crash.
 * Step 5 records the new boot, and only the later steps act on the decisions.
 * Invariants: S2 (corrupt data is never used), S3 (corrupt members are repaired or stop), S6 (wrong data directories
 * are rejected), S7 (data is kept until durably replaced), R13 (no participation after data loss), R11 (atomic snapshot
 * installation), D5 (formats are declared before use).
 */

import { randomInt } from 'node:crypto';
import { decodeMembership, type Membership, membershipVersion } from '../core/raft/confchange/membership.ts';
import type { Entry } from '../core/raft/entry.ts';
import type { LoadedLog } from '../core/raft/wal.ts';
import { StateMachine } from '../core/state/state-machine.ts';
import { Scheduler } from '../platform/scheduler.ts';
import { activateBackend, chooseBackend } from './backend/choose.ts';
import { peekMeta } from './backend/leveldb/peek-meta.ts';
import { type CapacityCheck, readBackend } from './backend/open.ts';
import { checkOwnerFormat } from './backend/owner-file.ts';
import { BackendQuarantine } from './backend/quarantine.ts';
import { DataDirError, fileSystemError, isSyscallError, rejoinRemedy } from './datadir/error.ts';
import { formatIdentity, type Identity, nextBoot, readIdentity, writeIdentity } from './datadir/identity.ts';
import { inspectDataDir } from './datadir/inspect.ts';
import { KnownBoots } from './datadir/known-boots.ts';
import { lastRanHere, recordKernelBoot } from './datadir/lock-holder.ts';
import { removeOtherGenerations } from './datadir/member.ts';
import { refreshMembers } from './datadir/members-file.ts';
import { Ownership } from './datadir/ownership.ts';
import {
  type DataPaths,
  type GenerationPaths,
  generationPaths,
  type MemberPaths,
  memberPaths,
} from './datadir/paths.ts';
import { PeerSecretsFile } from './datadir/peer-secrets.ts';
import { noHook, pathExists, readIfExists, type StepHook } from './fs/durable.ts';
import { replaceFile } from './fs/replace-file.ts';
import { DiskRepair } from './repair.ts';
import type { SmallFile } from './scrub/small-files.ts';
import { MemberStorage } from './storage.ts';
import { FsWal, type WalProvider } from './wal/fs-wal.ts';
import { LogSuffix } from './wal/log-suffix.ts';
import { checkWalFormat } from './wal/open.ts';

export interface BootOptions {
  /** The membership from the flags. Used only if the backend, the WAL and MEMBERS have none. */
  readonly initial?: Membership | undefined;
  /** A member that will serve must pass its own. */
  readonly scheduler?: Scheduler;
  readonly walProvider?: WalProvider;
  /**
   * Checks that the backend fits in memory before it is loaded. If it throws, startup fails without changing anything.
   */
  readonly checkMemory?: CapacityCheck | undefined;
  /** Logs messages about damage and its repair. `urgent` means that the machine needs an operator's attention. */
  readonly notice?: (message: string, urgent?: boolean) => void;
  /** Receives the named steps of a snapshot install, so that tests can stop there. */
  readonly hook?: StepHook;
}

/** A member's state as loaded from disk. */
export interface BootResult extends LoadedLog {
  /** Includes this start's boot number and random boot token, which are already on disk. */
  readonly identity: Identity;
  /** At the backend's applied index; empty if the backend is new or lost. */
  readonly machine: StateMachine;
  /**
   * The membership at the applied index (or from the first configuration entry, if nothing was applied), unless MEMBERS
   * is newer. Falls back to `initial`.
   */
  readonly membership: Membership;
  /** The backend is lost and the log does not begin at 1: this member needs a snapshot from a peer. */
  readonly needsSnapshot: boolean;
  readonly knownBoots: KnownBoots;
  readonly secrets: PeerSecretsFile;
  readonly storage: MemberStorage;
  readonly repair: DiskRepair;
  /** This start found the backend unusable. */
  readonly foundDamage: boolean;
  /** How this member's history conflicts with its cluster's, if an earlier run found that it does. */
  readonly divergence: string | undefined;
}

/**
 * The large parts of the result. Only the node may retain them, so that they are freed when it trims the log or
 * installs a snapshot.
 */
export type BootState = Pick<BootResult, 'machine' | 'entries'>;
export type BootResources = Omit<BootResult, keyof BootState>;

/** Opens the member in a directory locked by `lockDataDir`. Throws a `DataDirError` if it must not run. */
export async function bootMember(paths: DataPaths, options: BootOptions): Promise<BootResult> {
  const opened: OpenResources = [];
  try {
    return await openMember(paths, options, opened);
  } catch (error) {
    for (const resource of opened) await resource.close();
    throw isSyscallError(error) ? fileSystemError(paths.member, 'open the member', error) : error;
  }
}

/** Resources to close if startup fails. */
type OpenResources = { close(): Promise<void> }[];

async function openMember(paths: DataPaths, options: BootOptions, opened: OpenResources): Promise<BootResult> {
  const { notice = () => undefined, walProvider = FsWal, hook = noHook, scheduler = new Scheduler() } = options;
  const files = memberPaths(paths.member);

  // 1. Check the identity and the file formats.
  const existing = await inspectDataDir(paths);
  if (existing === undefined) throw new DataDirError('missing', paths.member, 'no member found');
  const previous = existing.identity;
  // PEERS is read here, and the peer secrets in step 4, only so that damage to them fails the start before anything
  // changes.
  await KnownBoots.open(files.peers);
  const generation = generationPaths(paths.member, previous.generation);
  if (!(await pathExists(generation.log))) {
    throw new DataDirError('missing', generation.log, `the WAL is missing; ${rejoinRemedy}`);
  }
  await checkFormats(generation, scheduler);

  // 2. Load the backend, if it is intact. Its applied index proves how far the log reached.
  const found = await readBackend(generation.backend, previous, scheduler, options.checkMemory);
  if (found.type === 'intact') opened.push(found.backend);

  // 3. Open the WAL, which must reach at least that far.
  const lastAtLeast = found.type === 'intact' ? found.machine.appliedIndex : 0;
  let log = await walProvider.open(generation.log, { identity: previous, scheduler, lastAtLeast });
  opened.push({ close: () => log.wal.close() });
  if (log.droppedTornGroup) {
    notice(`${generation.log}: the last write was torn and is dropped; nothing in it was acknowledged`);
  }
  const { base, entries } = log.loaded;

  // 4. Choose a backend that matches the WAL, find the membership, and check that a peer could send a snapshot if one
  //    is needed. The *quarantine* holds backends that earlier starts found unusable. One of them may be usable again.
  const lastIndex = base.index + entries.length;
  const quarantine = await BackendQuarantine.open(generation.backend, lastIndex, notice);
  // The choice     Meaning                                                  The state comes from
  // intact         the current backend fits the WAL                         that backend
  // quarantined    it does not, but a quarantined one does                  the quarantined backend
  // lost           it is missing or unusable, and is replaced               the WAL if complete, or else a peer
  // waiting        it is empty, and the WAL no longer begins at index 1     a peer
  const choice = await chooseBackend(found, log.loaded, previous, quarantine, scheduler, options.checkMemory);
  const loadedState = choice.type === 'intact' || choice.type === 'quarantined' ? choice.machine : undefined;
  const membership =
    newerMembership(findMembership(loadedState?.configuration, entries), existing.membership) ?? options.initial;
  if (membership === undefined) {
    const text = 'no member list found in the backend, the WAL or the MEMBERS file; pass --initial-cluster once';
    throw new DataDirError('missing', paths.member, text);
  }
  const needsSnapshot = loadedState === undefined && base.index > 0;
  if (needsSnapshot && !membership.configuration.voters.some((id) => id !== previous.memberId)) {
    const reason = choice.type === 'lost' || choice.type === 'waiting' ? choice.reason : '';
    const lost = `the backend is lost (${reason}), the log no longer begins at 1, and no other member can send one`;
    const remedy = 'nothing was changed: repair its files, or restore a backup';
    throw new DataDirError('damaged', generation.backend, `${lost}; ${remedy}`);
  }
  await PeerSecretsFile.open(files.secrets, previous.memberId);

  // 5. Record the new boot, and at least this release's base data format, before anything else changes or is sent.
  const identity = nextBoot(previous);
  await writeIdentity(files.identity, identity, { assertOwned: () => assertUnchanged(paths, previous) });
  // A process that takes the directory over writes its own boot to IDENTITY. `assertOwned` rejects from then on.
  const ownership = new Ownership(files.identity, identity, paths.root);
  const { assertOwned } = ownership;
  // Read both files again, because a previous process could have updated them until now.
  const knownBoots = await KnownBoots.open(files.peers);
  const secrets = await PeerSecretsFile.open(files.secrets, previous.memberId);
  for (const writer of [knownBoots, secrets, quarantine]) writer.assertOwned = assertOwned;

  // 6. If the member last ran on another host, the lock does not prove that its process has exited. Fence that process
  //    off by replacing the segment files that it has open. IDENTITY was written first, so that the process stops
  //    acknowledging its writes.
  if (previous.boot > 0 && !(await lastRanHere(paths))) {
    await log.wal.close();
    await assertOwned();
    log = await walProvider.open(generation.log, { identity: previous, scheduler, lastAtLeast, shouldFence: true });
    // Entries that it has added since step 3 are now in `log`. But if it has trimmed the log, `choice` may not fit.
    if (log.loaded.base.index !== base.index) throw concurrentWriteError(paths);
  }
  // This notes which run of the operating system this is, for the next start's `lastRanHere`.
  await recordKernelBoot(paths);

  // 7. Bring the small files and the backend into the state that step 4 has chosen.
  await secrets.saveIfNew();
  const warning = await refreshMembers(files.members, membership, assertOwned);
  if (warning !== undefined) notice(warning);
  await assertOwned();
  const { backend, message } = await activateBackend(
    choice,
    generation.backend,
    identity,
    log.loaded,
    quarantine,
    scheduler,
  );
  if (!opened.includes(backend)) opened.push(backend);
  if (message !== undefined) notice(message);
  if (choice.type === 'lost' && choice.isDiskFailure) notice(diskFailureMessage(generation.backend), true);
  if (loadedState !== undefined) {
    // The backend is durable up to this index, as after a write. The quarantine deletes its own if none can be newer.
    quarantine.onBackendWritten(loadedState.appliedIndex);
    // Other generations are kept while the backend is lost, because an interrupted install may hold the last copy of
    // the state.
    for (const path of await removeOtherGenerations(paths.member, identity.generation, assertOwned)) {
      notice(`${path}: removed, left over from an install of a snapshot or from a repair`);
    }
  }

  // 8. Assemble the result.
  const machine = loadedState ?? new StateMachine(randomInt(2 ** 32));
  const current = { wal: log.wal, suffix: new LogSuffix(log.loaded, machine.appliedIndex), backend };
  const storage = new MemberStorage(
    { paths, identity, ownership, membership, quarantine, scheduler, walProvider, notice, hook },
    current,
  );
  const repair = new DiskRepair(storage, paths, await listSmallFiles(files, { storage, knownBoots, secrets }));
  return {
    identity,
    ...log.loaded,
    machine,
    membership,
    needsSnapshot,
    knownBoots,
    secrets,
    storage,
    repair,
    foundDamage: found.type === 'lost',
    divergence: existing.divergence,
  };
}

/**
 * Throws if the WAL or the backend is in an unknown format. This must precede opening them, which writes to both:
 * another release can read such data, so not a byte of it may change (D5, S7). Ignores damage.
 */
async function checkFormats({ backend, log }: GenerationPaths, scheduler: Scheduler): Promise<void> {
  await checkOwnerFormat(backend);
  // Opening the backend reports a missing directory or a failing disk.
  const meta = await peekMeta(backend, scheduler).catch(() => undefined);
  if (meta?.type === 'unknown') throw new DataDirError('format', backend, meta.message);
  await checkWalFormat(log);
}

/**
 * Lists the files beside the WAL and the backend, each with the way in which `DiskRepair` rewrites it from memory. A
 * scrub expects `title` in a file's first line. The files without one are markers, which only have to exist.
 */
async function listSmallFiles(
  files: MemberPaths,
  { storage, knownBoots, secrets }: Pick<BootResult, 'storage' | 'knownBoots' | 'secrets'>,
): Promise<SmallFile[]> {
  const unchanging: SmallFile[] = [];
  for (const path of [files.forced, files.cluster]) {
    const text = (await readIfExists(path))?.toString();
    if (text !== undefined) unchanging.push({ path, rewrite: () => replaceFile(path, text) });
  }
  return [
    { path: files.identity, title: 'identity', rewrite: () => storage.rewriteIdentity() },
    { path: files.peers, title: 'peers', rewrite: () => knownBoots.rewrite() },
    // `marks` is the stored name of the secrets with which peers authenticate.
    { path: files.secrets, title: 'marks', rewrite: () => secrets.rewrite() },
    { path: files.members, title: 'members', rewrite: () => storage.rewriteMembers() },
    ...unchanging,
  ];
}

/**
 * A previous process that is still running may have installed a snapshot or raised the format since this one read
 * IDENTITY.
 */
async function assertUnchanged(paths: DataPaths, previous: Identity): Promise<void> {
  const found = await readIdentity(memberPaths(paths.member).identity);
  if (formatIdentity(found) !== formatIdentity(previous)) throw concurrentWriteError(paths);
}

function concurrentWriteError(paths: DataPaths): DataDirError {
  return new DataDirError('locked', paths.root, 'a process on another machine has just written to it; start again');
}

function diskFailureMessage(path: string): string {
  return `${path}: disk read error; check the kernel log, and replace the disk before the WAL is damaged too`;
}

/** Returns the membership in effect, which is the last one in the log, committed or not. */
export function latestMembership({ entries, membership }: Pick<BootResult, 'entries' | 'membership'>): Membership {
  const last = entries.findLast(({ kind }) => kind === 'configuration');
  return (last && decodeMembership(last.payload)) ?? membership;
}

/**
 * Returns the newer membership. The backend may be empty or predate this member's addition, whereas MEMBERS is written
 * at every change.
 */
function newerMembership(state: Membership | undefined, file: Membership | undefined): Membership | undefined {
  if (state === undefined || file === undefined) return state ?? file;
  return membershipVersion(file) > membershipVersion(state) ? file : state;
}

/** Decodes the last applied configuration entry, or else the first one in the log. */
function findMembership(applied: Uint8Array | undefined, entries: readonly Entry[]): Membership | undefined {
  const payload = applied?.length ? applied : entries.find(({ kind }) => kind === 'configuration')?.payload;
  return payload === undefined ? undefined : decodeMembership(payload);
}
