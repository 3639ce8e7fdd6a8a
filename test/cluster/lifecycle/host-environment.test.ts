/**
 * A real member and its host: the thread pool, the open file limit, `localhost` and systemd.
 * @module-tag slow
 */
import { readdirSync } from 'node:fs';
import { createRequire } from 'node:module';
import { connect } from 'node:net';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { afterEach, expect, test } from 'vitest';
import { metric } from '../../../cluster/launcher/member-process.ts';
import { retry } from '../../../cluster/launcher/poll.ts';
import { freePorts } from '../../../src/platform/free-ports.ts';
import { tempDir } from '../../support/temp.ts';
import { type GrpcConnection, http2PrefaceAndPing, openConnection, RawSocket, TestClient } from '../support/helpers.ts';
import { startStandalone } from '../support/standalone-member.ts';

interface Receiver {
  on(event: 'data', step: (bytes: Buffer) => void): void;
  bind(path: string): void;
  close(): void;
}

const connections: GrpcConnection[] = [];
afterEach(async () => {
  for (const connection of connections.splice(0)) connection.close();
});

test('a member has eight libuv threads unless UV_THREADPOOL_SIZE is set', async () => {
  const threads = async (env: Readonly<Record<string, string>>): Promise<number> => {
    const member = await startStandalone({ env });
    const count = readdirSync(`/proc/${member.pid}/task`).length;
    await member.stop('SIGTERM');
    return count;
  };
  const four = await threads({ UV_THREADPOOL_SIZE: '4' });
  expect(await threads({})).toBe(four + 4);
  expect(await threads({ UV_THREADPOOL_SIZE: '12' })).toBe(four + 8);
});

test('localhost is 127.0.0.1, and ::1 where there is one', async () => {
  const member = await startStandalone({ host: 'localhost' });
  const port = member.clientPort;
  const tryConnect = async (host: string): Promise<string> => {
    const socket = connect({ host, port });
    return new Promise((resolve) =>
      socket.once('connect', () => resolve('yes')).once('error', (e) => resolve(String(e))),
    );
  };
  expect(await tryConnect('127.0.0.1')).toBe('yes');
  expect(member.logTail(Infinity)).toContain(`"address":"127.0.0.1:${port}"`);
  if (member.logTail(Infinity).includes(`"address":"[::1]:${port}"`)) expect(await tryConnect('::1')).toBe('yes');
  else expect(await tryConnect('::1')).toMatch(/EADDRNOTAVAIL|EAFNOSUPPORT/);
});

test('the member notifies systemd when it is ready and when it stops', async ({ skip }) => {
  const require = createRequire(import.meta.url);
  let socket: Receiver;
  try {
    socket = new (require('node-unix-socket') as { DgramSocket: new () => Receiver }).DgramSocket();
  } catch {
    return skip('the optional package node-unix-socket is not there');
  }
  const home = tempDir('leasehold-notify-');
  const notifications: string[] = [];
  socket.on('data', (bytes) => void notifications.push(bytes.toString()));
  socket.bind(join(home, 'notify'));
  try {
    const member = await startStandalone({ env: { NOTIFY_SOCKET: join(home, 'notify') } });
    await retry(async () => expect(notifications).toEqual(['READY=1']));
    expect(member.logTail(Infinity)).toContain('"msg":"published"');
    await member.stop('SIGTERM');
    expect(member.exits).toEqual(['0']);
    await retry(async () => expect(notifications).toEqual(['READY=1', 'STOPPING=1']));
  } finally {
    socket.close();
  }
});

test('with a low open file limit, excess connections are refused with a reason and the member keeps serving', async () => {
  const metricsUrl = `http://127.0.0.1:${(await freePorts(1))[0]}`;
  const member = await startStandalone({
    command: ['prlimit', '--nofile=256:256'],
    flags: [`--listen-metrics-urls=${metricsUrl}`],
  });
  expect(member.logTail(Infinity)).toContain('this process may open 256 files');
  const connection = openConnection(member.endpoint);
  connections.push(connection);
  const client = new TestClient(connection.client);
  await retry(() => client.put('first'));
  const port = Number(member.endpoint.split(':')[1]);
  const idle: RawSocket[] = [];
  for (let i = 0; i < 400; i++) {
    const socket = new RawSocket(port);
    socket.send(http2PrefaceAndPing);
    idle.push(socket);
    if (i % 20 === 0) await client.put(`k/${i}`);
  }
  for (let i = 0; i < 40; i++) {
    await client.put(`more/${i}`);
    await pause(50);
  }
  expect(member.running, member.logTail(Infinity)).toBe(true);
  expect((await fetch(`${metricsUrl}/livez`)).status).toBe(200);
  const served = idle.filter(({ closed }) => !closed).length;
  expect(served).toBeGreaterThan(100);
  expect(served).toBeLessThan(200);
  // During a burst, some connections are closed without a message.
  expect(idle.some(({ received }) => received.includes('too many connections: this member may open files for'))).toBe(
    true,
  );
  for (const socket of idle) socket.destroy();
  await retry(async () => expect(await metric(member, 'client_connections_refused_total')).toBeGreaterThan(200));
  expect(member.logTail(Infinity).split('a shared limit is nearly reached').length - 1).toBe(1);
});
