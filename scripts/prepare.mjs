/**
 * npm's `prepare`: compiles `src/` when npm packs this folder, for `npm pack` and for installs from git or a path.
 * `npm ci` and `npm install` in the checkout compile nothing: `npm start` and `npm test` do so when necessary.
 */
import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync, realpathSync, unlinkSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { fileURLToPath } from 'node:url';

const root = realpathSync(fileURLToPath(new URL('..', import.meta.url)));
const { npm_command: command = '', npm_config_local_prefix: prefix, npm_config_global: global } = process.env;
const ownPackages = /^(install|ci)/.test(command) && global !== 'true' && prefix && realpathSync(prefix) === root;

if (!ownPackages) {
  process.argv.push('--build');
  await import('./setup.mjs');
  // This script runs twice for a git URL. The variable is set the first time.
  if (basename(root).startsWith('git-clone') && process.env._PACOTE_NO_PREPARE_ === undefined) replaceGlobalLink();
}

/**
 * For a git URL, npm runs a second `npm install` in a temporary clone. That inherits `--global`, and so replaces the
 * folder that is being installed, and the dependencies in it, with a link to the clone. This puts them back.
 */
function replaceGlobalLink() {
  const { npm_config_global_prefix: globalPrefix = '', npm_execpath: npm } = process.env;
  const folder = join(globalPrefix, process.platform === 'win32' ? '' : 'lib', 'node_modules', 'leasehold');
  if (!existsSync(folder) || realpathSync(folder) !== root) return;
  unlinkSync(folder);
  mkdirSync(folder);
  const { dependencies, optionalDependencies } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
  writeFileSync(join(folder, 'package.json'), JSON.stringify({ dependencies, optionalDependencies }));
  const flags = ['--global=false', '--location=project', '--ignore-scripts', '--no-package-lock', '--no-audit'];
  execFileSync(process.execPath, [npm, 'install', ...flags], { cwd: folder, stdio: 'inherit' });
}
