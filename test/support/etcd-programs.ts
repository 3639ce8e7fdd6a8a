/** The etcd programs that tests can start: etcd 3.7, which the slow suite builds, or else an installed one. */
import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { builtEtcdPath, cacheDir } from '../../scripts/etcd/program.ts';

const built = builtEtcdPath(cacheDir);

/** The path of etcd 3.7, or undefined if it is not built. */
export const referenceEtcd: string | undefined = existsSync(built) ? built : undefined;
/** The path of its `etcdutl`. */
export const referenceEtcdutl: string | undefined = findEtcdutl(referenceEtcd);
/** The reference etcd, or else the one on the PATH. */
export const anyEtcd: string | undefined =
  referenceEtcd ?? (spawnSync('etcd', ['--version']).status === 0 ? 'etcd' : undefined);

function findEtcdutl(program: string | undefined): string | undefined {
  const tool = join(dirname(program ?? ''), 'etcdutl');
  return program !== undefined && existsSync(tool) ? tool : undefined;
}
