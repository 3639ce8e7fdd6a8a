/** Tests TLS on the client port: client certificates, ALPN and file reloads. */

import { once } from 'node:events';
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { request } from 'node:https';
import { connect as connectPlain, createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import { connect, type TLSSocket } from 'node:tls';
import { afterEach, expect, test } from 'vitest';
import { Client } from '../../../src/client/client.ts';
import { Scheduler } from '../../../src/platform/scheduler.ts';
import { TlsAcceptor } from '../../../src/transport/tls/acceptor.ts';
import { type KeyPair, newAuthority, newCertificate, type Purpose } from '../../../src/transport/tls/authority.ts';
import type { TlsSettings } from '../../../src/transport/tls/settings.ts';
import { Fixture, until } from '../../server/api/wire-client.ts';
import { createCrl } from '../../support/revocation.ts';
import { tempDir } from '../../support/temp.ts';
import { defaultTls } from '../../support/tls-settings.ts';

const directory = tempDir('leasehold-tls-');
const ca = newAuthority('CA', 10, Date.now());
const otherCa = newAuthority('other CA', 10, Date.now());
const issue = (name: string, purpose: Purpose, from = ca, days = 60): KeyPair =>
  newCertificate(from, { purpose, name, hosts: purpose === 'host' ? ['127.0.0.1', name] : [name], days }, Date.now());
const member = issue('n1', 'host');
const client = issue('worker.example', 'client');

const path = (name: string): string => join(directory, name);
const writeFile = (name: string, text: string | Uint8Array): void => writeFileSync(path(name), text);
writeFile('ca.pem', ca.cert);
writeFile('cert.pem', member.cert);
writeFile('key.pem', member.key);
writeFile('crl.pem', createCrl());

const settings: TlsSettings = {
  certFile: path('cert.pem'),
  keyFile: path('key.pem'),
  caFile: path('ca.pem'),
  ...defaultTls,
  crlFile: path('crl.pem'),
};

let fixture: Fixture;
let acceptor: TlsAcceptor;
const logLines: string[] = [];
const recordLog = (text: string, fields: object = {}): void => void logLines.push(`${text} ${JSON.stringify(fields)}`);

async function start(changes: Partial<TlsSettings> = {}, only = true, accept: object = {}): Promise<void> {
  logLines.length = 0;
  acceptor = await TlsAcceptor.open({ ...settings, ...changes }, { info: recordLog, warn: recordLog }, new Scheduler());
  fixture = await Fixture.start({ accept: { tls: { acceptor, only }, ...accept } });
}

afterEach(async () => {
  await fixture.stop();
  acceptor.close();
  expect(fixture.bugs).toEqual([]);
});

/** Requests /health over TLS. Returns the body, or '' if the connection was closed. */
async function fetchHealth(pair: KeyPair | undefined, options: object = {}): Promise<string> {
  return await new Promise((resolve) => {
    const call = request(
      { host: '127.0.0.1', port: fixture.port, path: '/health', ca: ca.cert, ...pair, ...options, agent: false },
      (response) => {
        let text = '';
        response.on('data', (chunk) => {
          text += String(chunk);
        });
        response.on('end', () => resolve(text));
      },
    );
    call.on('error', () => resolve(''));
    call.end();
  });
}

test('a certificate from the CA is accepted for gRPC and HTTP', async () => {
  await start();
  expect(await fetchHealth(client)).toContain('"health":"true"');
  const grpcClient = new Client({
    endpoints: [`https://localhost:${fixture.port}`],
    tls: { ca: ca.cert, ...client, serverName: 'n1' },
  });
  try {
    expect((await grpcClient.clientContext.calls.call('memberList', {}, { kind: 'read' })).header).toBeDefined();
  } finally {
    grpcClient.close();
  }
});

test('other certificates are rejected, and the reason is logged', async () => {
  const expectRejected = async (pair: KeyPair | undefined, reason: string): Promise<void> => {
    await start({ hostsAllowed: ['worker.example'] });
    expect(await fetchHealth(pair)).toBe('');
    await until(() => logLines.length > 0, 'a log line');
    expect(logLines.join('\n')).toContain(reason);
    await fixture.stop();
    acceptor.close();
  };
  await expectRejected(undefined, 'no certificate was presented');
  await expectRejected(issue('worker.example', 'client', otherCa), 'it is not issued by a trusted CA');
  await expectRejected(issue('worker.example', 'client', ca, -1), 'it has expired');
  await expectRejected(issue('stranger.example', 'client'), 'it has no allowed host name');
  await start({ hostsAllowed: ['worker.example'] });
  expect(await fetchHealth(client)).toContain('true');
  await fixture.stop();
  acceptor.close();
  await start({ namesAllowed: ['boss.example', 'worker.example'] });
  expect(await fetchHealth(client)).toContain('true');
  expect(await fetchHealth(issue('stranger.example', 'client'))).toBe('');
});

test.each([
  { offered: ['h2'], chosen: 'h2' },
  { offered: ['http/1.0'], chosen: 'http/1.0' },
  { offered: ['http/1.1'], chosen: 'http/1.1' },
  { offered: ['h2', 'http/1.1'], chosen: 'h2' },
  { offered: ['http/1.1', 'h2'], chosen: 'h2' },
])('a client that offers $offered gets $chosen, and the suite that Go prefers', async ({ offered, chosen }) => {
  await start();
  const socket = connect({ host: '127.0.0.1', port: fixture.port, ca: ca.cert, ...client, ALPNProtocols: offered });
  await once(socket, 'secureConnect');
  expect([socket.alpnProtocol, socket.getCipher().name]).toEqual([chosen, 'TLS_AES_128_GCM_SHA256']);
  socket.destroy();
});

test('sessions are not resumed, so each connection presents its certificate', async () => {
  await start();
  const open = (session?: Buffer): TLSSocket =>
    connect({ host: '127.0.0.1', port: fixture.port, ca: ca.cert, ...client, session });
  const first = open();
  const [session] = (await once(first, 'session')) as [Buffer];
  const second = open(session);
  await once(second, 'secureConnect');
  expect(second.isSessionReused()).toBe(false);
  expect(await fetchHealth(undefined, { session })).toBe('');
  for (const socket of [first, second]) socket.destroy();
});

// etcd let such connections pile up (GHSA-6vch-q96h-7gc3).
test('a stalled or trickling handshake times out', async () => {
  await start({}, true, { firstRequestMs: 300 });
  const open = (): Socket => connectPlain(fixture.port, '127.0.0.1').on('error', () => undefined);
  const hello = await new Promise<Buffer>((resolve) => {
    const ends = new PassThrough();
    ends.once('data', resolve);
    connect({ socket: ends }).on('error', () => undefined);
  });
  // The clients send nothing, half a ClientHello, only a ClientHello, and a ClientHello byte by byte.
  const sockets = [open(), open(), open(), open()];
  sockets[1]?.write(hello.subarray(0, hello.length / 2));
  sockets[2]?.write(hello);
  for (const socket of sockets) socket.resume();
  let offset = 0;
  const drip = setInterval(() => sockets[3]?.write(hello.subarray(offset, ++offset)), 20);
  await until(() => sockets.every(({ closed }) => closed), 'all are closed', 5_000);
  clearInterval(drip);
  expect(fixture.listener.count).toBe(0);
  expect(await fetchHealth(client)).toContain('true');
});

test('a TLS-only port rejects plaintext with an explanation, and a mixed port accepts both', async () => {
  const plain = async (): Promise<string> =>
    await new Promise((resolve) => {
      let text = '';
      const socket = connectPlain(fixture.port, '127.0.0.1', () => socket.write('GET /health HTTP/1.0\r\n\r\n'));
      socket.on('data', (chunk) => {
        text += String(chunk);
      });
      socket.on('close', () => resolve(text));
    });
  await start();
  expect(await plain()).toContain('Client sent an HTTP request to an HTTPS server.');
  await fixture.stop();
  acceptor.close();
  await start({}, false);
  expect(await plain()).toContain('"health":"true"');
  expect(await fetchHealth(client)).toContain('"health":"true"');
});

test('new files are reloaded without a restart, and invalid ones are ignored', async () => {
  await start();
  const serverSubject = async (): Promise<string> =>
    await new Promise((resolve, reject) => {
      const socket: TLSSocket = connect({ port: fixture.port, host: '127.0.0.1', ca: ca.cert, ...client }, () => {
        resolve(socket.getPeerX509Certificate()?.subject ?? '');
        socket.destroy();
      });
      socket.on('error', reject);
    });
  expect(await serverSubject()).toBe('CN=n1');
  const next = issue('n2', 'host');
  writeFile('cert.pem', next.cert);
  await acceptor.reload();
  expect(logLines.at(-1)).toContain('does not match the private key');
  expect(await serverSubject()).toBe('CN=n1');
  writeFile('key.pem', next.key);
  await acceptor.reload();
  expect(await serverSubject()).toBe('CN=n2');
  writeFile('cert.pem', member.cert);
  writeFile('key.pem', member.key);
});

test('expiry times are reported per file, with an advance warning', async () => {
  const days = (count: number): number => Math.round((Date.now() + count * 86_400_000) / 3_600_000);
  const ends = (): object =>
    Object.fromEntries([...acceptor.expiryTimesMs].map(([flag, ms]) => [flag, Math.round(ms / 3_600_000)]));
  const lastWarning = (): unknown => logLines.filter((line) => line.includes('replace the file')).at(-1);
  await start();
  expect(ends()).toEqual({ 'cert-file': days(60), 'trusted-ca-file': days(10) });
  expect(lastWarning()).toContain('the certificate of --trusted-ca-file expires in 9 days');
  // A chain expires with its earliest certificate, and a CA bundle with its latest.
  writeFile('cert.pem', `${member.cert}${newAuthority('between', 5, Date.now()).cert}`);
  writeFile('ca.pem', `${ca.cert}${newAuthority('next CA', 400, Date.now()).cert}`);
  await acceptor.reload();
  expect(ends()).toEqual({ 'cert-file': days(5), 'trusted-ca-file': days(400) });
  expect(lastWarning()).toContain('the certificate of --cert-file expires in 4 days');
  writeFile('cert.pem', `${member.cert}${newAuthority('between', 1, Date.now()).cert}`);
  await acceptor.reload();
  expect(lastWarning()).toContain('the certificate of --cert-file expires within a day');
  writeFile('cert.pem', member.cert);
  writeFile('ca.pem', ca.cert);
});

test('a revoked certificate ends open connections', async () => {
  await start();
  const revoked = issue('worker.example', 'client');
  const open = connect({ port: fixture.port, host: '127.0.0.1', ca: ca.cert, ...revoked });
  open.on('error', () => undefined);
  const closed = new Promise((resolve) => open.once('close', resolve));
  open.write('GET /health HTTP/1.1\r\nHost: n1\r\n\r\n');
  await new Promise((resolve) => open.once('data', resolve));
  writeFile('crl.pem', createCrl(revoked));
  await acceptor.reload();
  await closed;
  expect(await fetchHealth(revoked)).toBe('');
  expect(await fetchHealth(client)).toContain('true');
  writeFile('crl.pem', createCrl());
});

test('a failure to regenerate the auto-tls certificate keeps the old one', async () => {
  const selfSigned = { hosts: ['127.0.0.1'], days: 1 };
  const auto = { caFile: undefined, crlFile: undefined, requiresClientCert: false, selfSigned };
  await start({ ...auto, certFile: path('auto/cert.pem'), keyFile: path('auto/key.pem') });
  expect(await fetchHealth(undefined, { rejectUnauthorized: false })).toContain('true');
  rmSync(path('auto'), { recursive: true });
  writeFile('auto', 'a file in the place of the folder');
  await acceptor.reload();
  expect(logLines.at(-1)).toContain('--auto-tls: cannot make');
  expect(await fetchHealth(undefined, { rejectUnauthorized: false })).toContain('true');
});

test('an auto-tls key is not replaced when the certificate exists but cannot be read', async () => {
  const selfSigned = { hosts: ['127.0.0.1'], days: 1 };
  const auto = { caFile: undefined, crlFile: undefined, requiresClientCert: false, selfSigned };
  const [certFile, keyFile] = [path('unreadable/cert.pem'), path('unreadable/key.pem')];
  await start({ ...auto, certFile, keyFile });
  const key = readFileSync(keyFile, 'utf8');
  rmSync(certFile);
  mkdirSync(certFile);
  await acceptor.reload();
  expect(readFileSync(keyFile, 'utf8') === key).toBe(true);
});

test('the error for a missing or invalid file names its flag', async () => {
  await start();
  const log = { info: recordLog, warn: recordLog };
  await expect(TlsAcceptor.open({ ...settings, keyFile: path('none') }, log, new Scheduler())).rejects.toThrow(
    `--key-file: ${path('none')}: there is no such file`,
  );
  await expect(TlsAcceptor.open({ ...settings, caFile: path('key.pem') }, log, new Scheduler())).rejects.toThrow(
    '--trusted-ca-file: ',
  );
  await expect(TlsAcceptor.open({ ...settings, crlFile: path('ca.pem') }, log, new Scheduler())).rejects.toThrow(
    '--client-crl-file: ',
  );
});

test.each(['', 'peer-'] as const)('--%scert-file: renegotiation is refused, also after a reload', async (prefix) => {
  const renegotiate = async () => {
    const socket = connect({ host: '127.0.0.1', port: fixture.port, ca: ca.cert, ...client, maxVersion: 'TLSv1.2' });
    await once(socket, 'secureConnect');
    return await new Promise((resolve) => {
      socket.on('error', resolve).resume();
      socket.renegotiate({}, (error) => resolve(error ?? 'renegotiated'));
    }).finally(() => socket.destroy());
  };
  writeFile('reloaded.pem', `${member.cert}${member.key}`);
  await start({ prefix, certFile: path('reloaded.pem'), keyFile: path('reloaded.pem') });
  expect(String(await renegotiate())).toContain('no renegotiation');
  const next = issue('n2', 'host');
  writeFile('reloaded.pem', `${next.cert}${next.key}`);
  await acceptor.reload();
  expect(logLines.join('\n')).toContain('reloaded TLS files');
  expect(String(await renegotiate())).toContain('no renegotiation');
});

test('clients that distrust the server and leave in mid-handshake do not delay others from their address', async () => {
  await start();
  for (let attempt = 0; attempt < 40; attempt++) {
    const socket = connect({ host: '127.0.0.1', port: fixture.port, ca: otherCa.cert });
    await expect(once(socket, 'secureConnect', { signal: AbortSignal.timeout(3_000) })).rejects.toThrow('certificate');
  }
  expect(await fetchHealth(client)).toContain('health');
});

test('a client that half-closes after the handshake still gets a later response', async () => {
  await start();
  const respondLater = (secure) => secure.resume().once('end', () => setTimeout(() => secure.end('late'), 50));
  await using server = createServer({ allowHalfOpen: true }, (socket) => acceptor.accept(socket, respondLater));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const { port } = server.address();
  const socket = connect({ host: '127.0.0.1', port, ca: ca.cert, ...client, allowHalfOpen: true });
  expect((await socket.end('request').toArray()).join('')).toBe('late');
});
