/** The error of a call whose timeout passes while the process is paused. */
import { expect, onTestFinished, test } from 'vitest';
import { Client } from '../../../src/client/client.ts';
import { TcpProxy } from '../../../src/platform/tcp-proxy.ts';
import { Fixture } from '../../server/api/wire-client.ts';

async function connectAndStall(): Promise<Client> {
  const fixture = await Fixture.start();
  const proxy = new TcpProxy({ host: '127.0.0.1', port: fixture.port });
  const client = new Client({ endpoints: [`127.0.0.1:${await proxy.listen()}`], timeout: 300 });
  onTestFinished(async () => {
    await proxy.close();
    await client.close();
    await fixture.stop();
  });
  await client.put('a', 'b', { timeout: '20s' });
  proxy.stall();
  return client;
}

test.each([
  ['get', (client) => client.get('a')],
  ['put', (client) => client.put('a', 'c')],
  ['tryLock', (client) => client.tryLock('job', { ttl: '30s' }, () => {})],
])('the timeout of %s names the pause', async (_, call) => {
  const result = call(await connectAndStall());
  await new Promise(setImmediate);
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1_500);
  await expect(result).rejects.toMatchObject({
    code: 'timeout',
    message: expect.stringMatching(/in time.*; this process was paused for at least [\d.]+ s$/),
  });
});
