/**
 * The etcd for comparisons in tests and benchmarks: the newest release of a series, built once from the Go module proxy into
 * `.cache/etcd-…/`, or the one in `BENCH_ETCD`. Owns that folder.
 */
import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, renameSync, rmSync } from 'node:fs';
import { basename, dirname, join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { goEnvironment } from '../go-environment.ts';

export interface Etcd {
  readonly program: string;
  /** Its own version text, such as `3.7.4`. */
  readonly version: string;
}

/** No etcd is available; the text gives the reason and the remedy. */
export class NoEtcd extends Error {}

const series = '3.7';
/** The programs, and their modules. */
const parts = { etcd: 'server', etcdctl: 'etcdctl', etcdutl: 'etcdutl' } as const;
/** Minimum version for etcd's modules. */
const goMin = { major: 1, minor: 26 };
/** The cache folder of this tree. */
export const cacheHere: string = fileURLToPath(new URL('../../.cache', import.meta.url));
/** Of one command of Go. Tests wait for the build, also while a proxy hangs. */
const stepMsMax = 20 * 60_000;
const variable = 'BENCH_ETCD';
const otherwise = `or name an etcd of your own with ${variable}=path`;

/** Path of the built program under `cache`. */
export function builtEtcd(cache: string): string {
  return join(cache, `etcd-${series}`, 'etcd');
}

/** `env` has `BENCH_ETCD` and the PATH to Go; `cache` is the parent of the build folder. */
export function findEtcd(env: NodeJS.ProcessEnv, cache: string): Etcd {
  const named = env[variable];
  if (named !== undefined && named !== '') return { program: resolve(named), version: versionOf(resolve(named)) };
  const program = builtEtcd(cache);
  const home = dirname(program);
  if (!Object.keys(parts).every((name) => existsSync(join(home, name)))) build(home, env);
  return { program, version: versionOf(program) };
}

function versionOf(program: string): string {
  // Later code starts it by name.
  if (basename(program) !== 'etcd') throw new NoEtcd(`${program}: a program that is called etcd is wanted`);
  const { stdout, error } = spawnSync(program, ['--version'], { encoding: 'utf8' });
  const version = /^etcd Version: (\S+)/m.exec(stdout ?? '')?.[1];
  if (version === undefined) throw new NoEtcd(`${program} does not say its version: ${error?.message ?? 'no etcd?'}`);
  return version;
}

/** Builds under another name and renames the folder when it is complete. If two processes build at once, one result is kept. */
function build(home: string, env: NodeJS.ProcessEnv): void {
  const go = goVersion(env);
  mkdirSync(dirname(home), { recursive: true });
  const making = mkdtempSync(`${home}-`);
  const run = (...args: string[]): void => {
    const own = goEnvironment(env, '-mod=mod');
    const { status, stdout, stderr, error } = spawnSync('go', args, {
      cwd: making,
      env: own,
      encoding: 'utf8',
      timeout: stepMsMax,
    });
    if (status === 0) return;
    const why = error?.message ?? `${stdout}${stderr}`.trim();
    throw new NoEtcd(
      `etcd ${series} cannot be built: \`go ${args.join(' ')}\` failed; repair that, ${otherwise}\n${why}`,
    );
  };
  process.stderr.write(
    `building etcd ${series} from the Go module proxy with Go ${go} into ${home}: once, a few minutes\n`,
  );
  try {
    // Builds in a new module, as `go install` refuses etcd's modules because of their replacements.
    run('mod', 'init', 'measured');
    run('get', ...Object.values(parts).map((module) => `go.etcd.io/etcd/${module}/v3@v${series}`));
    for (const [name, module] of Object.entries(parts)) run('build', '-o', name, `go.etcd.io/etcd/${module}/v3`);
    if (!existsSync(home)) renameSync(making, home);
    // A folder from before one of the programs was wanted.
    for (const name of Object.keys(parts))
      if (!existsSync(join(home, name))) renameSync(join(making, name), join(home, name));
  } finally {
    rmSync(making, { recursive: true, force: true });
  }
}

/** Version of the Go on the PATH, such as `1.26.8`. */
function goVersion(env: NodeJS.ProcessEnv): string {
  const wanted = `etcd ${series} is built with Go ${goMin.major}.${goMin.minor} or newer`;
  const remedy = `install it (https://go.dev/dl), ${otherwise}`;
  const { stdout, error } = spawnSync('go', ['version'], { env: { ...env, GOTOOLCHAIN: 'local' }, encoding: 'utf8' });
  if (error !== undefined) throw new NoEtcd(`${wanted}, and there is no \`go\` on the PATH: ${remedy}`);
  const [, version = '', major, minor] = /\bgo((\d+)\.(\d+)\S*)/.exec(stdout) ?? [];
  const isNew = Number(major) > goMin.major || (Number(major) === goMin.major && Number(minor) >= goMin.minor);
  if (!isNew) throw new NoEtcd(`${wanted}, and the one on the PATH is ${version || 'of no known version'}: ${remedy}`);
  return version;
}
