/** The first write after a pause finds that its connection is gone, and is sent over a new one, once. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { Client } from '../../../src/client/client.ts';
import { TcpProxy } from '../../../src/platform/tcp-proxy.ts';
import { Fixture } from '../../server/api/wire-client.ts';

async function connect() {
  const fixture = await Fixture.start();
  const proxy = new TcpProxy({ host: '127.0.0.1', port: fixture.port });
  const client = new Client({ endpoints: [`127.0.0.1:${await proxy.listen()}`], timeout: '20s' });
  onTestFinished(async () => {
    vi.restoreAllMocks();
    await client.close();
    await proxy.close();
    await fixture.stop();
  });
  await client.put('key', 'before');
  return { client, proxy };
}

/** As in a suspended machine, only the wall clock advances. */
function pause(): void {
  const { now } = Date;
  vi.spyOn(Date, 'now').mockImplementation(() => now() + 80_000);
}

test.each([
  ['was closed', (proxy: TcpProxy) => proxy.reset()],
  ['was dropped silently', (proxy: TcpProxy) => proxy.halfOpen('target')],
])('writes succeed after a pause in which the connection %s', async (_, lose) => {
  const { client, proxy } = await connect();
  lose(proxy);
  pause();
  await Promise.all([client.put('key', 'after'), client.put('key', 'after')]);
  expect(await client.get('key')).toMatchObject({ text: 'after', version: 3n });
  expect(proxy.accepted).toBe(2);
});

test('a connection that has survived the pause is kept', async () => {
  const { client, proxy } = await connect();
  pause();
  await client.put('key', 'after');
  expect(proxy.accepted).toBe(1);
});
