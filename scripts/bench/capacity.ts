/** Memory, idle CPU and restart time of a cluster that is empty, holds many leases, or holds many keys. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { ProcessCluster } from '../../cluster/launcher/cluster.ts';
import { metric } from '../../cluster/launcher/member-process.ts';
import { retry } from '../../cluster/launcher/poll.ts';
import { withLeasehold } from './clusters.ts';
import { callOrThrow, withConnection } from './load/calls.ts';
import type { Connection } from './load/connection.ts';
import { paths, requests } from './load/messages.ts';
import { callAll } from './load/prepare.ts';
import { type Benchmark, select } from './options.ts';
import { cpuSeconds, residentMib } from './process-stats.ts';
import { progress, type Row, table } from './report.ts';

const grant = requests.grant(36_000);
const value = Buffer.alloc(100, 'v');
const putsPerTxn = 64;
const restartTimeoutMs = 120_000;

export const capacity: Benchmark = {
  summary: 'memory, idle CPU and restart time with many leases or keys',
  defaults: { leases: 1_000_000, keys: 1_000_000, millis: 4_000, only: '' },
  async run({ leases, keys, millis, only }) {
    const states = { empty: { leases: 0, keys: 0 }, leases: { leases, keys: 0 }, keys: { leases: 0, keys } };
    const rows: Row[] = [];
    for (const name of select(['empty', 'leases', 'keys'], only))
      rows.push(await withLeasehold(3, (cluster) => measure(cluster, states[name].leases, states[name].keys, millis)));
    return table(
      ['Leases', 'Keys', 'Memory per member, MiB', 'Idle CPU per member, %', 'Restart of all members, s'],
      rows,
    );
  },
};

async function measure(cluster: ProcessCluster, leases: number, keys: number, idleMs: number): Promise<Row> {
  const { members } = cluster;
  const leader = await cluster.leader();
  progress(`creating ${leases} leases and ${keys} keys`);
  await withConnection(leader.endpoint, (connection) => fill(connection, leases, keys));
  // Lets the members finish their backend writes.
  await sleep(idleMs);
  const pids = members.map(({ pid }) => pid);
  const cpuBefore = cpuSeconds(pids);
  await sleep(idleMs);
  const cpuPercent = (100 * (cpuSeconds(pids) - cpuBefore)) / (idleMs / 1_000) / members.length;
  const memoryMib = Math.max(...pids.map(residentMib));

  await Promise.all(members.map((member) => member.stop('SIGKILL')));
  const startMs = performance.now();
  for (const member of members) member.start();
  const tryGrant = (): Promise<unknown> =>
    withConnection(leader.endpoint, (connection) => callOrThrow(connection, paths.grant, grant));
  await retry(tryGrant, restartTimeoutMs);
  const restartSeconds = (performance.now() - startMs) / 1_000;
  if (((await metric(leader, 'lease_active')) ?? 0) <= leases) throw new Error('leases were lost in the restart');
  return [leases, keys, memoryMib, cpuPercent, restartSeconds];
}

async function fill(connection: Connection, leases: number, keys: number): Promise<void> {
  const key = (n: number): Buffer => Buffer.from(`bench/key/${String(n).padStart(10, '0')}`);
  const txn = (n: number): Buffer => {
    const first = n * putsPerTxn;
    return requests.putAll(
      Array.from({ length: Math.min(putsPerTxn, keys - first) }, (_, index) => key(first + index)),
      value,
    );
  };
  if (leases > 0) await callAll([connection], paths.grant, () => grant, leases);
  if (keys > 0) await callAll([connection], paths.txn, txn, Math.ceil(keys / putsPerTxn));
}
