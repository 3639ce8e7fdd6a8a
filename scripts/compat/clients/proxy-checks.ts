/**
 * Checks that leases and watches work through a reverse proxy with etcdctl, curl and the client library, including
 * after a leader failure.
 */
import assert from 'node:assert/strict';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { retry } from '../../../cluster/launcher/poll.ts';
import { Client } from '../../../src/client/client.ts';
import { cacheDir, findEtcd } from '../../etcd/program.ts';
import { BackgroundProcess } from '../background.ts';
import { runCommand } from '../build-cache.ts';
import { Checks } from '../checks.ts';
import type { Check, Log } from '../client.ts';
import type { Cluster } from '../cluster.ts';
import { base64 } from '../gateway.ts';

const ttlSeconds = 10;

type Command = readonly string[];

interface Setup {
  readonly checks: Checks;
  readonly cluster: Cluster;
  readonly curl: (path: string, ...args: Command) => Command;
  readonly etcdctl: (...args: Command) => Command;
  /** Both are closed after the last check. */
  readonly start: (command: Command) => BackgroundProcess;
  readonly connect: () => Client;
}

export async function checkProxy(url: string, cluster: Cluster, log: Log): Promise<readonly Check[]> {
  const { credentials } = cluster;
  assert(credentials !== undefined);
  const { cacert, cert, key } = credentials.files;
  const etcdctl = join(dirname(findEtcd(process.env, cacheDir).program), 'etcdctl');
  const cleanups: (() => Promise<unknown>)[] = [];
  const anonymous = ['curl', '-fsSN', '--noproxy', '*', '--cacert', cacert];
  const setup: Setup = {
    checks: new Checks(),
    cluster,
    curl: (path, ...args) => [...anonymous, '--cert', cert, '--key', key, ...args, url + path],
    etcdctl: (...args) => [etcdctl, `--endpoints=${url}`, '--dial-timeout=10s', ...credentials.options, ...args],
    start: (command) => {
      const program = new BackgroundProcess(command, log);
      cleanups.push(() => program.stop());
      return program;
    },
    connect: () => {
      const client = new Client({ endpoints: [url], tls: credentials.certificate.pem, timeout: '30s' });
      cleanups.push(() => client.close());
      return client;
    },
  };
  try {
    await retry(() => output(setup.curl('/health')), 30_000);
    await setup.checks.check('a client without a certificate is rejected', () =>
      assert.rejects(output([...anonymous, `${url}/health`])),
    );
    await setup.checks.check('a value of 1.2 MB is stored and read', () => checkLargeValue(setup.connect()));
    for (const version of ['--http1.1', '--http2']) {
      await setup.checks.check(`curl ${version}: a watch sees a leased key expire`, () =>
        checkJsonLease(setup, version),
      );
    }
    await checkFailover(setup);
    return setup.checks.all;
  } catch (error) {
    // A check that fails under the same name on etcd is not counted, which would hide a broken configuration.
    return [...setup.checks.all, { name: `the proxy works with ${cluster.server.name}`, failed: String(error) }];
  } finally {
    await Promise.allSettled(cleanups.map((cleanup) => cleanup()));
  }
}

function output([program = '', ...args]: Command): Promise<string> {
  return runCommand(program, args, { timeoutMs: 30_000 });
}

async function checkLargeValue(client: Client): Promise<void> {
  const value = 'x'.repeat(1_200_000);
  await client.put('large', value);
  assert((await client.get('large'))?.text === value, 'the value differs');
}

async function checkJsonLease({ curl, start }: Setup, version: string): Promise<void> {
  const post = (path: string, body: object): Command => curl(`/v3/${path}`, version, '-d', JSON.stringify(body));
  const key = base64(version);
  const watch = start(post('watch', { create_request: { key } }));
  await watch.waitForOutput(/"created":true/);
  const { ID } = JSON.parse(await output(post('lease/grant', { TTL: 4 }))) as { ID: string };
  await output(post('kv/put', { key, lease: ID }));
  assert.match(await output(post('lease/keepalive', { ID })), /"TTL":"4"/);
  await watch.waitForOutput(/"DELETE"/);
}

/** Opens each kind of stream once per member. The proxy assigns them round-robin, so the leader serves some. */
async function checkFailover(setup: Setup): Promise<void> {
  const { checks, cluster, etcdctl } = setup;
  await output(etcdctl('put', 'watched', 'before'));
  const verifiers = {
    'etcdctl keeps its leases': await etcdctlLeases(setup),
    'etcdctl keeps its watches': await etcdctlWatches(setup),
    'the library keeps its leases': await libraryLeases(setup),
    'the library keeps its watches': await libraryWatches(setup),
  };
  await cluster.killLeader();
  await retry(() => output(etcdctl('put', 'watched', 'after')), 60_000);
  // A lease that is no longer renewed expires in this time.
  await sleep((ttlSeconds + 3) * 1_000);
  for (const [name, verify] of Object.entries(verifiers)) await checks.check(`leader killed: ${name}`, verify);
}

type Verifier = () => Promise<void>;

async function etcdctlLeases({ cluster, etcdctl, start }: Setup): Promise<Verifier> {
  const granted = await Promise.all(cluster.endpoints.map(() => output(etcdctl('lease', 'grant', String(ttlSeconds)))));
  const ids = granted.map((line) => line.split(' ')[1] ?? '');
  await Promise.all(ids.map((id) => start(etcdctl('lease', 'keep-alive', id)).waitForOutput(/keepalived/)));
  return async () => {
    for (const id of ids) assert.match(await output(etcdctl('lease', 'timetolive', id)), /remaining/);
  };
}

async function etcdctlWatches({ cluster, etcdctl, start }: Setup): Promise<Verifier> {
  const watches = cluster.endpoints.map(() => start(etcdctl('watch', '--rev=1', 'watched')));
  for (const watch of watches) await watch.waitForOutput(/before/);
  return async () => {
    for (const watch of watches) await watch.waitForOutput(/^PUT\nwatched\nbefore\nPUT\nwatched\nafter\n/);
  };
}

async function libraryLeases({ cluster, connect }: Setup): Promise<Verifier> {
  const leases = await Promise.all(cluster.endpoints.map(() => connect().lease({ ttl: `${ttlSeconds}s` })));
  // The first renewal opens the stream.
  await sleep((ttlSeconds / 2) * 1_000);
  return async () => {
    for (const lease of leases) {
      assert(lease.held(), 'a lease was lost');
      await lease.put('leased', 'alive');
    }
  };
}

async function libraryWatches({ cluster, connect }: Setup): Promise<Verifier> {
  const options = { from: 1n, signal: AbortSignal.timeout(180_000) };
  const watches = cluster.endpoints.map(() => connect().watch({ prefix: 'watched' }, options)[Symbol.asyncIterator]());
  const expectNext = async (text: string): Promise<void> => {
    for (const watch of watches) {
      const { value } = await watch.next();
      assert.equal(value && 'kv' in value && value.kv.text, text);
    }
  };
  await expectNext('before');
  return () => expectNext('after');
}
