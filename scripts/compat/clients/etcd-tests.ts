/**
 * etcd's own end-to-end tests, unmodified. They start a program named `etcd` with their own flags, and test it through
 * `etcdctl` and curl.
 */
import { chmodSync, mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Client } from '../client.ts';
import type { Server } from '../cluster.ts';
import { goPrograms, moduleFolder } from '../go-module.ts';
import { runGoTests } from '../go-tests.ts';
import { etcdctlPrograms } from './etcdctl.ts';
import { newestRelease } from './releases.ts';

const module = 'go.etcd.io/etcd/tests/v3';

interface Suite {
  readonly name: string;
  readonly what: string;
  /** The test package, relative to the module's folder. */
  readonly folder: string;
  /** The tests to run; by default all. */
  readonly run?: string;
  readonly skip?: string;
}

const suites: readonly Suite[] = [
  { name: 'etcd-tests', what: "etcd's own end-to-end tests (tests/common)", folder: 'common' },
  {
    name: 'etcd-tests-guarded',
    what: "etcd's own tests of users and certificates (tests/e2e)",
    folder: 'e2e',
    // The other e2e tests read etcd's data files or log (`TestEtcdPeer…Auth` wait for a Go TLS message), or listen
    // beyond loopback.
    run: '^Test(Ctl|Curl)V3.*(Auth|Cert|CRL|Cipher)',
    // This test must start etcdctl 400 times within 40 s. If it fails, the following tests skip themselves.
    skip: 'ConcurrentOperation$',
  },
];

export const etcdTests: readonly Client[] = suites.map(({ name, what, folder, run = '.', skip }) => ({
  name,
  version: newestRelease.version,
  members: 0,
  what,
  prepare: async () => {
    const built = await goPrograms(name, {
      requires: [`${module}@v${newestRelease.version}`],
      programs: { [folder]: `${module}/${folder}` },
      tests: { tags: 'e2e' },
    });
    const tools = await etcdctlPrograms(newestRelease);
    const cwd = join(await moduleFolder(built, `${module}@v${newestRelease.version}`), folder);
    return (cluster, log) => {
      const bin = createBinFolder(cluster.folder, cluster.server, tools);
      const skipFlags = skip === undefined ? [] : [`-test.skip=${skip}`];
      const args = [`-test.run=${run}`, ...skipFlags, '-test.timeout=90m', `-bin-dir=${bin}`];
      return runGoTests({ program: join(built, folder), cwd, args, env: { TMPDIR: cluster.folder } }, log);
    };
  },
}));

/** A folder with the programs under the names that the tests expect. */
function createBinFolder(parent: string, server: Server, tools: string): string {
  const bin = join(parent, 'bin');
  mkdirSync(bin);
  for (const tool of ['etcdctl', 'etcdutl']) symlinkSync(join(tools, tool), join(bin, tool));
  const quoted = server.command.map((word) => `'${word}'`).join(' ');
  // TestAlarm overwrites one key until its history fills the quota, and many tests expect revision 1.
  writeFileSync(
    join(bin, 'etcd'),
    `#!/bin/sh\nexport LEASEHOLD_AUTO_COMPACTION_WHEN_FULL=false LEASEHOLD_BUMP_REVISION_IF_NEW=false\nexec ${quoted} "$@"\n`,
  );
  chmodSync(join(bin, 'etcd'), 0o755);
  return bin;
}
