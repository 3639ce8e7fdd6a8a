/**
 * Starts a member from a locked data directory: identity, image, log, then the boot counter. Owns that order, and the choice between repair
 * and refusal. A lost *image* is rebuilt (from a log that begins at 1, else from peers). A damaged *log* or identity is refused by file
 * name, and so is anything written by a later release. A refusal before step 5 leaves the directory unchanged.
 * Invariants: S2, S3, S6, S7, R13, R11.
 */

import { IMAGE_FORMAT } from '../state/image-meta.ts';
import type { Machine } from '../state/machine.ts';
import type { Entry, HardState, LogBase } from '../store/entry.ts';
import { decodeMembership, listNumberOf, type Membership } from '../store/membership.ts';
import { removeOtherGenerations } from './data-dir.ts';
import { DataDirError, fileSystemError, isFileSystemAnswer, rejoinRemedy } from './data-dir-error.ts';
import { type DataPaths, generationPaths, type MemberPaths, memberPaths } from './data-paths.ts';
import { DiskRepair } from './disk-repair.ts';
import { isThere, noSeam, readIfThere, type StepSeam } from './durable.ts';
import { fsLogDisk } from './fs-log-disk.ts';
import { type Identity, identityText, nextBoot, readIdentity, writeIdentity } from './identity.ts';
import { chooseImage, placeImage } from './image-choice.ts';
import { readImage, type WeighImage } from './image-directory.ts';
import { ImageThreads, type ThreadsFor } from './image-threads.ts';
import { ImagesAside } from './images-aside.ts';
import { KnownBoots } from './known-boots.ts';
import { refuseUnknownFormats } from './known-formats.ts';
import { KnownMarks } from './known-marks.ts';
import { lastRanHere, noteRunsHere } from './lock-holder.ts';
import type { LogDisk } from './log-disk.ts';
import { LogSuffix } from './log-suffix.ts';
import { MemberDisks } from './member-disks.ts';
import { refreshMembers } from './members-file.ts';
import { Ownership } from './ownership.ts';
import { replaceFile } from './replace-file.ts';
import { residentOf } from './resident.ts';
import type { SmallFile } from './scrub/small-files.ts';

export interface BootOptions {
  /** The members as the flags name them; used only if image, log and MEMBERS do not have them. */
  readonly initial?: Membership | undefined;
  readonly logs?: LogDisk;
  /** Checks that an image fits into memory before it is loaded. If it throws, the start ends with nothing changed. */
  readonly weigh?: WeighImage | undefined;
  /** Number of threads that help to read an image of so many bytes; none if this is missing. */
  readonly threadsFor?: ThreadsFor | undefined;
  /** Lines for the operator about damage and its repair. `urgent`: the machine needs attention. */
  readonly notice?: (line: string, urgent?: boolean) => void;
  /** Receives the named steps of a snapshot install, so that tests can stop there. */
  readonly seam?: StepSeam;
}

/** A member's state as loaded from its disks. */
export interface Booted {
  /** Includes this start's boot and token, which are on disk. */
  readonly identity: Identity;
  readonly hardState: HardState;
  readonly base: LogBase;
  readonly entries: readonly Entry[];
  /** At the image's applied index; empty if the image is new or lost. */
  readonly machine: Machine;
  /**
   * The members at the machine's applied index, or those in MEMBERS if that list is newer. If it has applied nothing, the log's first
   * configuration entry counts for it. The last resort is `initial`.
   */
  readonly membership: Membership;
  /** The image is lost and the log does not begin at 1: this member needs a snapshot from a peer. */
  readonly needsSnapshot: boolean;
  readonly knownBoots: KnownBoots;
  readonly marks: KnownMarks;
  readonly disks: MemberDisks;
  readonly repair: DiskRepair;
  /** This start found the image unusable. */
  readonly foundDamage: boolean;
}

/** The large parts. Only the node may keep them: it lets old entries go, and the state when a snapshot replaces it. */
export type BootedContent = Pick<Booted, 'machine' | 'entries'>;
export type BootedRest = Omit<Booted, keyof BootedContent>;

/** Opens the member in a directory locked by `lockDataDir`. Throws a `DataDirError` if it must not run. */
export async function bootMember(paths: DataPaths, options: BootOptions): Promise<Booted> {
  const opened: Opened = [];
  try {
    return await openMember(paths, options, opened);
  } catch (error) {
    for (const one of opened) await one.close();
    throw isFileSystemAnswer(error) ? fileSystemError(paths.member, 'open the member', error) : error;
  }
}

/** Open resources, to be closed if the start is refused. */
type Opened = { close(): Promise<void> }[];

async function openMember(paths: DataPaths, options: BootOptions, opened: Opened): Promise<Booted> {
  const notice = options.notice ?? (() => undefined);
  const logs = options.logs ?? fsLogDisk();
  const seam = options.seam ?? noSeam;
  const files = memberPaths(paths.member);

  // 1. Identity and file formats. Nothing changes before step 5, so a refusal has nothing to undo.
  const resident = await residentOf(paths);
  if (resident === undefined) throw new DataDirError('missing', paths.member, 'no member lives here');
  const before = resident.identity;
  // Only checked here, like MARKS below: damage must refuse the start before anything changes.
  await KnownBoots.open(files.peers);
  const generation = generationPaths(paths.member, before.generation);
  if (!(await isThere(generation.log))) {
    throw new DataDirError('missing', generation.log, `the log is gone; ${rejoinRemedy}`);
  }
  await refuseUnknownFormats(generation);

  // 2. The image, if it is intact. Its applied index proves how far the log reached.
  const threads = new ImageThreads(options.threadsFor);
  const found = await readImage(generation.image, before, options.weigh, threads);
  if (found.type === 'good') opened.push(found.image);

  // 3. The log, which must reach at least that far.
  const atLeast = found.type === 'good' ? found.machine.appliedIndex : 0;
  let log = await logs.open(generation.log, before, atLeast);
  opened.push({ close: () => log.wal.close() });
  for (const line of log.notices) notice(line);
  const { base, entries } = log.loaded;

  // 4. The image that fits the log, the members, and whether one of them could send a missing snapshot.
  const aside = await ImagesAside.beside(generation.image, base.index + entries.length, notice);
  const choice = await chooseImage(found, log.loaded, before, aside, options.weigh);
  const applied = choice.type === 'good' || choice.type === 'aside' ? choice.machine : undefined;
  const membership = newerOf(membershipOf(applied?.configuration, entries), resident.membership) ?? options.initial;
  if (membership === undefined) {
    const text =
      'neither the image, the log nor the file MEMBERS says who the members are; pass --initial-cluster once';
    throw new DataDirError('missing', paths.member, text);
  }
  const needsSnapshot = applied === undefined && base.index > 0;
  if (needsSnapshot && !membership.configuration.voters.some((id) => id !== before.memberId)) {
    const why = choice.type === 'lost' || choice.type === 'waiting' ? choice.why : '';
    const lost = `the image is lost (${why}), the log no longer begins at 1, and no other member can send one`;
    throw new DataDirError(
      'damaged',
      generation.image,
      `${lost}; nothing was changed: undo what happened to it, or restore a backup`,
    );
  }
  await KnownMarks.open(files.marks, before.memberId);

  // 5. The start. Its boot is on disk before anything else changes, and before any message is sent.
  const identity = nextBoot(before);
  await writeIdentity(files.identity, identity, { guard: () => assertUnchanged(paths, before) });
  const ownership = new Ownership(files.identity, identity, paths.root);
  const guard = ownership.assertOurs;
  // Read again, as an earlier process could add to both until now.
  const knownBoots = await KnownBoots.open(files.peers);
  const marks = await KnownMarks.open(files.marks, before.memberId);
  for (const guarded of [knownBoots, marks, aside]) guarded.guard = guard;
  // An earlier process that may still live is fenced off only now that IDENTITY tells it so: else it would acknowledge lost writes.
  if (before.boot > 0 && !(await lastRanHere(paths))) {
    await log.wal.close();
    await guard();
    log = await logs.open(generation.log, before, atLeast, true);
    if (log.loaded.base.index !== base.index) throw writtenElsewhere(paths);
  }
  await noteRunsHere(paths);
  await marks.save();
  const warning = await refreshMembers(files.members, membership, guard);
  if (warning !== undefined) notice(warning);
  await guard();
  const { image, machine, line } = await placeImage(choice, generation.image, identity, log.loaded, aside);
  if (!opened.includes(image)) opened.push(image);
  if (line !== undefined) notice(line);
  if (choice.type === 'lost' && choice.diskFails) notice(diskFails(generation.image), true);
  if (applied !== undefined) {
    aside.writtenUpTo(applied.appliedIndex);
    // Kept while the image is lost: the remains of an install may be the last copy of the state.
    for (const path of await removeOtherGenerations(paths.member, identity.generation, guard)) {
      notice(`${path}: removed, left over from an install of a snapshot or from a repair`);
    }
  }
  const imageFormat = 'format' in choice ? choice.format : IMAGE_FORMAT;
  const current = { wal: log.wal, suffix: new LogSuffix(log.loaded, machine.appliedIndex), image, imageFormat };
  const disks = new MemberDisks({ paths, identity, ownership, membership, aside, logs, notice, seam }, current);
  const repair = new DiskRepair(disks, paths, await smallFilesOf(files, { disks, knownBoots, marks }));
  const foundDamage = found.type === 'lost';
  return { identity, ...log.loaded, machine, membership, needsSnapshot, knownBoots, marks, disks, repair, foundDamage };
}

async function smallFilesOf(
  files: MemberPaths,
  { disks, knownBoots, marks }: Pick<Booted, 'disks' | 'knownBoots' | 'marks'>,
): Promise<SmallFile[]> {
  const forced = (await readIfThere(files.forced))?.toString();
  return [
    { path: files.identity, title: 'identity', rewrite: () => disks.rewriteIdentity() },
    { path: files.peers, title: 'peers', rewrite: () => knownBoots.rewrite() },
    { path: files.marks, title: 'marks', rewrite: () => marks.rewrite() },
    { path: files.members, title: 'members', rewrite: () => disks.rewriteMembers() },
    ...(forced === undefined ? [] : [{ path: files.forced, rewrite: () => replaceFile(files.forced, forced) }]),
  ];
}

/** An earlier process that still lives may have installed a snapshot or raised the format since this one read IDENTITY. */
async function assertUnchanged(paths: DataPaths, before: Identity): Promise<void> {
  const found = await readIdentity(memberPaths(paths.member).identity);
  if (identityText(found) !== identityText(before)) throw writtenElsewhere(paths);
}

function writtenElsewhere(paths: DataPaths): DataDirError {
  return new DataDirError('locked', paths.root, 'a process on another machine has just written to it; start again');
}

function diskFails(path: string): string {
  return `${path}: THE DISK FAILED TO READ IT; look at the kernel log, and replace the disk before it takes the log as well`;
}

/** The image may be of a time before this member was added, or empty; MEMBERS is written at every change. */
function newerOf(state: Membership | undefined, file: Membership | undefined): Membership | undefined {
  return state === undefined || (file !== undefined && listNumberOf(file) > listNumberOf(state)) ? file : state;
}

/** From the last applied configuration entry, or else from the first one in the log. */
function membershipOf(state: Uint8Array | undefined, entries: readonly Entry[]): Membership | undefined {
  const payload = state?.length ? state : entries.find(({ kind }) => kind === 'configuration')?.payload;
  return payload === undefined ? undefined : decodeMembership(payload);
}
