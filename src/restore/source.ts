/**
 * Tells what a source is, and opens it: a snapshot of etcd or of leasehold, the data directory of etcd, or that of a stopped member of
 * leasehold. Owns the refusals that depend on the kind. Only reads.
 */
import { randomInt } from 'node:crypto';
import { realpathSync, statSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { dataPaths, memberPaths } from '../disk/data-paths.ts';
import { isThere } from '../disk/durable.ts';
import { hasHash, isHashed, type OpenFile, openFile } from '../disk/open-file.ts';
import { EtcdFile, EtcdFileDamage, isEtcdFile } from '../etcd-file/reader.ts';
import { EtcdState } from '../etcd-file/state.ts';
import { lockingProcess } from '../platform/file-locks.ts';
import { type Contents, MachineContents, withoutAuth } from './contents.ts';
import { type MemberState, readMember, readSnapshotFile } from './member-source.ts';
import { RestoreMistake } from './mistake.ts';
import type { Progress } from './progress.ts';

export interface Source {
  /** As in "restored from …". */
  readonly what: string;
  readonly contents: Contents;
  /** Lines for the operator. */
  readonly notes: readonly string[];
}

export interface SourceOptions {
  /** Takes a file of etcd without a hash at its end. */
  readonly skipHashCheck: boolean;
  /** Leaves users and roles behind. */
  readonly withoutUsers: boolean;
  /** Room for a copy of a member, on the disk of the new one. */
  readonly scratch: string;
  readonly progress: Progress;
}

/** The real path of a source. Throws if there is nothing. */
export function placeOfSource(path: string): string {
  try {
    return realpathSync(path);
  } catch (error) {
    const code = error instanceof Error && 'code' in error ? String(error.code) : String(error);
    throw new RestoreMistake(`${path}: cannot be read (${code}); name a snapshot file or a data directory`);
  }
}

/** Whether this is the data directory of a member, of leasehold or etcd. */
export async function holdsMember(root: string): Promise<boolean> {
  const { member } = dataPaths(root);
  return (await isThere(databaseOf(member))) || (await isThere(memberPaths(member).identity));
}

/** The keys of an etcd. */
function databaseOf(member: string): string {
  return join(member, 'snap', 'db');
}

/** `path` as from `placeOfSource`. */
export async function openSource(path: string, options: SourceOptions): Promise<Source> {
  const source = await openWhole(path, options);
  if (!options.withoutUsers || source.contents.auth().length === 0) return source;
  const notes = [...source.notes, 'users and roles are left out: everybody can do anything'];
  return { ...source, contents: withoutAuth(source.contents), notes };
}

async function openWhole(path: string, options: SourceOptions): Promise<Source> {
  if (!statSync(path).isDirectory()) return openSnapshot(path, options);
  const root = basename(path) === 'member' ? dirname(path) : path;
  const { member } = dataPaths(root);
  const database = databaseOf(member);
  if (await isThere(database)) return openDatabase(root, database, options);
  if (await isThere(memberPaths(member).identity)) {
    options.progress.show('reading the member');
    return memberSource(await readMember(dataPaths(root), options.scratch), 'a stopped member');
  }
  const remedy = "name a snapshot file, or what a member's --data-dir says";
  throw new RestoreMistake(`${path} holds no member of leasehold or etcd; ${remedy}`);
}

function openSnapshot(path: string, options: SourceOptions): Source {
  const { progress, skipHashCheck } = options;
  const file = openFile(path);
  if (file.read(0, Math.min(9, file.length)).toString('latin1') === 'leasehold')
    return memberSource(readSnapshotFile(file, progress.of('reading', file.length)), 'a snapshot of leasehold 0.1.0');
  if (!isEtcdFile(file)) {
    const remedy = 'name a file that `etcdctl snapshot save` wrote, or a data directory';
    throw new RestoreMistake(`${path} is no snapshot of leasehold or etcd; ${remedy}`);
  }
  if (!skipHashCheck) {
    if (!hasHash(file))
      throw new RestoreMistake(
        `${path} has no hash at its end: it is cut off, or a copy of etcd's db; for a copy add --skip-hash-check`,
      );
    if (!isHashed(file, progress.of('checking', file.length)))
      throw new RestoreMistake(`${path}: its SHA-256 does not fit, so it is damaged; use another snapshot`);
  }
  return etcdSource(file, 'a snapshot', options);
}

async function openDatabase(root: string, database: string, options: SourceOptions): Promise<Source> {
  const holder = await lockingProcess(database, 'FLOCK');
  if (holder !== undefined)
    throw new RestoreMistake(`${root} is in use by process ${holder}; stop that etcd first, or save a snapshot of it`);
  return etcdSource(openFile(database), 'the data directory of etcd', options);
}

function etcdSource(file: OpenFile, what: string, { progress }: SourceOptions): Source {
  progress.show('reading');
  try {
    const contents = new EtcdState(new EtcdFile(file), randomInt(2 ** 32));
    contents.auth();
    return { what, contents, notes: [] };
  } catch (error) {
    if (error instanceof EtcdFileDamage) throw new RestoreMistake(`${file.path} is damaged: ${error.message}`);
    throw error;
  }
}

function memberSource({ machine, index, term, notes }: MemberState, kind: string): Source {
  return { what: `${kind}, up to index ${index} of term ${term}`, contents: new MachineContents(machine), notes };
}
