/** Checks on real sockets that every byte arrives once and in order, whether or not it bypasses the stream. */
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, Socket } from 'node:net';
import { setImmediate as turn } from 'node:timers/promises';
import { connect as connectSecurely, TLSSocket } from 'node:tls';
import { afterEach, describe, expect, test } from 'vitest';
import { DirectSocket } from '../../../src/transport/socket/direct-socket.ts';
import { newAuthority, newCertificate } from '../../../src/transport/tls/authority.ts';

const ca = newAuthority('CA', 1, Date.now());
const pair = newCertificate(ca, { purpose: 'host', name: 'n1', hosts: ['127.0.0.1'], days: 1 }, Date.now());

const open: Socket[] = [];
afterEach(() => {
  for (const socket of open.splice(0)) socket.destroy();
});

async function socketPair(isSecure = false): Promise<{ local: Socket; remote: Socket }> {
  const server = createServer({ allowHalfOpen: true }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const address = { host: '127.0.0.1', port: (server.address() as AddressInfo).port };
  const remote = isSecure ? connectSecurely({ ...address, ca: ca.cert }) : connect(address);
  const [accepted] = (await once(server, 'connection')) as [Socket];
  server.close();
  const local = isSecure ? new TLSSocket(accepted, { isServer: true, ...pair }) : accepted;
  open.push(local, remote);
  return { local, remote };
}

async function readAll(socket: Socket): Promise<Buffer> {
  return Buffer.concat(await socket.toArray());
}

describe.each([
  ['plain', false],
  ['TLS', true],
])('reading %s', (_, isSecure) => {
  test('chunks bypass the stream and stay intact', async () => {
    const { local, remote } = await socketPair(isSecure);
    const [direct, streamed]: [Buffer[], Buffer[]] = [[], []];
    local.on('data', (chunk: Buffer) => streamed.push(chunk));
    expect(new DirectSocket(local).readInto((chunk) => direct.push(chunk))).toBe(true);
    const sent = randomBytes(300_000);
    remote.end(sent);
    await once(local, 'end');
    expect([Buffer.concat(direct).equals(sent), streamed.length]).toEqual([true, 0]);
  });

  test('unshifted bytes come first, and nothing is delivered during a pause', async () => {
    const { local, remote } = await socketPair(isSecure);
    const sent = randomBytes(2_000_000);
    remote.end(sent);
    await once(local, 'readable');
    local.unshift(local.read());
    const chunks: Buffer[] = [];
    let [isPaused, duringPauses] = [false, 0];
    const onData = (chunk: Buffer): void => {
      if (isPaused) duringPauses++;
      if (chunks.push(chunk) % 3 === 0) return;
      isPaused = true;
      local.pause();
      // Keeps reading the socket, as the stream does to fill its buffer.
      if (chunks.length % 3 === 1) local.read(0);
      setTimeout(() => {
        isPaused = false;
        local.resume();
      }, 1);
    };
    local.on('data', onData);
    new DirectSocket(local).readInto(onData);
    local.resume();
    await once(local, 'end');
    expect([Buffer.concat(chunks).equals(sent), duringPauses]).toEqual([true, 0]);
  });
});

describe('writing', () => {
  test('a direct write never overtakes buffered bytes', { tags: ['posix'] }, async () => {
    const { local, remote } = await socketPair();
    const direct = new DirectSocket(local);
    const sent = randomBytes(32 * 1024 * 1024);
    const written = direct.tryWrite(sent);
    expect(written).toBeGreaterThan(0);
    local.write(sent.subarray(written, -1));
    const read = readAll(remote);
    await turn();
    expect(direct.tryWrite(sent.subarray(-1))).toBe(0);
    local.end(sent.subarray(-1));
    expect((await read).equals(sent)).toBe(true);
  });

  test('a full send buffer accepts nothing, without an error', async () => {
    const direct = new DirectSocket((await socketPair()).local);
    const piece = Buffer.alloc(1024 * 1024);
    expect(Array.from({ length: 64 }, () => direct.tryWrite(piece))).toContain(0);
  });

  test('a closed socket does not write to a reused descriptor', async () => {
    const { local } = await socketPair();
    const direct = new DirectSocket(local);
    await once(local.destroy(), 'close');
    const others = [await socketPair(), await socketPair()];
    expect([direct.canWrite, direct.tryWrite(Buffer.from('stray'))]).toEqual([false, 0]);
    for (const other of others) other.local.end();
    for (const other of others) expect(await readAll(other.remote)).toHaveLength(0);
  });

  test('direct writes never bypass TLS', async () => {
    expect(new DirectSocket((await socketPair(true)).local).tryWrite(Buffer.from('secret'))).toBe(0);
  });
});

test('falls back to the stream without a handle', () => {
  const direct = new DirectSocket(new Socket());
  expect([direct.readInto(() => {}), direct.tryWrite(Buffer.from('x'))]).toEqual([false, 0]);
});
