/** Members that speak TLS: who is let in, and an address that takes both. */

import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import type { PeerAddress } from '../../src/peer/address.ts';
import { connectTo } from '../../src/peer/connecting.ts';
import { type KeyPair, newAuthority, newCertificate } from '../../src/tls/authority.ts';
import { TlsDoor } from '../../src/tls/door.ts';
import type { TlsSettings } from '../../src/tls/settings.ts';
import { revocation } from '../support/revocation.ts';
import { tempDir } from '../support/temp.ts';
import { chain, intermediate, issue, loopback } from '../tls/pki.ts';
import { TestMember, until } from './member.ts';

const home = tempDir('leasehold-peer-tls-');
const ca = newAuthority('members', 10, Date.now());
const path = (name: string): string => join(home, name);
writeFileSync(path('ca.pem'), ca.cert);
const hostOf = (host: string, from: KeyPair = ca): KeyPair =>
  newCertificate(from, { purpose: 'host', name: 'a member', hosts: [host], days: 10 }, Date.now());

const told: string[] = [];
const note = (text: string, fields: object = {}): void => void told.push(`${text} ${JSON.stringify(fields)}`);

async function doorOf(name: string, pair: KeyPair, more: Partial<TlsSettings> = {}): Promise<TlsDoor> {
  writeFileSync(path(`${name}.crt`), pair.cert);
  writeFileSync(path(`${name}.key`), pair.key);
  const files = {
    certFile: path(`${name}.crt`),
    keyFile: path(`${name}.key`),
    caFile: path('ca.pem'),
    crlFile: undefined,
  };
  const caller = { callerCertFile: undefined, callerKeyFile: undefined };
  const rules = {
    asksForCertificate: true,
    hostsAllowed: [],
    namesAllowed: [],
    selfSigned: undefined,
    checksMembers: true,
  };
  const versions = { minVersion: 'TLSv1.2', maxVersion: 'TLSv1.3', ciphers: undefined } as const;
  const door = await TlsDoor.open(
    { prefix: 'peer-', ...files, ...caller, ...rules, ...versions, ...more },
    { info: note, warn: note },
  );
  onTestFinished(() => door.close());
  return door;
}

/** Two members; the second dials the first at `url`. */
async function pair(doors: readonly (TlsDoor | undefined)[], plain = false, scheme = 'https') {
  const [one, two] = doors;
  const first = new TestMember(1n, [], { more: { door: one } });
  first.port = await first.peers.listen('127.0.0.1', 0, { plain, secure: one !== undefined });
  onTestFinished(() => first.peers.close());
  const at = (member: bigint, port: number): PeerAddress => ({ member, url: `${scheme}://127.0.0.1:${port}` });
  const second = new TestMember(2n, [at(1n, first.port)], { more: { door: two } });
  first.peers.setPeers([at(2n, 1)]);
  onTestFinished(() => second.peers.close());
  first.peers.start(1);
  second.peers.start(1);
  return { first, second };
}

test('members with certificates for their hosts talk', async () => {
  const { first, second } = await pair([
    await doorOf('a', hostOf('127.0.0.1')),
    await doorOf('b', hostOf('127.0.0.1')),
  ]);
  await until('a message', () => {
    second.say(1n, 7);
    return first.heard().includes(7);
  });
});

test('a certificate that names no host of the member is refused, unless that check is off', async () => {
  const good = await doorOf('a', hostOf('127.0.0.1'));
  const client = await doorOf('b', hostOf('worker.example'));
  const { first } = await pair([good, client]);
  await until('a refusal', () => first.refused.length > 0);
  expect(first.refused[0]).toMatchObject({ reason: 'certificate', member: 2n, fatal: false });
  expect(first.refused[0]?.text).toContain('names none of its hosts (127.0.0.1)');
  const lax = await pair([await doorOf('c', hostOf('127.0.0.1'), { checksMembers: false }), client]);
  await until('a message', () => {
    lax.second.say(1n, 8);
    return lax.first.heard().includes(8);
  });
});

test('strangers with a certificate of another CA, and plain members, are not heard', async () => {
  const other = newAuthority('others', 10, Date.now());
  const { first, second } = await pair([
    await doorOf('a', hostOf('127.0.0.1')),
    await doorOf('b', hostOf('127.0.0.1', other)),
  ]);
  told.length = 0;
  await until('a log line', () => told.some((line) => line.includes('not issued by a trusted CA')));
  told.length = 0;
  const plain = await pair([await doorOf('c', hostOf('127.0.0.1')), undefined], false, 'http');
  await until('a log line', () => told.some((line) => line.includes('the handshake failed')));
  second.say(1n, 9);
  plain.second.say(1n, 9);
  expect([...first.heard(), ...plain.first.heard()]).toEqual([]);
});

test('with an intermediate CA and allowed common names, hosts are checked if the certificate has any', async () => {
  writeFileSync(path('intermediate.pem'), intermediate.cert);
  const rules = { caFile: path('intermediate.pem'), namesAllowed: ['member'] };
  const member = (profile = {}) => doorOf('a', chain(issue('member', intermediate, profile), intermediate), rules);
  const door = await member(loopback);
  const elsewhere = await pair([door, await member({ hosts: ['10.0.0.9'] })]);
  await until('a refusal', () => elsewhere.first.refused.length > 0);
  expect(elsewhere.first.refused[0]).toMatchObject({ reason: 'certificate' });
  for (const other of [door, await member()]) {
    const { first, second } = await pair([door, other]);
    await until('a message', () => {
      second.say(1n, 7);
      return first.heard().includes(7);
    });
  }
});

test('allow lists and CRLs also apply to outgoing connections', async () => {
  const target = hostOf('127.0.0.1');
  const first = new TestMember(1n, [], {
    more: { door: await doorOf('a', target) },
    timings: { handshakeMs: 600_000 },
  });
  onTestFinished(() => first.peers.close());
  const url = `https://127.0.0.1:${await first.peers.listen('127.0.0.1', 0, { plain: false, secure: true })}`;
  const dial = (door: TlsDoor) => connectTo({ url, door, timeoutMs: 30_000 }, new AbortController().signal);
  const own = hostOf('127.0.0.1');
  expect(await dial(await doorOf('b', own, { namesAllowed: ['other'] }))).toContain('no allowed common name');
  expect(await dial(await doorOf('b', own, { hostsAllowed: ['other'] }))).toContain('no allowed host name');
  writeFileSync(path('crl'), revocation());
  const door = await doorOf('b', own, { crlFile: path('crl') });
  const socket = await dial(door);
  if (typeof socket === 'string') throw new Error(socket);
  writeFileSync(path('crl'), revocation(target));
  await Promise.all([once(socket, 'close'), door.readAgain()]);
  expect(await dial(door)).toContain('revoked');
});

test('a handshake that stops is closed in time', async () => {
  const first = new TestMember(1n, [], {
    more: { door: await doorOf('a', hostOf('127.0.0.1')) },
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

test('an address for both takes members with TLS and without', async () => {
  const door = await doorOf('a', hostOf('127.0.0.1'));
  for (const [other, scheme] of [
    [await doorOf('b', hostOf('127.0.0.1')), 'https'],
    [undefined, 'http'],
  ] as const) {
    const { first, second } = await pair([door, other], true, scheme);
    await until('a message', () => {
      second.say(1n, 10);
      return first.heard().includes(10);
    });
  }
});
