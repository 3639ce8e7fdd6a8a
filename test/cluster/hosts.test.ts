/**
 * A member and the machine it is started on: threads, open files, `localhost`, systemd. What it says to who is turned away. Real processes.
 * @module-tag slow
 */
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { createRequire } from 'node:module';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { afterEach, expect, test } from 'vitest';
import { freePorts } from '../../cluster/layout.ts';
import { metric } from '../../cluster/member-process.ts';
import { Alone, type AloneSettings } from './alone.ts';
import { Caller, http2Begun, insist, type Line, lineTo, PlainSocket } from './wire.ts';

interface Receiver {
  on(event: 'data', step: (bytes: Buffer) => void): void;
  bind(path: string): void;
  close(): void;
}

const members: Alone[] = [];
const lines: Line[] = [];
afterEach(async () => {
  for (const line of lines.splice(0)) line.close();
  for (const member of members.splice(0)) await member.remove();
});

async function start(settings: AloneSettings = {}): Promise<Alone> {
  const member = await Alone.start(settings);
  members.push(member);
  return member.ready();
}

test('a member has eight threads of libuv, or as many as UV_THREADPOOL_SIZE says', async () => {
  const threads = async (env: Readonly<Record<string, string>>): Promise<number> => {
    const member = await start({ env });
    const count = readdirSync(`/proc/${member.process.pid}/task`).length;
    await member.stop('SIGTERM');
    return count;
  };
  const four = await threads({ UV_THREADPOOL_SIZE: '4' });
  expect(await threads({})).toBe(four + 4);
  expect(await threads({ UV_THREADPOOL_SIZE: '12' })).toBe(four + 8);
});

test('localhost is 127.0.0.1, and ::1 where there is one', async () => {
  const [port = 0] = await freePorts(1);
  const member = await start({ endpoint: `localhost:${port}` });
  const answers = async (host: string): Promise<string> => {
    const socket = connect({ host, port });
    return new Promise((resolve) =>
      socket.once('connect', () => resolve('yes')).once('error', (e) => resolve(String(e))),
    );
  };
  expect(await answers('127.0.0.1')).toBe('yes');
  expect(member.said).toContain(`"address":"127.0.0.1:${port}"`);
  if (member.said.includes(`"address":"[::1]:${port}"`)) expect(await answers('::1')).toBe('yes');
  else expect(await answers('::1')).toMatch(/EADDRNOTAVAIL|EAFNOSUPPORT/);
});

test('systemd hears from the member itself when it serves, and when it stops', async ({ skip }) => {
  const require = createRequire(import.meta.url);
  let socket: Receiver;
  try {
    socket = new (require('node-unix-socket') as { DgramSocket: new () => Receiver }).DgramSocket();
  } catch {
    return skip('the optional package node-unix-socket is not there');
  }
  const home = mkdtempSync(join(tmpdir(), 'leasehold-notify-'));
  const heard: string[] = [];
  socket.on('data', (bytes) => void heard.push(bytes.toString()));
  socket.bind(join(home, 'notify'));
  try {
    const member = await start({ env: { NOTIFY_SOCKET: join(home, 'notify') } });
    await insist(async () => expect(heard).toEqual(['READY=1']));
    expect(member.said).toContain('"msg":"published"');
    expect(await member.stop('SIGTERM')).toMatchObject({ end: '0' });
    await insist(async () => expect(heard).toEqual(['READY=1', 'STOPPING=1']));
  } finally {
    socket.close();
    rmSync(home, { recursive: true });
  }
});

test('few open files: idle connections are capped, told why, and the member serves on', async () => {
  const member = await start({ command: ['prlimit', '--nofile=256:256'] });
  expect(member.said).toContain('this process may open 256 files');
  const line = lineTo(member.endpoint);
  lines.push(line);
  const caller = new Caller(line.client);
  await insist(() => caller.put('first'));
  const port = Number(member.endpoint.split(':')[1]);
  const idle: PlainSocket[] = [];
  for (let i = 0; i < 400; i++) {
    const socket = new PlainSocket(port);
    socket.send(http2Begun);
    idle.push(socket);
    if (i % 20 === 0) await caller.put(`k/${i}`);
  }
  for (let i = 0; i < 40; i++) {
    await caller.put(`more/${i}`);
    await pause(50);
  }
  expect(member.running, member.said).toBe(true);
  const served = idle.filter(({ closed }) => !closed).length;
  expect(served).toBeGreaterThan(100);
  expect(served).toBeLessThan(200);
  // Not all of them: who comes in a crowd is cut without a word.
  expect(idle.some(({ received }) => received.includes('too many connections: this member may open files for'))).toBe(
    true,
  );
  for (const socket of idle) socket.destroy();
  await insist(async () => expect(await metric(member, 'client_connections_refused_total')).toBeGreaterThan(200));
  expect(member.said.split('a shared limit is nearly reached').length - 1).toBe(1);
});
