/**
 * `npm run nodes -- 22 24`: runs `npm test` on other releases of Node. micromamba fetches
 * them from conda-forge into `.cache/nodes`; a path names one that is there.
 */
import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { delimiter, dirname, join, resolve } from 'node:path';
import { root } from './steps.ts';

/** The program of a release such as `22`; fetched once. */
function nodeOf(release: string): string {
  const home = join(root, '.cache', 'nodes', release);
  const program = join(home, 'bin', 'node');
  if (existsSync(program)) return program;
  const args = ['create', '--yes', '--quiet', '--prefix', home, '--channel', 'conda-forge', `nodejs=${release}`];
  const { status, error } = spawnSync('micromamba', args, { stdio: ['ignore', 'ignore', 'inherit'] });
  if (status === 0) return program;
  process.stderr.write(
    `nodes: micromamba has no Node ${release} (${error?.message ?? `exit ${status}`}); name its path\n`,
  );
  process.exit(1);
}

const wanted = process.argv.slice(2);
if (wanted.length === 0 || wanted.some((each) => each.startsWith('-'))) {
  process.stdout.write('npm run nodes -- NODE…\n  npm test on each: a release such as 22, or a path to a program\n');
} else {
  for (const each of wanted) {
    const node = /^[\d.]+$/.test(each) ? nodeOf(each) : resolve(each);
    // Child processes find it on the PATH.
    const PATH = `${dirname(node)}${delimiter}${process.env['PATH'] ?? ''}`;
    const env = { ...process.env, PATH };
    const version = spawnSync(node, ['--version'], { encoding: 'utf8' }).stdout?.trim();
    process.stdout.write(`Node ${version}\n`);
    if (spawnSync('npm', ['test'], { cwd: root, env, stdio: 'inherit' }).status !== 0) process.exitCode = 1;
  }
}
