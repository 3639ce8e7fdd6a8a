/** Listening on `localhost` and on Unix sockets. */
import { spawnSync } from 'node:child_process';
import { lstatSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer, type ListenOptions, type Server } from 'node:net';
import { networkInterfaces } from 'node:os';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { listenAt, tryToListen } from '../../../src/server/network/listen.ts';
import { tempDir } from '../../support/temp.ts';

const servers: Server[] = [];
afterEach(async () => {
  for (const server of servers.splice(0)) await new Promise((resolve) => server.close(resolve));
});

async function open(options: ListenOptions): Promise<Server> {
  const server = createServer();
  await new Promise<void>((resolve, reject) => server.once('error', reject).listen(options, resolve));
  servers.push(server);
  return server;
}
const listener = {
  listen: async (host: string, port: number) => ((await open({ host, port })).address() as { port: number }).port,
  listenPath: async (path: string) => void (await open({ path })),
};

const hasIpv6 = Object.values(networkInterfaces()).some((found) => found?.some(({ address }) => address === '::1'));
const localhost = (port: number) => ({ host: 'localhost', port, secure: false, text: `http://localhost:${port}` });

test('localhost listens on 127.0.0.1, and on ::1 if there is one, on the same port', async () => {
  const addresses = await listenAt('listen-client-urls', localhost(0), listener);
  const port = Number(addresses[0]?.replace('127.0.0.1:', ''));
  expect(port).toBeGreaterThan(0);
  expect(addresses).toEqual([`127.0.0.1:${port}`, ...(hasIpv6 ? [`[::1]:${port}`] : [])]);
});

test('a missing ::1 is skipped, but a port in use on either address is an error', async () => {
  const listenIpv4Only = async (host: string, port: number): Promise<number> => {
    if (host === '::1') throw Object.assign(new Error('no such address'), { code: 'EADDRNOTAVAIL' });
    return port;
  };
  expect(await listenAt('listen-client-urls', localhost(2379), { ...listener, listen: listenIpv4Only })).toEqual([
    '127.0.0.1:2379',
  ]);
  const port = await listener.listen(hasIpv6 ? '::1' : '127.0.0.1', 0);
  await expect(tryToListen('listen-client-urls', localhost(port))).rejects.toThrow(
    `--listen-client-urls: http://localhost:${port} is in use by another process; stop it or choose another port`,
  );
});

test('without permission, the advice names the port or the directory of the socket', async () => {
  const deny = () => Promise.reject(Object.assign(new Error('permission denied'), { code: 'EACCES' }));
  const denied = { listen: deny, listenPath: deny };
  const path = join(tempDir('listen-'), 'client:1');
  const socket = { host: '', port: 0, path, secure: false, text: `unix://${path}` };
  await expect(listenAt('listen-client-urls', localhost(80), denied)).rejects.toThrow('choose a port above 1023');
  await expect(listenAt('listen-client-urls', socket, denied)).rejects.toThrow('a directory that this user can write');
});

test('a stale socket file is replaced, but a live socket or a regular file is not', {
  tags: ['posix'],
}, async () => {
  const home = tempDir('listen-');
  const path = join(home, 'client:1');
  const url = { host: '', port: 0, path, secure: false, text: `unix://${path}` };
  // As after SIGKILL.
  const script = `require('node:net').createServer().listen(${JSON.stringify(path)}, () => process.kill(process.pid, 'SIGKILL'))`;
  spawnSync(process.execPath, ['-e', script]);
  expect(lstatSync(path).isSocket()).toBe(true);
  expect(await listenAt('listen-client-urls', url, listener)).toEqual([`unix://${path}`]);
  await expect(tryToListen('listen-client-urls', url)).rejects.toThrow('is in use by another process');
  const file = join(home, 'file');
  writeFileSync(file, 'mine');
  await expect(tryToListen('listen-client-urls', { ...url, path: file })).rejects.toThrow('is in use');
  expect(readFileSync(file, 'utf8')).toBe('mine');
});
