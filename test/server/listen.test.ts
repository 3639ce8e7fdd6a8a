/** Where a member listens for a URL: `localhost` is two addresses and one port. */
import { spawnSync } from 'node:child_process';
import { lstatSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer, type ListenOptions, type Server } from 'node:net';
import { networkInterfaces, tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { listenAt, tryToListen } from '../../src/server/listen.ts';

const servers: Server[] = [];
afterEach(async () => {
  for (const server of servers.splice(0)) await new Promise((resolve) => server.close(resolve));
});

async function open(place: ListenOptions): Promise<Server> {
  const server = createServer();
  await new Promise<void>((resolve, reject) => server.once('error', reject).listen(place, resolve));
  servers.push(server);
  return server;
}
const listener = {
  listen: async (host: string, port: number) => ((await open({ host, port })).address() as { port: number }).port,
  listenPath: async (path: string) => void (await open({ path })),
};

const hasSix = Object.values(networkInterfaces()).some((found) => found?.some(({ address }) => address === '::1'));
const localhost = (port: number) => ({ host: 'localhost', port, secure: false, text: `http://localhost:${port}` });

test('localhost listens on 127.0.0.1, and on ::1 if there is one, on the same port', async () => {
  const addresses = await listenAt('listen-client-urls', localhost(0), listener);
  const port = Number(addresses[0]?.replace('127.0.0.1:', ''));
  expect(port).toBeGreaterThan(0);
  expect(addresses).toEqual([`127.0.0.1:${port}`, ...(hasSix ? [`[::1]:${port}`] : [])]);
});

test('a machine without ::1 has one address; a port that is taken at one of the two is refused', async () => {
  const four = async (host: string, port: number): Promise<number> => {
    if (host === '::1') throw Object.assign(new Error('no such address'), { code: 'EADDRNOTAVAIL' });
    return port;
  };
  expect(await listenAt('listen-client-urls', localhost(2379), { ...listener, listen: four })).toEqual([
    '127.0.0.1:2379',
  ]);
  const port = await listener.listen(hasSix ? '::1' : '127.0.0.1', 0);
  await expect(tryToListen('listen-client-urls', localhost(port))).rejects.toThrow(
    `--listen-client-urls: http://localhost:${port} is in use by another process; stop it or choose another port`,
  );
});

test('the file of a socket that was left behind is taken over; a living one, and a file of another kind, are not', {
  tags: ['posix'],
}, async () => {
  const home = mkdtempSync(join(tmpdir(), 'listen-'));
  try {
    const path = join(home, 'client:1');
    const url = { host: '', port: 0, path, secure: false, text: `unix://${path}` };
    // As after SIGKILL.
    const left = `require('node:net').createServer().listen(${JSON.stringify(path)}, () => process.kill(process.pid, 'SIGKILL'))`;
    spawnSync(process.execPath, ['-e', left]);
    expect(lstatSync(path).isSocket()).toBe(true);
    expect(await listenAt('listen-client-urls', url, listener)).toEqual([`unix://${path}`]);
    await expect(tryToListen('listen-client-urls', url)).rejects.toThrow('is in use by another process');
    const file = join(home, 'file');
    writeFileSync(file, 'mine');
    await expect(tryToListen('listen-client-urls', { ...url, path: file })).rejects.toThrow('is in use');
    expect(readFileSync(file, 'utf8')).toBe('mine');
  } finally {
    rmSync(home, { recursive: true, force: true });
  }
});
