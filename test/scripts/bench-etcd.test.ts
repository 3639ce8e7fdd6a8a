/**
 * Which etcd the benchmark measures, and what it says where there is none. Go is played by a script: a real build takes minutes.
 * @module-tag slow
 */
import { chmodSync, existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, describe, expect, it } from 'vitest';
import { findEtcd, NoEtcd } from '../../scripts/etcd/program.ts';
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

const saying = (version: string): string => `echo 'etcd Version: ${version}'`;

/** The only folder on the PATH, with this Go in it; it notes what it is asked for, and builds programs that say 3.7.9. */
function withGo(version: string, build = ''): NodeJS.ProcessEnv {
  const made = `printf '#!/bin/sh\\n%s\\n' "${saying('3.7.9')}" >"$3"; /bin/chmod +x "$3"`;
  const asked = `echo "$@" >>${folder}/asked`;
  const answers = `case $1 in version) echo go version go${version} linux/amd64;; build) ${build || made};; esac`;
  script(join(folder, 'bin', 'go'), `${asked}\n${answers}`);
  return { PATH: join(folder, 'bin') };
}

function refusal(env: NodeJS.ProcessEnv): string {
  try {
    findEtcd(env, cache);
  } catch (error) {
    if (error instanceof NoEtcd) return error.message;
    throw error;
  }
  return 'nothing';
}

describe('the etcd that is measured', () => {
  it('is built once, of the newest 3.7', () => {
    const env = withGo('1.26.0');
    const program = join(cache, 'etcd-3.7', 'etcd');
    expect(findEtcd(env, cache)).toEqual({ program, version: '3.7.9' });
    expect(existsSync(join(cache, 'etcd-3.7', 'etcdctl'))).toBe(true);
    const asked = readFileSync(join(folder, 'asked'), 'utf8');
    const modules = ['server', 'etcdctl', 'etcdutl'].map((name) => `go.etcd.io/etcd/${name}/v3@v3.7`);
    expect(asked).toContain(`get ${modules.join(' ')}\n`);
    expect(findEtcd({ PATH: '' }, cache)).toEqual({ program, version: '3.7.9' });
    expect(readFileSync(join(folder, 'asked'), 'utf8')).toBe(asked);
  });

  it('is the one that BENCH_ETCD names, without any Go', () => {
    const program = script(join(folder, 'own', 'etcd'), saying('3.5.1'));
    expect(findEtcd({ PATH: '', BENCH_ETCD: program }, cache)).toEqual({ program, version: '3.5.1' });
    const env = { PATH: process.env['PATH'], BENCH_ETCD: join(folder, 'nowhere', 'etcd') };
    expect(refusal(env)).toMatch(/nowhere\/etcd does not say its version: .*ENOENT/);
    expect(refusal({ ...env, BENCH_ETCD: script(join(folder, 'own', 'other'), saying('3.5.1')) })).toMatch(
      /other: a program that is called etcd is wanted/,
    );
  });

  it('needs a Go that is new enough, and says what else would do', () => {
    const remedy = 'install it (https://go.dev/dl), or name an etcd of your own with BENCH_ETCD=path';
    expect(refusal({ PATH: join(folder, 'empty') })).toBe(
      `etcd 3.7 is built with Go 1.26 or newer, and there is no \`go\` on the PATH: ${remedy}`,
    );
    for (const old of ['1.25.9', '0.99'])
      expect(refusal(withGo(old))).toBe(
        `etcd 3.7 is built with Go 1.26 or newer, and the one on the PATH is ${old}: ${remedy}`,
      );
    expect(existsSync(cache)).toBe(false);
  });

  it('leaves nothing behind when the build fails, and says why it did', () => {
    const said = refusal(withGo('2.0', 'echo no space; exit 1'));
    expect(said).toMatch(/^etcd 3.7 cannot be built: `go build -o etcd [^`]*` failed; .*BENCH_ETCD=path\nno space$/);
    expect(existsSync(join(cache, 'etcd-3.7'))).toBe(false);
  });
});
