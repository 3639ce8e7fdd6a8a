/**
 * `npm run nodes -- 22 24`: runs `npm test` on other Node releases, which micromamba installs from conda-forge into
 * `.cache/nodes`. An argument may also be the path of a Node executable.
 */
import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { delimiter, dirname, join, resolve } from 'node:path';
import { CommandLine } from '../cluster/command-line.ts';
import { root } from './steps.ts';

/** Installs a release such as `22` if necessary, and returns its executable. */
function installNode(release: string): string {
  const home = join(root, '.cache', 'nodes', release);
  const program = join(home, 'bin', 'node');
  if (existsSync(program)) return program;
  const args = ['create', '--yes', '--quiet', '--prefix', home, '--channel', 'conda-forge', `nodejs=${release}`];
  const { status, error } = spawnSync('micromamba', args, { stdio: ['ignore', 'ignore', 'inherit'] });
  if (status === 0) return program;
  process.stderr.write(
    `nodes: micromamba has no Node ${release} (${error?.message ?? `exit ${status}`}); pass the path of an executable\n`,
  );
  process.exit(1);
}

const help = `npm run nodes -- [--suite=NAME] [--area=NAME] NODE…
  npm test with these flags on each NODE: a release such as 22, or a path to a program
`;
const values = ['suite', 'area'];
const commandLine: CommandLine = new CommandLine({ name: 'nodes', help, values, takesArguments: true });
if (commandLine.args.length === 0) commandLine.fail('name a Node release, such as 22');
for (const each of commandLine.args) {
  const node = /^[\d.]+$/.test(each) ? installNode(each) : resolve(each);
  // Child processes find it on the PATH.
  const PATH = `${dirname(node)}${delimiter}${process.env['PATH'] ?? ''}`;
  const env = { ...process.env, PATH };
  const version = spawnSync(node, ['--version'], { encoding: 'utf8' }).stdout?.trim();
  process.stdout.write(`Node ${version}\n`);
  const args = ['test', '--', ...[...commandLine.flags].map(([name, value]) => `--${name}=${value}`)];
  if (spawnSync('npm', args, { cwd: root, env, stdio: 'inherit' }).status !== 0) process.exitCode = 1;
}
