/**
 * leasectl in a shell: shared pipes, completion, and the forms of arguments that people try first.
 * @module-tag slow
 * @module-tag linux
 */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { leasectlPath, useCluster } from './lock/harness.ts';

const host = useCluster();

async function bash(script) {
  const env = {
    ...process.env,
    NODE: process.execPath,
    CTL: leasectlPath,
    LEASECTL_ENDPOINTS: host.cluster.endpoints[0],
  };
  const prelude = 'leasectl() { "$NODE" "$CTL" "$@"; }';
  return (
    await promisify(execFile)('bash', ['-c', `${prelude}\n${script}`], {
      env,
      cwd: host.cluster.directory,
      timeout: 50_000,
    })
  ).stdout;
}

test.each(['lock job -- true', 'lock other', 'elect leader me'])(
  'a pipe that is shared with "%s" stays blocking',
  async (line) => {
    await using _held = await host.client.lock('job');
    const bytes = await bash(`{
    "$NODE" "$CTL" ${line} &
    for _ in $(seq 100); do [ "$(leasectl get --prefix --with-locks --keys-only '' 2>&1 | grep -c /)" = 2 ] && break; done
    head -c 3000000 /dev/zero; kill $!; wait
  } 2>&1 | gzip | gunzip | tr -cd '\\0' | wc -c`);
    expect(bytes).toBe('3000000\n');
  },
);

test('large output is complete, may be cut short by its reader, and does not block a signal', async () => {
  await host.client.put('large', 'x'.repeat(1_000_000));
  expect(await bash('set -o pipefail; leasectl get large | wc -c; leasectl get large | head -1')).toBe(
    '1000007\nlarge\n',
  );
  const child = spawn(process.execPath, [leasectlPath, `--endpoints=${host.cluster.endpoints}`, 'get', 'large']);
  await once(child.stdout, 'readable');
  child.kill('SIGTERM');
  expect(await once(child, 'exit')).toEqual([null, 'SIGTERM']);
  child.stdout.destroy();
});

test.each([
  ['--endpoints = 127.0.0.1 : 2379 lea', 'lease'],
  ['--endpoints http : //127.0.0.1 : 2379 lease gr', 'grant'],
  ['--write-out = j', 'json'],
  ['--write-out =', 'simple json fields table protobuf'],
  ['--write-out=j', '--write-out=json'],
  ['-w json loc', 'lock locks'],
])('bash completes the words %s', async (words, expected) => {
  const script = `source <(leasectl completion bash); COMP_WORDS=(leasectl ${words}); COMP_CWORD=${words.split(' ').length}`;
  expect(await bash(`${script}; _leasectl; echo "\${COMPREPLY[*]}"`)).toBe(`${expected}\n`);
});

test('accepts --version and both forms of a TTL, and points from "lock list" to "locks"', async () => {
  const out = await bash(
    'leasectl --version; leasectl lease grant 2m; leasectl put k v --ttl=60; leasectl lease list --prefix=k',
  );
  expect(out).toMatch(/^leasectl version: .*TTL\(120s\).* 60 s +k/s);
  const run = host.lock(['list']);
  await expect.poll(() => run.err).toContain('run "leasectl locks"');
});
