/** Installs Jazzer.js on first use, together with a newer glibc on systems where its native addon needs one. */
import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

const version = '4.0.0';

/** Returns the command line that starts Jazzer.js. */
export function installJazzer(home: string): readonly string[] {
  const folder = join(home, `jazzer-${version}`);
  // npm writes the lock file last, so an interrupted installation is repeated.
  if (!existsSync(join(folder, 'package-lock.json'))) installPackage(folder);
  const packages = join(folder, 'node_modules', '@jazzer.js');
  const probe = spawnSync(process.execPath, [join(packages, 'fuzzer')], { encoding: 'utf8' });
  const needsGlibc = probe.stderr.includes('GLIBC') && process.arch === 'x64';
  if (probe.status !== 0 && !needsGlibc) throw new Error(`Jazzer.js does not run on this system:\n${probe.stderr}`);
  const loader = needsGlibc ? installGlibc(join(home, 'glibc-2.39')) : [];
  return [...loader, process.execPath, join(packages, 'core', 'dist', 'cli.js')];
}

function installPackage(folder: string): void {
  process.stderr.write(`installing Jazzer.js ${version} in ${folder}\n`);
  mkdirSync(folder, { recursive: true });
  writeFileSync(join(folder, 'package.json'), JSON.stringify({ dependencies: { '@jazzer.js/core': version } }));
  const command = 'npm install --ignore-scripts --no-audit --no-fund';
  const { status } = spawnSync(command, { cwd: folder, shell: true, stdio: ['ignore', 2, 2] });
  if (status !== 0) throw new Error('cannot install Jazzer.js; check that the npm registry is reachable');
}

/** Returns the command prefix that runs a program with conda-forge's glibc. */
function installGlibc(folder: string): readonly string[] {
  const libraries = join(folder, 'x86_64-conda-linux-gnu', 'sysroot', 'lib64');
  const loader = join(libraries, 'ld-linux-x86-64.so.2');
  if (!existsSync(loader)) {
    process.stderr.write(`installing glibc for Jazzer.js in ${folder} (500 MB)\n`);
    const packages = ['--override-channels', '--channel=conda-forge', 'sysroot_linux-64=2.39', 'libstdcxx>=14'];
    const { status } = spawnSync('micromamba', ['create', '-yq', '-p', folder, ...packages], {
      stdio: ['ignore', 2, 2],
    });
    if (status !== 0) {
      throw new Error('Jazzer.js needs glibc 2.38; use Debian 13 or Ubuntu 24.04, or install micromamba');
    }
  }
  return [loader, '--library-path', `${libraries}:${join(folder, 'lib')}`];
}
