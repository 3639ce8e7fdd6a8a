/**
 * Provides the etcd that tests and benchmarks compare against: the one in `BENCH_ETCD`, or a pinned release, built once
 * from the Go module proxy into `.cache/etcd-…/`.
 */
import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, renameSync, rmSync } from 'node:fs';
import { basename, dirname, join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { goEnvironment } from '../go-environment.ts';

export interface Etcd {
  readonly program: string;
  /** The version that it reports, such as `3.7.5`. */
  readonly version: string;
}

/** The message gives the reason and the fix. */
export class EtcdUnavailableError extends Error {}

const series = '3.7';
const pinnedVersion = `${series}.5`;
/** The Go module of each program. */
const modules = { etcd: 'server', etcdctl: 'etcdctl', etcdutl: 'etcdutl' } as const;
const goMin = { major: 1, minor: 27 };
/** The cache folder of this tree. */
export const cacheDir: string = fileURLToPath(new URL('../../.cache', import.meta.url));
/** Timeout of one `go` command, so that a hanging proxy cannot block the tests forever. */
const stepMsMax = 20 * 60_000;
const variable = 'BENCH_ETCD';
const alternative = `or use your own etcd with ${variable}=path`;

/** Path of the built program under `cache`. */
export function builtEtcdPath(cache: string): string {
  return join(cache, `etcd-${pinnedVersion}`, 'etcd');
}

/** `env` has `BENCH_ETCD` and the PATH to Go; `cache` is the parent of the build folder. */
export function findEtcd(env: NodeJS.ProcessEnv, cache: string): Etcd {
  const override = env[variable];
  if (override !== undefined && override !== '') {
    return { program: resolve(override), version: readVersion(resolve(override)) };
  }
  const program = builtEtcdPath(cache);
  const home = dirname(program);
  if (!Object.keys(modules).every((name) => existsSync(join(home, name)))) build(home, env);
  return { program, version: readVersion(program) };
}

function readVersion(program: string): string {
  // Other code starts it by this name.
  if (basename(program) !== 'etcd') throw new EtcdUnavailableError(`${program}: the executable must be named etcd`);
  const { stdout, error } = spawnSync(program, ['--version'], { encoding: 'utf8' });
  const version = /^etcd Version: (\S+)/m.exec(stdout ?? '')?.[1];
  if (version === undefined) {
    throw new EtcdUnavailableError(`${program} did not report its version: ${error?.message ?? 'no etcd?'}`);
  }
  return version;
}

/** Builds under another name and renames the complete folder. If two processes build at once, one result is kept. */
function build(home: string, env: NodeJS.ProcessEnv): void {
  const go = goVersion(env);
  mkdirSync(dirname(home), { recursive: true });
  const buildDir = mkdtempSync(`${home}-`);
  const run = (...args: string[]): void => {
    // etcd's releases are built with Go 1.26, whose JSON errors the gateway repeats. Go 1.27 words them differently.
    const goEnv = { ...goEnvironment(env, '-mod=mod'), GOEXPERIMENT: 'nojsonv2' };
    const { status, stdout, stderr, error } = spawnSync('go', args, {
      cwd: buildDir,
      env: goEnv,
      encoding: 'utf8',
      timeout: stepMsMax,
    });
    if (status === 0) return;
    const reason = error?.message ?? `${stdout}${stderr}`.trim();
    throw new EtcdUnavailableError(
      `etcd ${series} cannot be built: \`go ${args.join(' ')}\` failed; repair that, ${alternative}\n${reason}`,
    );
  };
  process.stderr.write(
    `building etcd ${series} from the Go module proxy with Go ${go} into ${home}: once, a few minutes\n`,
  );
  try {
    // Builds in a new module, as `go install` refuses etcd's modules because of their replacements.
    run('mod', 'init', 'measured');
    run('get', ...Object.values(modules).map((module) => `go.etcd.io/etcd/${module}/v3@v${pinnedVersion}`));
    for (const [name, module] of Object.entries(modules)) run('build', '-o', name, `go.etcd.io/etcd/${module}/v3`);
    if (!existsSync(home)) renameSync(buildDir, home);
    // An existing folder may lack a program that was added to the list later.
    for (const name of Object.keys(modules)) {
      if (!existsSync(join(home, name))) renameSync(join(buildDir, name), join(home, name));
    }
  } finally {
    rmSync(buildDir, { recursive: true, force: true });
  }
}

/** Version of the Go on the PATH, such as `1.26.8`. */
function goVersion(env: NodeJS.ProcessEnv): string {
  const requirement = `etcd ${series} is built with Go ${goMin.major}.${goMin.minor} or newer`;
  const remedy = `install it (https://go.dev/dl), ${alternative}`;
  const { stdout, error } = spawnSync('go', ['version'], { env: { ...env, GOTOOLCHAIN: 'local' }, encoding: 'utf8' });
  if (error !== undefined) {
    throw new EtcdUnavailableError(`${requirement}, and there is no \`go\` on the PATH: ${remedy}`);
  }
  const [, version = '', major, minor] = /\bgo((\d+)\.(\d+)\S*)/.exec(stdout) ?? [];
  const isSupported = Number(major) > goMin.major || (Number(major) === goMin.major && Number(minor) >= goMin.minor);
  if (!isSupported) {
    throw new EtcdUnavailableError(
      `${requirement}, and the one on the PATH is ${version || 'of no known version'}: ${remedy}`,
    );
  }
  return version;
}
