/**
 * `maxBlocked` with real threads and members. `package.test.ts` has the packed library and its bundles.
 * @module-tag slow
 */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { copyFileSync, readFileSync, rmSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import type { Worker } from 'node:worker_threads';
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { Client } from '../../../src/client/client.ts';
import { clusterTls } from '../../../src/client/transport/tls.ts';
import { readClusterFile } from '../../../src/credentials/cluster-file.ts';
import { FileCluster } from '../../cluster/cluster-file/file-cluster.ts';
import { startLeasehold } from '../../real-clients/targets.ts';
import { startEtcd, type Target } from '../../support/etcd-cluster.ts';
import { tempDir } from '../../support/temp.ts';
import { type ClientTarget, startTarget } from '../target.ts';

const leasectl = fileURLToPath(new URL('../../../dist/bin/leasectl.js', import.meta.url));
const ttlMs = 3_000;
const block = (ms: number) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);

/** Blocks for two TTLs under a lock. The release shows that the cluster still had the key. */
async function expectKept(client: Client): Promise<void> {
  const result = client.lock('kept', { ttl: ttlMs }, ({ signal }) => {
    for (let step = 0; step < 6; step++) {
      block(ttlMs / 3);
      signal.throwIfAborted();
    }
    return 'kept';
  });
  expect(await result).toBe('kept');
}

async function createWithThread(options): Promise<{ client: Client; thread: Worker }> {
  const started = once(process, 'worker');
  const client = new Client({ maxBlocked: '60s', ...options });
  onTestFinished(() => client.close());
  return { client, thread: (await started)[0] };
}

describe('on one member', () => {
  let target: ClientTarget;
  beforeAll(async () => {
    target = await startTarget();
  });
  afterAll(() => target?.stop());

  function startProgram(body: string, ...flags: string[]) {
    const program = `import { Client } from '${new URL('../../../src/client/client.ts', import.meta.url)}';
      const client = new Client({ endpoints: ${JSON.stringify(target.endpoints)}, maxBlocked: '10m' });
      ${body}`;
    const child = spawn(process.execPath, [...flags, '--input-type=module', '-e', program]);
    const run = { child, output: '', closed: once(child, 'close') };
    for (const stream of [child.stdout, child.stderr]) stream.on('data', (text) => (run.output += text));
    onTestFinished(() => void child.kill('SIGKILL'));
    return run;
  }

  test('a block within maxBlocked keeps a lock, a term and a registration, and close ends the thread', async () => {
    const { client, thread } = await createWithThread({ endpoints: target.endpoints });
    const { value: term } = await client
      .election('leader', { ttl: ttlMs + 1_000 })
      .campaign('a')
      .next();
    await client.register('instance', 'a', { ttl: ttlMs });
    const { createRevision } = await client.get('instance');
    await expectKept(client);
    await term.proclaim('b');
    expect((await client.get('instance')).createRevision).toBe(createRevision);
    await client.close();
    await vi.waitUntil(() => thread.threadId === -1, 20_000);
  });

  test('a longer block loses the lock, which the signal shows before the block ends', async () => {
    await using client = new Client({ endpoints: target.endpoints, maxBlocked: '1s' });
    const { signal } = await client.lock('lost', { ttl: ttlMs });
    block(1_000 + ttlMs + 1_500);
    expect(signal.reason.message).toContain('maxBlocked is 1 s; raise it');
    await client.lock('lost', { timeout: '10s' }, () => {});
  });

  test('a thread that dies causes a warning, and the client still renews', async () => {
    const { client, thread } = await createWithThread({ endpoints: target.endpoints });
    const lease = await client.lease({ ttl: ttlMs });
    const warned = once(process, 'warning');
    await thread.terminate();
    expect((await warned)[0].message).toContain('The thread of maxBlocked cannot renew leases: it has stopped');
    await sleep(ttlMs + 500);
    expect(lease.held()).toBe(true);
  });

  test('a process that is killed in a block frees its lock after the TTL', async () => {
    const run = startProgram(`await client.lock('crash', { ttl: ${ttlMs} });
      process.stdout.write('held', () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 60_000));`);
    await vi.waitUntil(() => run.output === 'held', 30_000);
    await using rival = new Client({ endpoints: target.endpoints });
    await expect(rival.lock('crash', { timeout: 2 * ttlMs })).rejects.toMatchObject({ code: 'timeout' });
    run.child.kill('SIGKILL');
    await rival.lock('crash', { timeout: ttlMs + 5_000 }, () => {});
  });

  test('the thread neither keeps an unclosed client running nor loads preloaded modules', async () => {
    const preload = `--import=data:text/javascript,process.getBuiltinModule('fs').writeSync(1,'preloaded;')`;
    const flags = [preload, '--max-old-space-size=512', '--use-system-ca', '--tls-min-v1.3'];
    const run = startProgram(
      `await client.lock('exit', () => new Promise((end) => setTimeout(end, 2_000)));`,
      ...flags,
    );
    expect([await run.closed, run.output]).toEqual([[0, null], 'preloaded;']);
  });

  test('a process that may not start threads gets an error', async () => {
    const run = startProgram('', '--permission', '--allow-fs-read=*');
    await run.closed;
    expect(run.output).toMatch(/maxBlocked needs a worker thread.*--allow-worker/);
  });
});

test('the thread uses TLS from the options, and from a cluster file that is given, deleted or replaced', async () => {
  const cluster = await FileCluster.create(tempDir(), ['a']);
  onTestFinished(() => cluster.stop());
  await cluster.startAll();
  const deleted = `${cluster.clientFile}.copy`;
  copyFileSync(cluster.clientFile, deleted);
  const replaced = new FileCluster(tempDir(), cluster.addresses).clientFile;
  const { ca, cert, key, serverName } = clusterTls(readClusterFile(cluster.clientFile));
  const tls = { ca: Buffer.from(ca), cert: Buffer.from(cert), key: Buffer.from(key), serverName };
  const clients = [
    { endpoints: [cluster.addresses['a']], tls },
    { clusterFile: readFileSync(cluster.clientFile, 'utf8') },
    { clusterFile: deleted },
    { clusterFile: replaced, tls: { onCertificateError() {} } },
  ].map((options) => new Client({ ...options, maxBlocked: '60s' }));
  rmSync(deleted);
  copyFileSync(cluster.clientFile, replaced);
  onTestFinished(() => Promise.all(clients.map((client) => client.close())));
  const leases = await Promise.all(clients.map((client) => client.lease({ ttl: 3 * ttlMs })));
  block(4 * ttlMs);
  expect(leases.map((lease) => lease.held())).toEqual([true, true, true, true]);
  for (const lease of leases) await lease.put('key', 'value');
});

async function expectKeptWithPassword(target: Target): Promise<void> {
  onTestFinished(() => target.stop());
  for (const command of ['user add root:secret', 'role add root', 'user grant-role root root', 'auth enable']) {
    execFileSync(process.execPath, [leasectl, `--endpoints=${target.endpoints}`, ...command.split(' ')]);
  }
  const auth = { user: 'root', password: 'secret' };
  await using client = new Client({ endpoints: target.endpoints, auth, maxBlocked: '60s' });
  await expectKept(client);
}

test('the thread authenticates with a password', async () => {
  await expectKeptWithPassword(await startLeasehold({ members: 1 }));
});

test('the thread works with etcd', { tags: ['etcd'] }, async () => {
  await expectKeptWithPassword(await startEtcd([], 1));
});
