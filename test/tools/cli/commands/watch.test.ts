/**
 * Tests failover and termination of `leasectl watch`. `test/tools/cli/etcdctl.test.ts` compares its output with
 * etcdctl's.
 */
import { afterEach, expect, it } from 'vitest';
import { Client } from '../../../../src/client/client.ts';
import { TcpProxy } from '../../../../src/platform/tcp-proxy.ts';
import { leasectl } from '../../../../src/tools/cli/leasectl.ts';
import { until } from '../../../server/api/wire-client.ts';
import { RealEtcd } from '../../../support/real-etcd.ts';
import { runLeasectl } from '../run-leasectl.ts';
import { noResponse, type ScriptedResponse, ScriptedServer } from '../scripted-server.ts';

const servers: ScriptedServer[] = [];
afterEach(() => {
  for (const server of servers.splice(0)) server.stop();
});

async function startServer(respond: (startRevision: string) => ScriptedResponse): Promise<ScriptedServer> {
  const server = await ScriptedServer.start({
    Watch: (request) =>
      respond(String((request['create_request'] as { start_revision?: string }).start_revision ?? '0')),
  });
  servers.push(server);
  return server;
}

const put = { type: 0, kv: { key: Buffer.from('k'), value: Buffer.from('v'), mod_revision: 7 } };
const createRequests = (server: ScriptedServer | undefined) =>
  server?.requests.map(({ request }) => request['create_request']);

it('W5: resumes on another member from the last printed event', async () => {
  const respond = (start: string): ScriptedResponse => {
    if (start === '0') return { header: { revision: 9 }, events: [put] };
    return { header: {}, canceled: true, compact_revision: 12 };
  };
  const [one, other] = [await startServer(respond), await startServer(respond)];
  const proxies = [one, other].map(({ endpoint }) => {
    return new TcpProxy({ host: '127.0.0.1', port: Number(endpoint.split(':').pop()) });
  });
  const ports = await Promise.all(proxies.map((proxy) => proxy.listen()));
  const endpoints = ports.map((port) => `127.0.0.1:${port}`).join(',');
  const argv = ['--endpoints', endpoints, 'watch', 'k', '--prev-kv'];
  let out = '';
  let err = '';
  const sink = {
    out: (text: string | Uint8Array) => (out += Buffer.from(text as string)),
    err: (text: string) => (err += text),
  };
  const host = { env: {}, interrupted: new AbortController().signal, input: async () => Buffer.alloc(0) };
  const running = leasectl(argv, { ...host, sink });
  await until(() => out !== '', 'the event is printed');
  const isFirst = one.requests.length > 0;
  proxies[isFirst ? 0 : 1]?.cut();
  const code = await running;
  expect(out).toBe('PUT\nk\nv\n');
  expect(createRequests(isFirst ? other : one)).toEqual([
    { key: Buffer.from('k'), start_revision: '7', prev_kv: true, progress_notify: true },
  ]);
  expect(err).toBe(
    'watch was canceled (etcdserver: mvcc: required revision has been compacted)\nError: watch is canceled by the server\n',
  );
  expect(code).toBe(5);
  await Promise.all(proxies.map((proxy) => proxy.close()));
});

/**
 * While a watcher catches up, etcd puts its current revision in every batch of 1,000. Only the events show the
 * watcher's position.
 */
it('misses nothing on etcd when the connection breaks between two batches', {
  tags: ['etcd'],
  timeout: 120_000,
}, async () => {
  const etcd = await RealEtcd.start();
  const proxy = new TcpProxy({ host: '127.0.0.1', port: etcd.port });
  const client = new Client({ endpoints: [etcd.address], timeout: '60s' });
  const puts = 2_500;
  try {
    await Promise.all(Array.from({ length: puts }, (_, i) => client.put('many', String(i))));
    const interrupt = new AbortController();
    const seen: string[] = [];
    const out = (text: string | Uint8Array): void => {
      const { Events } = JSON.parse(String(Buffer.from(text as string))) as { Events: { kv: { version: number } }[] };
      if (seen.length === 0) proxy.reset();
      for (const { kv } of Events) seen.push(String(kv.version));
      if (seen.length >= puts) interrupt.abort();
    };
    const argv = [`--endpoints=127.0.0.1:${await proxy.listen()}`, 'watch', 'many', '--rev=1', '-w', 'json'];
    const host = { env: {}, interrupted: interrupt.signal, input: async () => Buffer.alloc(0) };
    expect(await leasectl(argv, { ...host, sink: { out, err: () => {} } })).toBe(5);
    expect(seen).toEqual(Array.from({ length: puts }, (_, i) => String(i + 1)));
    expect(proxy.accepted).toBeGreaterThan(1);
  } finally {
    await client.close();
    await proxy.close();
    etcd.stop();
  }
});

it('runs a command for each event, and exits if it fails', { tags: ['posix'] }, async () => {
  const server = await startServer(() => ({ header: { revision: 7 }, events: [put, put] }));
  const run = await runLeasectl([
    '--endpoints',
    server.endpoint,
    'watch',
    'k',
    '--',
    'sh',
    '-c',
    'test "$ETCD_WATCH_KEY" = x',
  ]);
  expect(run.err).toBe('command ["sh" "-c" "test \\"$ETCD_WATCH_KEY\\" = x"] error (exit status 1)\n');
  expect([run.code, run.out]).toEqual([1, 'PUT\nk\nv\nPUT\nk\nv\n']);
});

it('ends when the user interrupts', async () => {
  const interrupt = new AbortController();
  const server = await startServer(() => noResponse);
  const running = runLeasectl(['--endpoints', server.endpoint, 'watch', '', '--prefix'], {}, '', interrupt.signal);
  await until(() => server.requests.length > 0, 'the watch request arrives');
  interrupt.abort();
  expect((await running).code).toBe(5);
  expect(createRequests(server)).toEqual([{ key: Buffer.of(0), range_end: Buffer.of(0), progress_notify: true }]);
});
