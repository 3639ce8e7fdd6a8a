/** The short way through real sockets: every byte arrives once and in order, whichever way it takes. */
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, Socket } from 'node:net';
import { setImmediate as turn } from 'node:timers/promises';
import { connect as connectSecurely, TLSSocket } from 'node:tls';
import { afterEach, describe, expect, test } from 'vitest';
import { DirectSocket } from '../../src/socket/direct-socket.ts';
import { newAuthority, newCertificate } from '../../src/tls/authority.ts';

const ca = newAuthority('CA', 1, Date.now());
const pair = newCertificate(ca, { purpose: 'host', name: 'n1', hosts: ['127.0.0.1'], days: 1 }, Date.now());

const open: Socket[] = [];
afterEach(() => {
  for (const socket of open.splice(0)) socket.destroy();
});

async function connected(isSecure = false): Promise<{ here: Socket; there: Socket }> {
  const server = createServer({ allowHalfOpen: true }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const place = { host: '127.0.0.1', port: (server.address() as AddressInfo).port };
  const there = isSecure ? connectSecurely({ ...place, ca: ca.cert }) : connect(place);
  const [accepted] = (await once(server, 'connection')) as [Socket];
  server.close();
  const here = isSecure ? new TLSSocket(accepted, { isServer: true, ...pair }) : accepted;
  open.push(here, there);
  return { here, there };
}

async function readAll(socket: Socket): Promise<Buffer> {
  return Buffer.concat(await socket.toArray());
}

describe.each([
  ['plain', false],
  ['TLS', true],
])('reading %s', (_, isSecure) => {
  test('chunks take the short way, and keep their bytes', async () => {
    const { here, there } = await connected(isSecure);
    const [direct, streamed]: [Buffer[], Buffer[]] = [[], []];
    here.on('data', (chunk: Buffer) => streamed.push(chunk));
    expect(new DirectSocket(here).readInto((chunk) => direct.push(chunk))).toBe(true);
    const sent = randomBytes(300_000);
    there.end(sent);
    await once(here, 'end');
    expect([Buffer.concat(direct).equals(sent), streamed.length]).toEqual([true, 0]);
  });

  test('bytes that were put back come first, and none comes during a pause', async () => {
    const { here, there } = await connected(isSecure);
    const sent = randomBytes(2_000_000);
    there.end(sent);
    await once(here, 'readable');
    here.unshift(here.read());
    const chunks: Buffer[] = [];
    let [isPaused, duringPauses] = [false, 0];
    const take = (chunk: Buffer): void => {
      if (isPaused) duringPauses++;
      if (chunks.push(chunk) % 3 === 0) return;
      isPaused = true;
      here.pause();
      // As the stream does to fill its buffer: the socket is read on.
      if (chunks.length % 3 === 1) here.read(0);
      setTimeout(() => {
        isPaused = false;
        here.resume();
      }, 1);
    };
    here.on('data', take);
    new DirectSocket(here).readInto(take);
    here.resume();
    await once(here, 'end');
    expect([Buffer.concat(chunks).equals(sent), duringPauses]).toEqual([true, 0]);
  });
});

describe('writing', () => {
  test('the kernel takes what it can, and nothing passes the rest', { tags: ['posix'] }, async () => {
    const { here, there } = await connected();
    const direct = new DirectSocket(here);
    const sent = randomBytes(32 * 1024 * 1024);
    const taken = direct.offer(sent);
    expect(taken).toBeGreaterThan(0);
    here.write(sent.subarray(taken, -1));
    const read = readAll(there);
    await turn();
    expect(direct.offer(sent.subarray(-1))).toBe(0);
    here.end(sent.subarray(-1));
    expect((await read).equals(sent)).toBe(true);
  });

  test('a full kernel takes nothing, without an error', async () => {
    const direct = new DirectSocket((await connected()).here);
    const piece = Buffer.alloc(1024 * 1024);
    expect(Array.from({ length: 64 }, () => direct.offer(piece))).toContain(0);
  });

  test('a closed socket does not write to the one that got its descriptor', async () => {
    const { here } = await connected();
    const direct = new DirectSocket(here);
    await once(here.destroy(), 'close');
    const others = [await connected(), await connected()];
    expect([direct.isFree, direct.offer(Buffer.from('stray'))]).toEqual([false, 0]);
    for (const other of others) other.here.end();
    for (const other of others) expect(await readAll(other.there)).toHaveLength(0);
  });

  test('nothing passes TLS', async () => {
    expect(new DirectSocket((await connected(true)).here).offer(Buffer.from('secret'))).toBe(0);
  });
});

test('without a handle the stream does all', () => {
  const direct = new DirectSocket(new Socket());
  expect([direct.readInto(() => {}), direct.offer(Buffer.from('x'))]).toEqual([false, 0]);
});
