/**
 * Which etcds there are to start. The judge of what our wire says is the one we announce ourselves as, which a whole `npm test` builds;
 * Debian's older one does where any etcd is as good. Says once, when loaded, what there is not.
 */
import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { buildEnded } from '../../scripts/etcd/awaited.ts';
import { builtEtcd, cacheHere } from '../../scripts/etcd/program.ts';
import { buildMark } from './etcd-build.ts';

await buildEnded(buildMark);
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

if (judge === undefined)
  process.stderr.write('no comparison with etcd 3.7: a whole `npm test` builds it where there is Go 1.26 or newer\n');
if (anyEtcd === undefined) process.stderr.write('no etcd at all: there is none on the PATH either\n');
