/**
 * Each rule of cluster/monitoring/alerts.yaml fires on the metrics of real members in the state that it describes.
 * @module-tag slow
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { ProcessCluster } from '../../../cluster/launcher/cluster.ts';
import { buildMemberFlags, freeLayout } from '../../../cluster/launcher/layout.ts';
import { defaultProgram } from '../../../cluster/launcher/member-process.ts';
import { retry } from '../../../cluster/launcher/poll.ts';
import { root } from '../../../scripts/steps.ts';
import { Client } from '../../../src/client/client.ts';
import { TcpProxy } from '../../../src/platform/tcp-proxy.ts';
import { tempDir } from '../../support/temp.ts';
import { runLeasectl } from '../../tools/cli/run-leasectl.ts';
import { firingAlerts, hasPromtool, rules, scrape } from './promtool.ts';

const polling = { timeout: 40_000, interval: 300 };

async function start(settings) {
  const cluster = await ProcessCluster.start(settings).finally(() => vi.useRealTimers());
  onTestFinished(() => cluster.stop());
  await cluster.ready(60_000);
  return cluster;
}

async function post({ endpoint }, path, body) {
  const response = await fetch(`http://${endpoint}/v3/${path}`, { method: 'POST', body: JSON.stringify(body) });
  expect(response.status).toBe(200);
  return response.json();
}

const put = (member, value = '') => post(member, 'kv/put', { key: btoa('k'), value: btoa(value) });

const leasectl = ({ endpoint }, ...words) =>
  retry(async () => expect(await runLeasectl([...words, `--endpoints=${endpoint}`])).toMatchObject({ code: 0 }));

/** Causes a fault, and waits until the alerts fire. `expected` has some of their labels, by name. */
async function expectAlerts(members, expected, cause) {
  const before = await scrape(members);
  await cause();
  const alerts = Object.entries(expected).map(([alertname, labels]) =>
    expect.objectContaining({ alertname, ...labels }),
  );
  await expect
    .poll(async () => firingAlerts(before, await scrape(members)), polling)
    .toEqual(expect.arrayContaining(alerts));
}

async function expectNoAlerts(members) {
  const duringWrite = async () => {
    const before = await scrape(members);
    await put(members[0]);
    return firingAlerts(before, await scrape(members));
  };
  await expect.poll(duringWrite, polling).toEqual([]);
}

test.each(rules)('$alert links to its remedy and is tested here', ({ alert, annotations }) => {
  const [page, anchor] = annotations.runbook_url.split('#');
  expect(anchor).toBe(alert.toLowerCase());
  expect(readFileSync(join(root, page), 'utf8')).toContain(`\n### ${alert}\n`);
  expect(readFileSync(new URL(import.meta.url), 'utf8')).toContain(`${alert}: {`);
});

describe('alerts fire for', { timeout: 180_000, tags: ['linux'] }, () => {
  beforeEach(({ skip }) => {
    if (!hasPromtool) skip('promtool is not installed (Debian: prometheus)');
  });

  test('alarms and lost members, but not for a healthy cluster without a quota', async () => {
    const cluster = await start({ tls: true, flags: ['--quota-backend-bytes=-1'] });
    const { members } = cluster;
    await expectNoAlerts(members);
    // A pod without an address is no target, so its series end.
    await expectAlerts(members.slice(1), { LeaseholdMemberDown: {} }, () => {});
    await expectAlerts([], { LeaseholdNoLeader: {} }, () => {});
    const memberID = (await retry(() => put(members[0]))).header.member_id;
    const server_id = BigInt(memberID).toString(16);
    const raise = (alarm) =>
      retry(() => post(members[0], 'maintenance/alarm', { action: 'ACTIVATE', memberID, alarm }));
    await expectAlerts([members[1]], { LeaseholdNoSpaceAlarm: { server_id } }, () => raise('NOSPACE'));
    await expectAlerts([members[1]], { LeaseholdCorruptAlarm: { server_id } }, () => raise('CORRUPT'));
    await leasectl(members[0], 'alarm', 'disarm');
    await expectNoAlerts(members);

    const leader = await cluster.leader();
    const instance = leader.name;
    const isolated = {
      LeaseholdMemberWithoutLeader: { instance },
      LeaseholdLeaderChanges: {},
      LeaseholdPeerLinkDegraded: { instance, problem: 'unreachable' },
    };
    await expectAlerts(members, isolated, () => cluster.cutPeers(instance, false));
    const other = members.find((member) => member !== leader);
    const down = { LeaseholdMemberDown: { instance: other.name }, LeaseholdNoLeader: {} };
    await expectAlerts(members, down, () => other.stop('SIGKILL'));

    const blocked = new TcpProxy({ host: '127.0.0.1', port: leader.peerPort });
    onTestFinished(() => blocked.close());
    other.flags.push(`--peer-dial=${instance}=http://127.0.0.1:${await blocked.listen()}`);
    blocked.cut();
    cluster.heal();
    const oneWay = { LeaseholdPeerLinkDegraded: { instance: other.name, problem: 'one_way_link' } };
    await expectAlerts(members, oneWay, () => other.start());
  });

  test('a long pause, late or frozen expiry, and a slow or hung disk', async () => {
    const { members } = await start({ members: 1, faultEnv: { FAULT_WAL_DELAY: '1' } });
    const [member] = members;
    await expectAlerts(members, { LeaseholdStandsStill: {}, LeaseholdLeasesEndLate: {} }, async () => {
      await post(member, 'lease/grant', { TTL: 2 });
      member.signal('SIGSTOP');
      await pause(7_200);
      member.signal('SIGCONT');
    });
    await expectAlerts(members, { LeaseholdLeasesFrozen: {} }, () => leasectl(member, 'lease', 'freeze', '1h'));
    const putWithDelay = (ms) => {
      writeFileSync(`${member.dataDir}.sync`, String(ms));
      return put(member);
    };
    await expectAlerts(members, { LeaseholdSlowDisk: {} }, async () => {
      for (let i = 0; i < 3; i++) await putWithDelay(150);
    });
    await expectAlerts(members, { LeaseholdHungDisk: {} }, () => void putWithDelay(600_000).catch(() => undefined));
  });

  test('an expiring certificate, a filling quota and a damaged disk', async () => {
    // Issues the certificates, which are valid for a year, in the past.
    vi.setSystemTime(Date.now() - 360 * 86_400_000);
    const flags = ['--quota-backend-bytes=1000000', '--scrub-interval=200ms'];
    const { members } = await start({ members: 1, tls: true, flags });
    const soon = { LeaseholdCertificateEnds: { flag: 'cert-file' }, LeaseholdQuotaSoonFull: {} };
    await expectAlerts(members, soon, () => put(members[0], 'x'.repeat(850_000)));
    // A directory in place of the file makes the repair fail.
    const file = join(members[0].dataDir, 'member/PEERS');
    await expectAlerts(members, { LeaseholdDiskDamaged: {}, LeaseholdScrubOverdue: {} }, () =>
      retry(async () => {
        rmSync(file);
        mkdirSync(join(file, 'obstacle'), { recursive: true });
      }),
    );
    await expectAlerts(members, { LeaseholdDiskRepaired: {} }, () => rmSync(file, { recursive: true }));
  });

  test('a job that has failed, and one whose instances are all down, but not once it is unscheduled', async () => {
    const { members } = await start({ members: 1 });
    await using client = new Client({ endpoints: [members[0].endpoint], namespace: 'shop/' });
    await expectAlerts(members, { LeaseholdJobOverdue: { name: 'shop/nightly' } }, async () => {
      await (await client.schedule('nightly', { cron: '@yearly' }, () => {})).close();
      const stored = (await client.get('once:nightly%schedule')).json();
      await client.put('once:nightly%schedule', JSON.stringify({ ...stored, nextMs: Date.now() - 61_000 }));
    });
    await leasectl(members[0], 'unschedule', 'shop/nightly');
    await expectNoAlerts(members);
    await expectAlerts(members, { LeaseholdJobFailed: { name: 'shop/report', status: 'failed' } }, () =>
      client.once('report', { every: '1h' }, () => Promise.reject(new Error('disk full'))).catch(() => {}),
    );
  });

  test('a partition that keeps failing, and the instance in which it does', async () => {
    const { members } = await start({ members: 1 });
    await using client = new Client({ endpoints: [members[0].endpoint], namespace: 'shop/' });
    await expectAlerts(members, { LeaseholdPartitionProblem: { name: 'shop/tenants' } }, () =>
      client.partitions('tenants', { count: 1, onError() {} }, () => Promise.reject(new Error('no database'))),
    );
  });

  test('a lock that others wait for, but not an election, and not once it is unlocked', async () => {
    const { members } = await start({ members: 1 });
    await using client = new Client({ endpoints: [members[0].endpoint], namespace: 'shop/' });
    await client.election('leader').campaign('a').next();
    const standby = client.election('leader').campaign('b');
    standby.next().catch(() => {});
    await expectAlerts(members, { LeaseholdLockHeldLong: { kind: 'lock' } }, async () => {
      await client.lock('import');
      client.lock('import').catch(() => {});
    });
    expect(await (await fetch(`http://${members[0].endpoint}/metrics`)).text()).not.toMatch(/import|shop/);
    await leasectl(members[0], 'unlock', 'shop/import');
    await expectNoAlerts(members);
  });

  test('a full disk', async () => {
    const full = join(tempDir('leasehold-alerts-'), 'disk');
    const { members } = await start({ members: 1, faultEnv: { FAULT_DISK_FULL: full } });
    await expectAlerts(members, { LeaseholdMemberLacksSpace: { problem: 'full_disk' } }, async () => {
      writeFileSync(`${full}.log`, '');
      for (let i = 0; i < 20; i++) await put(members[0], 'x'.repeat(1_000_000)).catch(() => undefined);
    });
  });

  test('exhausted file descriptors and a full heap', async () => {
    const member = await startWithLowLimits();
    const sockets = [];
    const closeAll = () => sockets.splice(0).map((socket) => socket.destroy());
    onTestFinished(closeAll);
    await expectAlerts([member], { LeaseholdClientsTurnedAway: {}, LeaseholdOpenFiles: {} }, async () => {
      while (sockets.length < 2_750) {
        const batch = Array.from({ length: 250 }, () => idleClient(member.clientPort));
        sockets.push(...batch);
        await Promise.all(batch.map((socket) => new Promise((done) => socket.on('data', done).on('close', done))));
      }
    });
    closeAll();
    await expectAlerts([member], { LeaseholdHeapSoonFull: {} }, () => member.child.kill('SIGUSR2'));
  });
});

/** Uses its own address, so that scrapes are still admitted. A connection without a request would be closed early. */
function idleClient(port) {
  const socket = connect({ host: '127.0.0.1', port, localAddress: '127.0.0.2' }).on('error', () => undefined);
  socket.write('GET /version HTTP/1.1\r\nHost: localhost\r\n\r\n');
  return socket;
}

/** A member whose connections are limited by its 3,000 files, not by its small heap. It fills that on SIGUSR2. */
async function startWithLowLimits() {
  const directory = mkdtempSync(join(tmpdir(), 'leasehold-alerts-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const ballast = `import { getHeapStatistics as heap } from 'node:v8';
    const kept = [];
    process.on('SIGUSR2', () => setInterval(() => {
      while (heap().used_heap_size < 0.83 * heap().heap_size_limit) kept.push(new Array(100_000).fill(0));
    }, 100));`;
  const heapFlags = [
    '--max-old-space-size=200',
    '--max-semi-space-size=1',
    '--no-detect-ineffective-gcs-near-heap-limit',
  ];
  const node = [process.execPath, ...heapFlags, `--import=data:text/javascript,${encodeURIComponent(ballast)}`];
  const [spec] = await freeLayout(1, directory);
  const child = spawn('prlimit', ['--nofile=3000', ...node, defaultProgram, ...buildMemberFlags(spec, [spec])], {
    stdio: 'ignore',
  });
  onTestFinished(() => child.kill('SIGKILL') && once(child, 'exit'));
  const member = { ...spec, child, endpoint: `127.0.0.1:${spec.clientPort}` };
  await retry(() => put(member), 60_000);
  return member;
}
