/**
 * Detects the kind of a restore source and opens it read-only: a snapshot file or a stopped member's data directory, of
 * either etcd or leasehold.
 */
import { randomInt } from 'node:crypto';
import { realpathSync, statSync } from 'node:fs';
import { basename, dirname, join, resolve } from 'node:path';
import { errorCode } from '../../platform/error-code.ts';
import { isFlocked, lockingProcess } from '../../platform/file-locks.ts';
import { dataPaths, memberPaths } from '../../storage/datadir/paths.ts';
import { EtcdFile, EtcdFileError, isEtcdFile } from '../../storage/format/bbolt/reader.ts';
import { EtcdState } from '../../storage/format/bbolt/state.ts';
import { pathExists } from '../../storage/fs/durable.ts';
import { hasHash, type OpenFile, openFile, verifyHash } from '../../storage/snapshot/open-file.ts';
import { type Contents, MachineContents, withoutAuth } from './contents.ts';
import { RestoreError } from './error.ts';
import { type MemberState, readMember, readSnapshotFile } from './member-source.ts';
import type { RestoreOptions } from './options.ts';
import type { Progress } from './progress.ts';

export interface Source {
  /** The kind of source, for the summary. */
  readonly description: string;
  readonly contents: Contents;
  /** Set for a source in etcd's format. Only a data directory has `walDirectory`, which may not exist. */
  readonly etcd?: { readonly state: EtcdState; readonly walDirectory: string | undefined };
  /** Messages for the operator. */
  readonly notes: readonly string[];
}

export interface SourceOptions
  extends Pick<RestoreOptions, 'skipHashCheck' | 'withoutUsers' | 'walDir' | 'migrate' | 'dryRun'> {
  /** A directory on the target disk for a temporary copy of the source member. */
  readonly scratch: string;
  readonly progress: Progress;
}

/** Returns the real path of a source. Throws if it does not exist. */
export function resolveSource(path: string): string {
  try {
    return realpathSync(path);
  } catch (error) {
    throw new RestoreError(`${path}: cannot be read (${errorCode(error)}); name a snapshot file or a data directory`);
  }
}

/** Whether this is the data directory of a member, of leasehold or etcd. */
export async function holdsMember(root: string): Promise<boolean> {
  const { member } = dataPaths(root);
  return (await pathExists(etcdDatabasePath(member))) || (await pathExists(memberPaths(member).identity));
}

function etcdDatabasePath(member: string): string {
  return join(member, 'snap', 'db');
}

/** `path` must come from `resolveSource`. */
export async function openSource(path: string, options: SourceOptions): Promise<Source> {
  const source = await openByKind(path, options);
  if (!options.withoutUsers || source.contents.auth().length === 0) return source;
  const notes = [...source.notes, 'users and roles are omitted: authentication is disabled'];
  return { ...source, contents: withoutAuth(source.contents), notes };
}

async function openByKind(path: string, options: SourceOptions): Promise<Source> {
  if (!statSync(path).isDirectory()) {
    // The file may be etcd's database itself.
    if (options.migrate && !options.dryRun) await checkEtcdStopped(path, path, options);
    return openSnapshot(path, options);
  }
  const root = basename(path) === 'member' ? dirname(path) : path;
  const { member } = dataPaths(root);
  const database = etcdDatabasePath(member);
  if (await pathExists(database)) return openDatabase(root, database, options);
  if (await pathExists(memberPaths(member).identity)) {
    options.progress.show('reading the member');
    return memberSource(await readMember(dataPaths(root), options.scratch), 'a stopped member');
  }
  const remedy = 'name a snapshot file, or the --data-dir of a member';
  throw new RestoreError(`${path} holds no member of leasehold or etcd; ${remedy}`);
}

function openSnapshot(path: string, { progress, skipHashCheck }: SourceOptions): Source {
  const file = openFile(path);
  const magic = 'leasehold';
  if (file.read(0, Math.min(magic.length, file.length)).toString('latin1') === magic) {
    return memberSource(
      readSnapshotFile(file, progress.track('reading', file.length)),
      'a leasehold snapshot of data format 1',
    );
  }
  if (!isEtcdFile(file)) {
    const remedy = 'name a file that `etcdctl snapshot save` wrote, or a data directory';
    throw new RestoreError(`${path} is not a leasehold or etcd snapshot; ${remedy}`);
  }
  if (!skipHashCheck) {
    if (!hasHash(file)) {
      throw new RestoreError(
        `${path} has no hash at its end: it is cut off, or a copy of etcd's db; for a copy add --skip-hash-check`,
      );
    }
    if (!verifyHash(file, progress.track('checking', file.length))) {
      throw new RestoreError(`${path}: its SHA-256 does not match, so it is damaged; use another snapshot`);
    }
  }
  return etcdSource(file, 'a snapshot', progress);
}

async function openDatabase(root: string, database: string, options: SourceOptions): Promise<Source> {
  const { progress, walDir } = options;
  await checkEtcdStopped(root, database, options);
  // etcd's directory may have been copied or mounted together with its WAL, but without the path that the flag names.
  const isSeparate = walDir !== undefined && (await pathExists(walDir));
  const walDirectory = isSeparate ? resolve(walDir) : join(dataPaths(root).member, 'wal');
  return etcdSource(openFile(database), 'the data directory of etcd', progress, walDirectory);
}

/** etcd locks its database for as long as it runs. */
async function checkEtcdStopped(source: string, database: string, { migrate, dryRun }: SourceOptions): Promise<void> {
  const pid = await lockingProcess(database, 'FLOCK');
  if (pid === undefined && !(await isFlocked(database))) return;
  const holder = pid === undefined ? 'a process in another container or on the host' : `process ${pid}`;
  // A migration from a snapshot would repeat the revisions that etcd issues after it.
  const alternative = migrate && !dryRun ? '' : ', or save a snapshot of it';
  throw new RestoreError(`${source} is in use by ${holder}; stop that etcd first${alternative}`);
}

function etcdSource(file: OpenFile, description: string, progress: Progress, walDirectory?: string): Source {
  progress.show('reading');
  try {
    const contents = new EtcdState(new EtcdFile(file), randomInt(2 ** 32));
    // Read the users now, so that damage in them is reported here.
    contents.auth();
    return { description, contents, etcd: { state: contents, walDirectory }, notes: [] };
  } catch (error) {
    if (error instanceof EtcdFileError) throw new RestoreError(`${file.path} is damaged: ${error.message}`);
    throw error;
  }
}

function memberSource({ machine, index, term, notes }: MemberState, kind: string): Source {
  const description = `${kind}, up to index ${index} of term ${term}`;
  return { description, contents: new MachineContents(machine), notes };
}
