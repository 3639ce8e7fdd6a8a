/**
 * `npm run nodes -- 22 24`: pastes README's blocks, installs the package and tests sockets on other releases of Node. micromamba fetches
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
  process.stdout.write(
    "npm run nodes -- NODE…\n  README's blocks on each: a release such as 22, or a path to a program\n",
  );
} else {
  for (const each of wanted) {
    const node = /^[\d.]+$/.test(each) ? nodeOf(each) : resolve(each);
    // Members, npm and what is pasted find it on the PATH.
    const PATH = `${dirname(node)}${delimiter}${process.env['PATH'] ?? ''}`;
    // Newer releases of npm warn of settings that older ones know.
    const env = { ...process.env, PATH, UPGRADES: 'all', npm_config_loglevel: 'error' };
    const version = spawnSync(node, ['--version'], { encoding: 'utf8' }).stdout?.trim();
    process.stdout.write(`Node ${version}\n`);
    const args = [join(root, 'node_modules/vitest/vitest.mjs'), 'run', 'test/scripts/install', 'test/socket'];
    if (spawnSync(node, args, { cwd: root, env, stdio: 'inherit' }).status !== 0) process.exitCode = 1;
  }
}
