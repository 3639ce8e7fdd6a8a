/** Provides the etcd to measure, for code that starts it by name. */
import { delimiter, dirname } from 'node:path';
import { cacheDir, findEtcd } from '../etcd/program.ts';
import type { Options, Target } from './options.ts';
import { progress } from './report.ts';

/**
 * Resolves `--target`. If it includes etcd, finds or builds the binary and puts it first on the PATH. `etcd` is its
 * name and version.
 */
export function prepareTargets(target: Options['target']): { targets: readonly Target[]; etcd: string } {
  if (target === 'leasehold') return { targets: [target], etcd: 'etcd' };
  const { program, version } = findEtcd(process.env, cacheDir);
  process.env['PATH'] = `${dirname(program)}${delimiter}${process.env['PATH']}`;
  progress(`using etcd ${version} (${program})`);
  return { targets: target === 'both' ? ['leasehold', 'etcd'] : [target], etcd: `etcd ${version}` };
}
