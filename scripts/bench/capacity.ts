/** Memory, idle CPU and restart time of a cluster that is empty, or has many leases, keys or watchers. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { ProcessCluster } from '../../cluster/launcher/cluster.ts';
import { metric } from '../../cluster/launcher/member-process.ts';
import { retry } from '../../cluster/launcher/poll.ts';
import { withLeasehold } from './clusters.ts';
import { Connection, withConnection } from './connection.ts';
import { runGoLoad } from './go-load.ts';
import { type Benchmark, select } from './options.ts';
import { cpuSeconds, residentMib } from './process-stats.ts';
import { progress, type Row, table } from './report.ts';

const ttlSeconds = 36_000;
const key = (n: number): Buffer => Buffer.from(`bench/key/${String(n).padStart(10, '0')}`);
const restartTimeoutMs = 120_000;
const watchersPerConnection = 1_000;

type Kind = 'leases' | 'keys' | 'watchers';

interface Usage {
  readonly memoryMib: number;
  readonly cpuPercent: number;
  readonly restartSeconds: number;
}

export const capacity: Benchmark = {
  summary: 'memory, idle CPU and restart time with many leases, keys or watchers, and with a tenth as many (needs Go)',
  defaults: { leases: 1_000_000, keys: 1_000_000, watchers: 100_000, millis: 4_000, only: '' },
  async run(options) {
    const kinds = select(['leases', 'keys', 'watchers'], options.only);
    const run = (counts: Partial<Record<Kind, number>>): Promise<Usage> =>
      withLeasehold(3, (cluster) => measure(cluster, counts, options.millis));
    const empty = await run({});
    const rows: Row[] = [['empty', 0, empty.memoryMib, '', empty.cpuPercent, empty.restartSeconds]];
    for (const kind of kinds) {
      for (const count of [Math.ceil(options[kind] / 10), options[kind]]) {
        const { memoryMib, cpuPercent, restartSeconds } = await run({ [kind]: count });
        const bytesEach = ((memoryMib - empty.memoryMib) * 2 ** 20) / count;
        rows.push([kind, count, memoryMib, bytesEach, cpuPercent, restartSeconds]);
      }
    }
    return table(
      [
        'Contents',
        'Count',
        'Memory per member, MiB',
        'Bytes each',
        'Idle CPU per member, %',
        'Restart of all members, s',
      ],
      rows,
    );
  },
};

async function measure(
  cluster: ProcessCluster,
  { leases = 0, keys = 0, watchers = 0 },
  idleMs: number,
): Promise<Usage> {
  const { members } = cluster;
  const leader = await cluster.leader();
  progress(`creating ${leases} leases, ${keys} keys and ${watchers} watchers`);
  if (leases > 0 || keys > 0) {
    await runGoLoad({ kind: 'fill', endpoints: [leader.endpoint], connections: 1, leases, ttlSeconds, keys });
  }
  const watching: Connection[] = [];
  for (let first = 0; first < watchers; first += watchersPerConnection) {
    watching.push(await watch(leader.endpoint, first, Math.min(watchersPerConnection, watchers - first)));
  }
  // Lets the members finish their backend writes.
  await sleep(idleMs);
  const pids = members.map(({ pid }) => pid);
  const cpuBefore = cpuSeconds(pids);
  await sleep(idleMs);
  const cpuPercent = (100 * (cpuSeconds(pids) - cpuBefore)) / (idleMs / 1_000) / members.length;
  const memoryMib = Math.max(...pids.map(residentMib));
  for (const connection of watching) connection.close();

  await Promise.all(members.map((member) => member.stop('SIGKILL')));
  const startMs = performance.now();
  for (const member of members) member.start();
  const tryGrant = (): Promise<unknown> =>
    withConnection(leader.endpoint, (connection) => connection.call('leaseGrant', { TTL: BigInt(ttlSeconds) }));
  await retry(tryGrant, restartTimeoutMs);
  const restartSeconds = (performance.now() - startMs) / 1_000;
  if (((await metric(leader, 'lease_active')) ?? 0) <= leases) throw new Error('leases were lost in the restart');
  return { memoryMib, cpuPercent, restartSeconds };
}

/** Opens a connection with one stream, and resolves once it watches `count` keys. */
async function watch(endpoint: string, first: number, count: number): Promise<Connection> {
  const connection = new Connection(endpoint);
  const creates = Array.from({ length: count }, (_, n) => ({ createRequest: { key: key(first + n) } }));
  let created = 0;
  return await new Promise((resolve, reject) => {
    connection.watch(
      creates,
      ({ canceled }) => {
        if (canceled) reject(new Error('a watcher was refused'));
        else if (++created === count) resolve(connection);
      },
      (reason) => reject(new Error(`the watch ended: ${reason}`)),
    );
  });
}
