/** Measures the repair of a large single member that serves leases with a TTL of 5 s. Linux only: it reads /proc. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Etcd3 } from 'etcd3';
import { Prng } from '../../../src/base/prng.ts';
import { ProcessCluster } from '../../launcher/cluster.ts';
import { type MemberProcess, metric } from '../../launcher/member-process.ts';
import { createEtcd3Client, RenewedLeases, withRetries } from '../workload.ts';
import { fileFaults, listFiles } from './file-faults.ts';
import { readGeneration, waitFor } from './observe.ts';

const valueBytes = 4_000;
const putsPerTxn = 125;
const leaseCount = 500;
const ttlSeconds = 5;
const memoryGrowthMax = 0.25;

type Log = (line: string) => void;

/** Rejects if a lease or a key is lost, or if resident memory grows by more than a quarter. */
export async function runLargeRepair(megabytes: number, log: Log): Promise<void> {
  const cluster = await ProcessCluster.start({
    members: 1,
    proxied: false,
    flags: [`--quota-backend-bytes=${2e6 * megabytes}`],
  });
  const member = cluster.members[0] as MemberProcess;
  const client = createEtcd3Client(cluster.endpoints);
  const restart = async (): Promise<void> => {
    await member.stop('SIGKILL');
    member.start();
    await cluster.ready(120_000);
  };
  try {
    await cluster.ready(60_000);
    const written = await fill(client, megabytes, log);
    // The baseline must not include garbage from the writes.
    await restart();
    await repairWithLeases(member, client, log);
    await restart();
    const found = await withRetries(() => client.getAll().prefix('large/').count());
    log(`${found} of ${written} keys exist after a restart`);
    if (found !== written) throw new Error('keys were lost');
  } finally {
    client.close();
    await cluster.stop();
  }
}

async function fill(client: Etcd3, megabytes: number, log: Log): Promise<number> {
  const value = Buffer.alloc(valueBytes, 'value');
  let count = 0;
  while (count * valueBytes < megabytes * 1e6) {
    const success = Array.from({ length: putsPerTxn }, () => ({
      request_put: { key: Buffer.from(`large/${count++}`), value },
    }));
    await withRetries(() => client.kv.txn({ success }));
    if ((count * valueBytes) % 1e8 === 0) log(`${(count * valueBytes) / 1e6} MB written`);
  }
  return count;
}

async function repairWithLeases(member: MemberProcess, client: Etcd3, log: Log): Promise<void> {
  const leases = new RenewedLeases();
  await withRetries(() => client.get('large/0').exec());
  await leases.start(client, leaseCount, ttlSeconds);
  await sleep(ttlSeconds * 1_000);
  // Resets the peak.
  writeFileSync(`/proc/${member.pid}/clear_refs`, '5');
  const [before, startMs] = [peakMebibytes(member), performance.now()];
  const longestPutMs = await damageAndRepair(member, client);
  const seconds = (performance.now() - startMs) / 1_000;
  await sleep(ttlSeconds * 1_000);
  const peak = peakMebibytes(member);
  const alive = await client.getAll().prefix('leased/').count();
  leases.release();
  log(`repaired in ${seconds.toFixed(1)} s; the longest put took ${longestPutMs.toFixed(0)} ms`);
  log(
    `${alive} of ${leaseCount} leases are alive; resident memory was ${before} MiB before, and ${peak} MiB at its peak`,
  );
  if (alive < leaseCount || leases.losses.length > 0) throw new Error('leases were lost');
  if (peak > before * (1 + memoryGrowthMax)) throw new Error('memory grew by more than a quarter');
}

/** Returns the highest latency of the puts that were sent meanwhile. */
async function damageAndRepair(member: MemberProcess, client: Etcd3): Promise<number> {
  const { backend } = await readGeneration(member);
  fileFaults['bit flipped'](
    join(backend, listFiles(backend).find((name) => name.endsWith('.ldb')) ?? ''),
    new Prng(1, 'damage'),
  );
  // Makes the member read the file. The request may time out before the repair ends.
  client.maintenance.defragment().catch(() => undefined);
  let longestMs = 0;
  await waitFor(member, 'the end of its repair', async () => {
    const sentMs = performance.now();
    await client.put('probe').value('x');
    longestMs = Math.max(longestMs, performance.now() - sentMs);
    return (await metric(member, 'leasehold_disk_repairs_total')) === 1;
  });
  return longestMs;
}

function peakMebibytes({ pid }: MemberProcess): number {
  return Math.round(Number(/VmHWM:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1]) / 1024);
}
