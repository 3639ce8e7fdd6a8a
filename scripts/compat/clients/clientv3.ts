/** etcd's Go client in every series still in use: one test program, compiled with each. */
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { Client } from '../client.ts';
import { goPrograms } from '../go-module.ts';
import { runProgram } from '../program.ts';
import { minorVersion, releases } from './releases.ts';

const sources = fileURLToPath(new URL('../programs/clientv3/', import.meta.url));
/** Files for later features, by the minor version that introduced them. */
const since: Readonly<Record<string, number>> = { 'try-lock.go': 5, 'kubernetes.go': 6, 'stream.go': 7 };

export const clientv3s: readonly Client[] = releases.map((release) => ({
  name: `clientv3-${release.series}`,
  version: release.version,
  what: 'keys, txns, watches, leases, locks, elections, compressed calls; leader failure',
  prepare: async () => {
    const files = readdirSync(sources).filter((file) => (since[file] ?? 0) <= minorVersion(release));
    const folder = await goPrograms(`clientv3-${release.series}`, {
      requires: [release.oldModule ?? `go.etcd.io/etcd/client/v3@v${release.version}`],
      sources: files.map((file) => join(sources, file)),
      renamed: release.oldModule === undefined ? [] : [['go.etcd.io/etcd/client/v3', 'go.etcd.io/etcd/clientv3']],
      programs: { clientv3: '.' },
    });
    return (cluster, log) => runProgram({ command: [join(folder, 'clientv3')] }, cluster, log);
  },
}));
