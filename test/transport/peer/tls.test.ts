/**
 * Tests peer TLS: certificate checks, listeners that accept both TLS and plaintext, and the query with which a member
 * that has a cluster file responds to a dialer that meant another.
 */

import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { freePorts } from '../../../src/platform/free-ports.ts';
import { Scheduler } from '../../../src/platform/scheduler.ts';
import type { TcpProxy } from '../../../src/platform/tcp-proxy.ts';
import type { PeerAddress } from '../../../src/transport/peer/address.ts';
import { connectTo } from '../../../src/transport/peer/connect.ts';
import { TlsAcceptor } from '../../../src/transport/tls/acceptor.ts';
import { type KeyPair, newAuthority, newCertificate } from '../../../src/transport/tls/authority.ts';
import type { TlsSettings } from '../../../src/transport/tls/settings.ts';
import { createCrl } from '../../support/revocation.ts';
import { tempDir } from '../../support/temp.ts';
import { chain, intermediate, issue, loopback } from '../tls/pki.ts';
import { proxyTo, TestMember, until } from './member.ts';

const directory = tempDir('leasehold-peer-tls-');
const ca = newAuthority('members', 10, Date.now());
const path = (name: string): string => join(directory, name);
writeFileSync(path('ca.pem'), ca.cert);
const hostCertificate = (host: string, from: KeyPair = ca): KeyPair =>
  newCertificate(from, { purpose: 'host', name: 'a member', hosts: [host], days: 10 }, Date.now());

const logLines: string[] = [];
const recordLog = (text: string, fields: object = {}): void => void logLines.push(`${text} ${JSON.stringify(fields)}`);

async function openAcceptor(name: string, pair: KeyPair, overrides: Partial<TlsSettings> = {}): Promise<TlsAcceptor> {
  writeFileSync(path(`${name}.crt`), pair.cert);
  writeFileSync(path(`${name}.key`), pair.key);
  const files = {
    certFile: path(`${name}.crt`),
    keyFile: path(`${name}.key`),
    caFile: path('ca.pem'),
    crlFile: undefined,
  };
  const clientFiles = { clientCertFile: undefined, clientKeyFile: undefined };
  const rules = {
    requiresClientCert: true,
    hostsAllowed: [],
    namesAllowed: [],
    selfSigned: undefined,
    verifiesMemberHosts: true,
  };
  const versions = { minVersion: 'TLSv1.2', maxVersion: 'TLSv1.3', ciphers: undefined } as const;
  const tls = await TlsAcceptor.open(
    { prefix: 'peer-', ...files, ...clientFiles, ...rules, ...versions, ...overrides },
    { info: recordLog, warn: recordLog },
    new Scheduler(),
  );
  onTestFinished(() => tls.close());
  return tls;
}

/** Starts two members, of which the second dials the first. The first already knows its boot. */
async function pair(acceptors: readonly (TlsAcceptor | undefined)[], plain = false, scheme = 'https') {
  const [one, two] = acceptors;
  const first = new TestMember(1n, [], { overrides: { tls: one } });
  first.port = await first.peers.listen('127.0.0.1', 0, { plain, secure: one !== undefined });
  onTestFinished(() => first.peers.close());
  const peerAddress = (member: bigint, port: number): PeerAddress => ({ member, url: `${scheme}://127.0.0.1:${port}` });
  const second = new TestMember(2n, [peerAddress(1n, first.port)], { overrides: { tls: two } });
  first.peers.setPeers([peerAddress(2n, 1)]);
  onTestFinished(() => second.peers.close());
  await first.boots.record(2n, 1, 0n);
  first.peers.start(1);
  second.peers.start(1);
  return { first, second };
}

test('members connect with certificates for their hosts', async () => {
  const { first, second } = await pair([
    await openAcceptor('a', hostCertificate('127.0.0.1')),
    await openAcceptor('b', hostCertificate('127.0.0.1')),
  ]);
  await until('a message', () => {
    second.sendNumber(1n, 7);
    return first.receivedNumbers().includes(7);
  });
});

test('a certificate that names no host of the member is rejected, unless that check is off', async () => {
  const good = await openAcceptor('a', hostCertificate('127.0.0.1'));
  const client = await openAcceptor('b', hostCertificate('worker.example'));
  const { first } = await pair([good, client]);
  await until('a rejection', () => first.rejections.length > 0);
  expect(first.rejections[0]).toMatchObject({ reason: 'certificate', member: 2n, fatal: false });
  expect(first.rejections[0]?.text).toContain('names none of its hosts (127.0.0.1)');
  const lax = await pair([
    await openAcceptor('c', hostCertificate('127.0.0.1'), { verifiesMemberHosts: false }),
    client,
  ]);
  await until('a message', () => {
    lax.second.sendNumber(1n, 8);
    return lax.first.receivedNumbers().includes(8);
  });
});

test('certificates from another CA and plaintext connections are rejected', async () => {
  const other = newAuthority('others', 10, Date.now());
  const { first, second } = await pair([
    await openAcceptor('a', hostCertificate('127.0.0.1')),
    await openAcceptor('b', hostCertificate('127.0.0.1', other)),
  ]);
  logLines.length = 0;
  await until('a log line', () => logLines.some((line) => line.includes('not issued by a trusted CA')));
  logLines.length = 0;
  const plain = await pair([await openAcceptor('c', hostCertificate('127.0.0.1')), undefined], false, 'http');
  await until('a log line', () => logLines.some((line) => line.includes('the handshake failed')));
  second.sendNumber(1n, 9);
  plain.second.sendNumber(1n, 9);
  expect([...first.receivedNumbers(), ...plain.first.receivedNumbers()]).toEqual([]);
});

test('with an intermediate CA and allowed common names, hosts are checked if the certificate has any', async () => {
  writeFileSync(path('intermediate.pem'), intermediate.cert);
  const rules = { caFile: path('intermediate.pem'), namesAllowed: ['member'] };
  const member = (profile = {}) =>
    openAcceptor('a', chain(issue('member', intermediate, profile), intermediate), rules);
  const tls = await member(loopback);
  const elsewhere = await pair([tls, await member({ hosts: ['10.0.0.9'] })]);
  await until('a rejection', () => elsewhere.first.rejections.length > 0);
  expect(elsewhere.first.rejections[0]).toMatchObject({ reason: 'certificate' });
  for (const other of [tls, await member()]) {
    const { first, second } = await pair([tls, other]);
    await until('a message', () => {
      second.sendNumber(1n, 7);
      return first.receivedNumbers().includes(7);
    });
  }
});

test('allow lists and CRLs also apply to outgoing connections', async () => {
  const target = hostCertificate('127.0.0.1');
  const first = new TestMember(1n, [], {
    overrides: { tls: await openAcceptor('a', target) },
    timings: { handshakeMs: 600_000 },
  });
  onTestFinished(() => first.peers.close());
  const url = `https://127.0.0.1:${await first.peers.listen('127.0.0.1', 0, { plain: false, secure: true })}`;
  const dial = (tls: TlsAcceptor) => connectTo({ url, tls, timeoutMs: 30_000 }, new AbortController().signal);
  const own = hostCertificate('127.0.0.1');
  expect(await dial(await openAcceptor('b', own, { namesAllowed: ['other'] }))).toContain('no allowed common name');
  expect(await dial(await openAcceptor('b', own, { hostsAllowed: ['other'] }))).toContain('no allowed host name');
  writeFileSync(path('crl'), createCrl());
  const tls = await openAcceptor('b', own, { crlFile: path('crl') });
  const socket = await dial(tls);
  if (typeof socket === 'string') throw new Error(socket);
  writeFileSync(path('crl'), createCrl(target));
  await Promise.all([once(socket, 'close'), tls.reload()]);
  expect(await dial(tls)).toContain('revoked');
});

test('S6: a clone is not dialed at its own URL while the TLS handshake at the listed one stalls', async () => {
  const suspended = await proxyTo(await TestMember.listening(1n, []));
  suspended.stall();
  const peer = await TestMember.listening(2n, [{ member: 1n, url: `https://127.0.0.1:${suspended.port}` }], {
    overrides: { tls: await openAcceptor('a', hostCertificate('127.0.0.1')) },
    timings: { connectMs: 200, logIntervalMs: 0 },
  });
  peer.peers.start(1);
  const [port = 0] = await freePorts(1);
  const clone = new TestMember(1n, [peer.address], { overrides: { url: `http://127.0.0.1:${port}` } });
  await clone.listen(port);
  clone.peers.start(2);
  await until('three warnings', () => peer.unconfirmedWarnings.length >= 3);
  expect(peer.boots.recorded).toEqual([]);
});

test('a stalled handshake times out', async () => {
  const first = new TestMember(1n, [], {
    overrides: { tls: await openAcceptor('a', hostCertificate('127.0.0.1')) },
    timings: { handshakeMs: 200 },
  });
  onTestFinished(() => first.peers.close());
  const port = await first.peers.listen('127.0.0.1', 0, { plain: false, secure: true });
  const sockets = ['', '\x16\x03\x01\x02'].map((opening) => {
    const socket = connect(port, '127.0.0.1').resume();
    socket.write(opening, 'latin1');
    return socket;
  });
  await until('both are closed', () => sockets.every(({ closed }) => closed));
});

test('a listener for both schemes accepts TLS and plaintext', async () => {
  const tls = await openAcceptor('a', hostCertificate('127.0.0.1'));
  for (const [other, scheme] of [
    [await openAcceptor('b', hostCertificate('127.0.0.1')), 'https'],
    [undefined, 'http'],
  ] as const) {
    const { first, second } = await pair([tls, other], true, scheme);
    await until('a message', () => {
      second.sendNumber(1n, 10);
      return first.receivedNumbers().includes(10);
    });
  }
});

/**
 * With a cluster file, member 2 looks for member 9 at the address of member 3, whose list is older and has no working
 * address. `route` maps the port of member 2 to the one that it advertises.
 */
async function dialWrongTarget(isStillListed: boolean, route = async (port: number) => port) {
  const at = (member: bigint, port: number): PeerAddress => ({ member, url: `https://127.0.0.1:${port}` });
  const start = async (id: bigint, peers: PeerAddress[], port: number, overrides = {}) => {
    const tls = await openAcceptor(`m${id}`, hostCertificate('127.0.0.1'));
    const member = new TestMember(id, peers, {
      timings: { handshakeMs: 60_000, connectMs: 60_000 },
      overrides: { tls, answerInquiry: async () => undefined, ...overrides },
    });
    onTestFinished(() => member.peers.close());
    member.port = await member.peers.listen('127.0.0.1', port, { plain: false, secure: true });
    member.peers.start(1);
    return member;
  };
  const dialed = await start(3n, [at(2n, 1)], 0);
  const proxy = await proxyTo(dialed);
  const [port] = await freePorts(1);
  const peers = [at(9n, proxy.port), ...(isStillListed ? [at(3n, 1)] : [])];
  const dialer = await start(2n, peers, port, { membershipVersion: () => 2, url: at(2n, await route(port)).url });
  return { dialed, dialer, proxy };
}

test('V15: a removed member learns of its removal from a member that looks for its successor', async () => {
  const { dialed } = await dialWrongTarget(false);
  await expect
    .poll(() => dialed.rejections)
    .toContainEqual(expect.objectContaining({ reason: 'removed', fatal: true }));
});

test('a listed member that is dialed in place of another stays, and neither records a boot', async () => {
  let queries: TcpProxy;
  const { dialed, dialer } = await dialWrongTarget(true, async (port) => {
    queries = await proxyTo({ port });
    return queries.port;
  });
  await expect.poll(() => queries.accepted).toBeGreaterThan(3);
  expect(dialed.rejections.filter(({ fatal }) => fatal)).toEqual([]);
  expect([dialed.boots.recorded, dialer.boots.recorded]).toEqual([[], []]);
});

test('a dialer whose address stays silent gets one boot query at a time', async () => {
  const sockets = [];
  const silent = createServer((socket) => sockets.push(socket.resume())).listen(0, '127.0.0.1');
  onTestFinished(() => void silent.close());
  await once(silent, 'listening');
  const { proxy } = await dialWrongTarget(false, async () => silent.address().port);
  await expect.poll(() => proxy.accepted).toBeGreaterThan(5);
  expect(sockets).toHaveLength(1);
  sockets[0].destroy();
  await expect.poll(() => sockets).toHaveLength(2);
});
