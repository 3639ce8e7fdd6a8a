/** The etcd programs that tests can start: etcd 3.7, which the slow suite builds, or else an installed one. */
import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { builtEtcd, cacheHere } from '../../scripts/etcd/program.ts';

const built = builtEtcd(cacheHere);

/** The program of the judge; undefined: there is none. */
export const judge: string | undefined = existsSync(built) ? built : undefined;
/** Its tool for files; undefined: there is none. */
export const judgesTool: string | undefined = toolOf(judge);
/** The judge, or else the `etcd` on the PATH. */
export const anyEtcd: string | undefined =
  judge ?? (spawnSync('etcd', ['--version']).status === 0 ? 'etcd' : undefined);

function toolOf(program: string | undefined): string | undefined {
  const tool = join(dirname(program ?? ''), 'etcdutl');
  return program !== undefined && existsSync(tool) ? tool : undefined;
}
