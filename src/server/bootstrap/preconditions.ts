/**
 * The checks before a member locks its data directory. Locking creates files, so a start that fails here leaves nothing
 * behind. Invariants: S6 (wrong data directories are rejected).
 */
import { fileSystemError, isSyscallError } from '../../storage/datadir/error.ts';
import { checkNotEtcd, memberExists } from '../../storage/datadir/inspect.ts';
import { dataPaths } from '../../storage/datadir/paths.ts';
import { checkWorkingDirectory } from '../../storage/datadir/working-directory.ts';
import type { MemberConfig } from '../config/config.ts';
import { checkMisnamedDataDir } from '../config/preflight.ts';
import { checkAllPorts } from '../network/listen.ts';
import { StartupError } from '../startup-error.ts';
import { checkBootstrapFlags } from './initial-cluster.ts';

/** Throws a `StartupError`, a `DataDirError` or the abort reason of `stop`. */
export async function checkPreconditions(config: MemberConfig, stop: AbortSignal): Promise<void> {
  const { clusterFile, dataDir, name } = config;
  const paths = dataPaths(dataDir);
  if (await memberExists(paths)) {
    await checkNotEtcd(paths.member).catch((error: unknown) => {
      throw isSyscallError(error) ? fileSystemError(paths.root, 'read the data directory', error) : error;
    });
  } else {
    const misnamed = checkMisnamedDataDir(dataDir);
    if (misnamed !== undefined) throw new StartupError(misnamed);
    if (clusterFile === undefined) await checkBootstrapFlags(config, stop);
  }
  const moved = clusterFile && (await checkWorkingDirectory(dataDir, clusterFile.contents.member.id, name));
  if (moved !== undefined) throw new StartupError(`--data-dir: ${moved}`);
  await checkAllPorts(config);
}
