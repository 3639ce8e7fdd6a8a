/** Builds the directory of the next generation, around the backend that a `SnapshotStage` has written there. */
import { promisify } from 'node:util';
import { dataFormatOfEntries, dataFormatOfMembership } from '../core/raft/confchange/membership.ts';
import type { Entry, LogBase, WriteGroup } from '../core/raft/entry.ts';
import { syncDirectory } from '../platform/files.ts';
import type { Identity } from './datadir/identity.ts';
import { type DataPaths, generationPaths } from './datadir/paths.ts';
import type { StepHook } from './fs/durable.ts';
import type { StagedBackend } from './snapshot/stage.ts';
import type { FsWal, WalProvider } from './wal/fs-wal.ts';
import type { LogSuffix } from './wal/log-suffix.ts';

export interface GenerationOptions {
  readonly paths: DataPaths;
  readonly walProvider: WalProvider;
  /** Called before each step of an install or a repair, so that tests can simulate a crash there. */
  readonly hook: StepHook;
}

export function createWal(
  options: GenerationOptions,
  identity: Identity,
  base: LogBase,
  initial: WriteGroup,
): Promise<FsWal> {
  const { paths, walProvider, hook } = options;
  hook('make log');
  return walProvider.create(generationPaths(paths.member, identity.generation).log, { identity, base, initial });
}

export async function syncDirectories({ paths, hook }: GenerationOptions, { generation }: Identity): Promise<void> {
  const next = generationPaths(paths.member, generation);
  hook('sync generation');
  for (const directory of [next.log, next.backend, next.directory, paths.member]) await syncDirectory(directory);
}

/** Returns `identity` with a data format that covers the generation's contents. */
export function withFormatFor(identity: Identity, staged: StagedBackend, entries: readonly Entry[]): Identity {
  const dataFormat = Math.max(
    identity.dataFormat,
    staged.dataFormat,
    dataFormatOfMembership(staged.membership),
    dataFormatOfEntries(entries),
  );
  return { ...identity, dataFormat };
}

/**
 * Writes the rest of `suffix` to `wal`. On a busy member, new entries arrive during each of these writes. So that the
 * loop ends, `isCopied` is read before the write. The copy is therefore complete only if WAL writes are paused.
 */
export async function copyLog(suffix: LogSuffix, wal: FsWal): Promise<void> {
  for (let isCopied = false; !isCopied;) {
    const group = suffix.nextGroup();
    isCopied = suffix.isCopied;
    await promisify(wal.write).call(wal, group);
  }
}
