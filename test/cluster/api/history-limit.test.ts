/**
 * S12: locks worth ten times the quota, on real members with authentication. Long names keep their number small.
 * `NAME_BYTES` sets another length, and prints a member's memory and disk use.
 * @module-tag extended
 * @module-tag linux
 */
import { execFileSync, spawnSync } from 'node:child_process';
import { expect, test } from 'vitest';
import { ProcessCluster } from '../../../cluster/launcher/cluster.ts';
import { metric } from '../../../cluster/launcher/member-process.ts';
import { Client } from '../../../src/client/client.ts';
import { RunningCommand } from '../../real-clients/run-etcdctl.ts';
import { runLeasectl } from '../../tools/cli/run-leasectl.ts';

const mebibyte = 2 ** 20;
const quotaBytes = 16 * mebibyte;
const nameBytes = Number(process.env.NAME_BYTES ?? 16_000);

test('no lock is refused through leader changes, space levels off, and a waiting Go mutex acquires', {
  timeout: 1_800_000,
}, async ({ skip, onTestFinished }) => {
  if (spawnSync('etcdctl', ['version']).error) skip('etcdctl is not installed');
  const cluster = await ProcessCluster.start({ proxied: false, flags: [`--quota-backend-bytes=${quotaBytes}`] });
  onTestFinished(() => cluster.stop());
  await cluster.ready(60_000);
  const { endpoints, members } = cluster;
  const leasectl = async (line) =>
    (await runLeasectl([...line.split(' '), `--endpoints=${endpoints}`, '--user=root:secret'])).out;
  await leasectl('user add root:secret');
  expect(await leasectl('auth enable')).toContain('Enabled');
  const ids = (await leasectl('member list')).match(/^\w+/gm);
  const lock = () => {
    const command = new RunningCommand(endpoints.join(), ['lock', '--ttl=60', '--user=root:secret', 'long'], 1_800_000);
    onTestFinished(() => command.child.kill('SIGKILL'));
    return command;
  };
  const holder = lock();
  await holder.waitForOutput('long/');
  const waiter = lock();
  await expect.poll(async () => (await leasectl('get --prefix --with-locks long/')).match(/long/g)).toHaveLength(2);
  const client = new Client({ endpoints, timeout: '30s', auth: { user: 'root', password: 'secret' } });
  onTestFinished(() => client.close());

  const samples = [];
  for (let round = 0; round < 10; round++) {
    // A lock leaves two versions of its key, each with 64 bytes of overhead.
    let left = quotaBytes / (2 * (nameBytes + 16 + 64));
    const work = async () => {
      while (left-- > 0) await client.lock(crypto.randomUUID().padEnd(nameBytes), () => undefined);
    };
    await Promise.all([...Array.from({ length: 30 }, work), leasectl(`move-leader ${ids[round % 3]}`)]);
    samples.push({
      size: await metric(members[0], 'etcd_mvcc_db_total_size_in_bytes', 10_000),
      memory: await metric(members[0], 'process_resident_memory_bytes', 10_000),
      disk: Number.parseInt(execFileSync('sh', ['-c', 'du -sb . 2>/dev/null; true'], { cwd: members[0].dataDir }), 10),
    });
  }
  if (process.env.NAME_BYTES) process.stdout.write(`${JSON.stringify(samples)}\n`);
  for (const { size, disk } of samples) {
    expect(size / quotaBytes).toSatisfy((ratio) => ratio > 0.75 && ratio < 1.1);
    // Twice the data, and five WAL segments.
    expect(disk).toBeLessThan(2 * quotaBytes + 80 * mebibyte);
  }
  expect(await metric(members[0], 'etcd_server_leader_changes_seen_total', 10_000)).toBeGreaterThan(5);
  for (const member of members) expect(member.logTail(10_000).match(/oldest part is compacted/g)).toHaveLength(1);
  expect(await leasectl('doctor')).toMatch(/ok +space +\d+ % used: 0 % live data, [789]\d % history/);
  // The waiter must reconnect, long after the revision at which it began was compacted.
  await new Promise((resolve) => setTimeout(resolve, 1_500));
  for (const member of members) {
    await member.stop('SIGKILL');
    member.start();
    await cluster.ready(60_000);
  }
  await holder.interrupt();
  await waiter.waitForOutput('long/');
});
