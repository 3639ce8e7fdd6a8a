/**
 * What clients and operators see of the wait after a recovery, and of a local cluster that is deleted (S16).
 * @module-tag slow
 */
import { cpSync, renameSync, rmSync, utimesSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { buildMemberFlags } from '../../../cluster/launcher/layout.ts';
import { MemberProcess, metric } from '../../../cluster/launcher/member-process.ts';
import { until } from '../../../cluster/launcher/poll.ts';
import { Client } from '../../../src/client/client.ts';
import { lastingTempDir } from '../../../src/platform/files.ts';
import { markerPath, readUntilMs } from '../../../src/server/bootstrap/marker-files.ts';
import { runLeasectl } from '../../tools/cli/run-leasectl.ts';
import { RestoredCluster } from '../support/restored-cluster.ts';
import { readDataFormat } from '../upgrade/recorded-member.ts';

/** One member, which waits by default. Its markers are deleted by ending any wait. */
async function prepareMachine() {
  const cluster = await RestoredCluster.create(1);
  const [layout] = cluster.layouts;
  let member: MemberProcess | undefined;
  onTestFinished(async () => {
    await member?.stop('SIGKILL');
    await cluster.remove();
  });
  return {
    dataDir: layout.dataDir,
    restore: (file) => expect(cluster.restore(layout, file)).toMatchObject({ code: 0 }),
    stop: (signal) => member.stop(signal),
    ctl: (...args) => runLeasectl([...args, `--endpoints=${member.endpoint}`]),
    launch(wait = '') {
      member = new MemberProcess(layout, [...buildMemberFlags(layout, cluster.layouts), `--recovery-wait=${wait}`]);
      member.start();
      return member;
    },
    async start() {
      this.launch();
      await member.ready(60_000);
      const client = new Client({ endpoints: [member.endpoint] });
      onTestFinished(() => client.close().catch(() => undefined));
      return { client, member };
    },
  };
}

const post = ({ endpoint }, path, body) =>
  fetch(`http://${endpoint}${path}`, { method: 'POST', body: JSON.stringify(body) });

test('a restored cluster serves at once, and its locks wait for a TTL that only an ended lock had', async () => {
  const [old, next] = [await prepareMachine(), await prepareMachine()];
  const backup = join(old.dataDir, '..', 'backup.db');
  const before = await old.start();
  await using session = await before.client.session({ ttl: '10m' });
  await before.client.lock('migration', { session }, () => before.client.put('data', 'kept'));
  await session.close();
  // The record of the TTL raises the data format, and precedes any later write.
  await expect.poll(() => readDataFormat(old.dataDir)).toBe(9);
  await before.client.put('later', '');
  expect(await old.ctl('snapshot', 'save', backup)).toMatchObject({ code: 0 });
  await old.stop('SIGTERM');

  next.restore(backup);
  const { client, member } = await next.start();
  expect((await client.get('data'))?.text).toBe('kept');
  expect((await fetch(`http://${member.endpoint}/livez`)).status).toBe(200);
  expect((await next.ctl('recovery', 'status')).out).toMatch(/^locks wait for another (9m\d+s|10m0s), and other keys/);
  await expect(client.lock('migration', { timeout: '2s' })).rejects.toThrow(
    /locks wait after a recovery.*[56]\d\d s are left.*recovery end/,
  );
  expect(await (await fetch(`http://${member.endpoint}/metrics`)).text()).toMatch(
    /^leasehold_recovery_wait_seconds [56]\d\d/m,
  );
  expect(member.logTail(40)).toContain('recovery: locks wait');

  // A client without a deadline waits, as it would for a held lock.
  const waiters = [post(member, '/v3/lock/lock', { name: btoa('other') }), client.lock('migration')];
  expect(await Promise.race([...waiters, new Promise((resolve) => setTimeout(resolve, 1_000, 'waiting'))])).toBe(
    'waiting',
  );
  expect((await next.ctl('recovery', 'end')).out).toContain('the wait has ended');
  const [response, held] = await Promise.all(waiters);
  expect([response.status, held.held()]).toEqual([200, true]);
  await held.release();
  await post(member, '/v3/lock/unlock', { key: (await response.json()).key });
  expect((await next.ctl('recovery', 'end')).out).toContain('nothing to end');
  expect(member.logTail(40)).toContain('"msg":"recovery end"');
  await next.stop('SIGTERM');
});

test('a new cluster that must wait is alive and serves other writes, but is ready only afterwards', async () => {
  const machine = await prepareMachine();
  const member = machine.launch('10m');
  const status = async (path) => (await fetch(`http://${member.endpoint}/${path}`)).status;
  await expect.poll(() => member.logTail(40), { timeout: 60_000 }).toContain('recovery: locks wait');
  expect([await status('livez'), await status('readyz'), (await machine.ctl('put', 'a', 'b')).code]).toEqual([
    200, 503, 0,
  ]);
  expect(member.logTail(40)).not.toContain('ready to serve');
  await machine.ctl('recovery', 'end');
  await member.ready(60_000);
  expect(await machine.ctl('put', 'a', 'b', '--ttl=5s')).toMatchObject({ code: 0 });
});

test('a directory that is put back from a copy waits, also after a restart', async () => {
  const machine = await prepareMachine();
  await machine.start();
  await machine.stop('SIGTERM');
  cpSync(machine.dataDir, `${machine.dataDir}.copy`, { recursive: true });
  rmSync(machine.dataDir, { recursive: true });
  renameSync(`${machine.dataDir}.copy`, machine.dataDir);
  for (let start = 0; start < 2; start++) {
    const { client } = await machine.start();
    await expect(client.tryLock('ledger')).rejects.toThrow('locks wait after a recovery');
    await machine.stop('SIGKILL');
  }
  await machine.start();
  await machine.ctl('recovery', 'end');
  await machine.stop('SIGTERM');
});

test('a local cluster that is deleted waits only for a lock that was still held', async () => {
  const machine = await prepareMachine();
  const startAgain = async (signal) => {
    await machine.stop(signal);
    rmSync(machine.dataDir, { recursive: true });
    return (await machine.start()).client;
  };
  const { client: first } = await machine.start();
  await first.put('worker/7', 'alive', { ttl: '60s' });
  await first.lock('ledger', { ttl: '60s' }, () => undefined);

  const second = await startAgain('SIGTERM');
  expect((await machine.ctl('recovery', 'status')).out).toBe('locks do not wait\n');
  const held = await second.lock('ledger', { ttl: '12s' });

  // A holder that cannot reach the new cluster would believe in its lock for this long.
  const believesUntilMs = performance.now() + 12_000;
  const third = await startAgain('SIGKILL');
  await third.put('worker/7', 'alive', { ttl: '60s' });
  await third.lock('ledger', () => expect([held.held(), performance.now() > believesUntilMs]).toEqual([false, true]));
  await machine.stop('SIGTERM');
});

test('a member that restarts marks a held lock before it renews the lease', async () => {
  const machine = await prepareMachine();
  const { member } = await machine.start();
  await post(member, '/v3/lease/grant', { ID: 7, TTL: 60 });
  await post(member, '/v3/lock/lock', { name: btoa('ledger'), lease: 7 });
  // Applying the lock from the WAL would mark it, so it must be in the backend. A compaction writes that.
  const { header } = await (await post(member, '/v3/kv/put', { key: btoa('later') })).json();
  await post(member, '/v3/kv/compaction', { revision: header.revision, physical: true });
  await machine.stop('SIGTERM');
  // The markers are over, as after an outage.
  const subjects = [machine.dataDir, `${member.clientPort}`, `${member.peerPort}`];
  const markers = subjects.map((subject) => markerPath(lastingTempDir(), subject));
  for (const marker of markers) utimesSync(marker, new Date(), new Date());

  const restarted = machine.launch();
  let sentMs = 0;
  const renew = async () => {
    sentMs = Date.now();
    const response = await post(restarted, '/v3/lease/keepalive', { ID: 7 }).catch(() => undefined);
    return (await response?.json())?.result?.TTL === '60';
  };
  await restarted.until(renew, 'a renewal', 60_000, 5);
  await machine.stop('SIGKILL');
  const untilMs = Math.min(...markers.map(readUntilMs));
  for (const marker of markers) rmSync(marker);
  expect(untilMs - sentMs).toBeGreaterThanOrEqual(60_000);
});

test('a follower that stops before it has applied a release leaves no wait behind', { tags: ['posix'] }, async () => {
  const cluster = await RestoredCluster.create(3);
  const members = cluster.layouts.map(
    (layout) => new MemberProcess(layout, [...buildMemberFlags(layout, cluster.layouts), '--recovery-wait=']),
  );
  onTestFinished(async () => {
    await Promise.all(members.map((member) => member.stop('SIGKILL')));
    await cluster.remove();
  });
  const startEmpty = async () => {
    for (const { dataDir } of cluster.layouts) rmSync(dataDir, { recursive: true, force: true });
    for (const member of members) member.start();
    await Promise.all(members.map((member) => member.ready(60_000)));
  };
  await startEmpty();
  const leader = await until(async () => {
    const leads = await Promise.all(members.map((member) => metric(member, 'etcd_server_is_leader')));
    return members[leads.indexOf(1)];
  }, 'a leader');
  const follower = members.find((member) => member !== leader);
  await using client = new Client({ endpoints: [leader.endpoint] });
  await client.lock('ledger', { ttl: '60s' }, async () => {
    await post(follower, '/v3/kv/range', { key: btoa('ledger') });
    follower.signal('SIGSTOP');
  });
  await client.close();
  await Promise.all(members.map((member) => member.stop('SIGTERM')));

  await startEmpty();
  expect((await runLeasectl(['recovery', 'status', `--endpoints=${leader.endpoint}`])).out).toBe('locks do not wait\n');
});
