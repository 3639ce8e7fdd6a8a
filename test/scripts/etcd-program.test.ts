/**
 * Finding and building the reference etcd. A script stands in for Go, because a real build takes minutes.
 * @module-tag slow
 */
import { chmodSync, existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, describe, expect, it } from 'vitest';
import { EtcdUnavailableError, findEtcd } from '../../scripts/etcd/program.ts';
import { tempDir } from '../support/temp.ts';

let folder = '';
let cache = '';
beforeEach(() => {
  folder = tempDir('bench-etcd-');
  cache = join(folder, 'cache');
});

function script(path: string, lines: string): string {
  mkdirSync(join(path, '..'), { recursive: true });
  writeFileSync(path, `#!/bin/sh\n${lines}\n`);
  chmodSync(path, 0o755);
  return path;
}

const versionScript = (version: string): string => `echo 'etcd Version: ${version}'`;

/** Returns a PATH with only a fake `go`, which records its arguments and builds programs that report version 3.7.5. */
function withGo(version: string, build = ''): NodeJS.ProcessEnv {
  const defaultBuild = `printf '#!/bin/sh\\n%s\\n' "${versionScript('3.7.5')}" >"$3"; /bin/chmod +x "$3"`;
  const calls = `echo "$@" >>${folder}/calls`;
  const dispatch = `case $1 in version) echo go version go${version} linux/amd64;; build) ${build || defaultBuild};; esac`;
  script(join(folder, 'bin', 'go'), `${calls}\n${dispatch}`);
  return { PATH: join(folder, 'bin') };
}

function errorFor(env: NodeJS.ProcessEnv): string {
  try {
    findEtcd(env, cache);
  } catch (error) {
    if (error instanceof EtcdUnavailableError) return error.message;
    throw error;
  }
  return 'nothing';
}

describe('the reference etcd', () => {
  it('is built once from a pinned release', () => {
    const env = withGo('1.27.0');
    const program = join(cache, 'etcd-3.7.5', 'etcd');
    expect(findEtcd(env, cache)).toEqual({ program, version: '3.7.5' });
    expect(existsSync(join(cache, 'etcd-3.7.5', 'etcdctl'))).toBe(true);
    const calls = readFileSync(join(folder, 'calls'), 'utf8');
    const modules = ['server', 'etcdctl', 'etcdutl'].map((name) => `go.etcd.io/etcd/${name}/v3@v3.7.5`);
    expect(calls).toContain(`get ${modules.join(' ')}\n`);
    expect(findEtcd({ PATH: '' }, cache)).toEqual({ program, version: '3.7.5' });
    expect(readFileSync(join(folder, 'calls'), 'utf8')).toBe(calls);
  });

  it('comes from BENCH_ETCD without needing Go', () => {
    const program = script(join(folder, 'own', 'etcd'), versionScript('3.5.1'));
    expect(findEtcd({ PATH: '', BENCH_ETCD: program }, cache)).toEqual({ program, version: '3.5.1' });
    const env = { PATH: process.env['PATH'], BENCH_ETCD: join(folder, 'nowhere', 'etcd') };
    expect(errorFor(env)).toMatch(/nowhere\/etcd did not report its version: .*ENOENT/);
    expect(errorFor({ ...env, BENCH_ETCD: script(join(folder, 'own', 'other'), versionScript('3.5.1')) })).toMatch(
      /other: the executable must be named etcd/,
    );
  });

  it('requires a recent Go, and the error names the alternative', () => {
    const remedy = 'install it (https://go.dev/dl), or use your own etcd with BENCH_ETCD=path';
    expect(errorFor({ PATH: join(folder, 'empty') })).toBe(
      `etcd 3.7 is built with Go 1.27 or newer, and there is no \`go\` on the PATH: ${remedy}`,
    );
    for (const old of ['1.25.9', '0.99']) {
      expect(errorFor(withGo(old))).toBe(
        `etcd 3.7 is built with Go 1.27 or newer, and the one on the PATH is ${old}: ${remedy}`,
      );
    }
    expect(existsSync(cache)).toBe(false);
  });

  it('leaves nothing behind if the build fails, and reports the reason', () => {
    const message = errorFor(withGo('2.0', 'echo no space; exit 1'));
    expect(message).toMatch(/^etcd 3.7 cannot be built: `go build -o etcd [^`]*` failed; .*BENCH_ETCD=path\nno space$/);
    expect(existsSync(join(cache, 'etcd-3.7.5'))).toBe(false);
  });
});
