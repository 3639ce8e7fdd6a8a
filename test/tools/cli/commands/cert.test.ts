/** `leasectl cert`: the files of members and clients, and a real connection with them. */

import { X509Certificate } from 'node:crypto';
import { readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createSecureContext } from 'node:tls';
import { expect, test } from 'vitest';
import { Scheduler } from '../../../../src/platform/scheduler.ts';
import { TlsAcceptor } from '../../../../src/transport/tls/acceptor.ts';
import { newCertificate } from '../../../../src/transport/tls/authority.ts';
import { Fixture } from '../../../server/api/wire-client.ts';
import { tempDir } from '../../../support/temp.ts';
import { defaultTls } from '../../../support/tls-settings.ts';
import { runLeasectl } from '../run-leasectl.ts';

const home = tempDir('leasehold-cert-');
const out = join(home, 'certs');
const file = (name: string): string => join(out, name);
const cert = (...argv: string[]) => runLeasectl(['cert', `--out=${out}`, ...argv]);

test('creates folders for members and a client, whose certificates allow a TLS connection', async () => {
  const created = await cert('n1=10.0.0.1,db.example', 'n2=127.0.0.1');
  expect(created).toMatchObject({ code: 0, err: '' });
  expect(readdirSync(out).sort()).toEqual(['authority', 'client', 'n1', 'n2']);
  // Windows has no permission bits.
  if (process.platform !== 'win32') expect(statSync(file('n1/server.key')).mode & 0o777).toBe(0o600);
  expect(readFileSync(file('n1/tls.env'), 'utf8')).toContain('ETCD_CERT_FILE=/etc/leasehold/tls/server.crt\n');
  const settings = {
    certFile: file('n2/server.crt'),
    keyFile: file('n2/server.key'),
    caFile: file('n2/clients-ca.crt'),
    ...defaultTls,
  };
  const log = { info: () => undefined, warn: () => undefined };
  const acceptor = await TlsAcceptor.open(settings, log, new Scheduler());
  const fixture = await Fixture.start({ accept: { tls: { acceptor, only: true } } });
  try {
    // The command that was printed, with the port of this test.
    const words = created.out.trim().split('\n').at(-1)?.trim().split(' ').slice(1) ?? [];
    const argv = words.map((word) => word.replace('https://10.0.0.1:2379', `https://127.0.0.1:${fixture.port}`));
    const warnings: string[] = [];
    const onWarning = ({ message }: Error): void => void warnings.push(message);
    process.on('warning', onWarning);
    expect(await runLeasectl(argv)).toMatchObject({ code: 0, err: '' });
    process.off('warning', onWarning);
    expect(warnings).toEqual([]);
    // The client port rejects a peer certificate.
    const peer = [`--cert=${file('n2/peer.crt')}`, `--key=${file('n2/peer.key')}`, '--command-timeout=500ms'];
    expect((await runLeasectl([...argv.filter((word) => !/^--(cert|key)=/.test(word)), ...peer])).code).not.toBe(0);
  } finally {
    await fixture.stop();
    acceptor.close();
  }
});

test('the PKCS#12 file for browsers opens only with its password', () => {
  const pfx = readFileSync(file('client/client.p12'));
  expect(createSecureContext({ pfx, passphrase: 'leasehold' })).toBeDefined();
  expect(() => createSecureContext({ pfx, passphrase: 'another' })).toThrow('mac verify failure');
});

test('keeps existing certificates, and renews those that expire soon', async () => {
  expect((await cert('n1=10.0.0.9')).err).toContain('n1 already exists; use --renew');
  expect((await cert()).err).toContain('name members, as in n1=10.0.0.1');
  expect((await cert('n9')).err).toContain('"n9" is not name=host');
  expect((await cert('n9=a b')).err).toContain('"a b" is not a host name');
  expect((await cert('--client=../x')).err).toContain('"../x" cannot name a folder');
  expect((await cert('--renew')).out).toContain('nothing in');
  const ca = {
    cert: readFileSync(file('authority/clients-ca.crt'), 'utf8'),
    key: readFileSync(file('authority/clients-ca.key'), 'utf8'),
  };
  const old = newCertificate(ca, { purpose: 'host', name: 'n1', hosts: ['10.0.0.1', '::1'], days: 59 }, Date.now());
  writeFileSync(file('n1/server.crt'), old.cert);
  expect((await cert('--renew')).out).toBe(`renewed ${file('n1/server.crt')}\n`);
  const renewed = new X509Certificate(readFileSync(file('n1/server.crt')));
  expect(renewed.subjectAltName).toBe('IP Address:10.0.0.1, IP Address:0:0:0:0:0:0:0:1');
  expect(Date.parse(renewed.validTo)).toBeGreaterThan(Date.now() + 360 * 86_400_000);
});

test('the connection hint has a placeholder if no member is given', async () => {
  expect((await cert('--client=backup')).out).toContain('--endpoints=https://MEMBER_HOST:2379 ');
});

test('does not suggest a wildcard as the endpoint', async () => {
  const created = await runLeasectl([
    'cert',
    `--out=${join(home, 'wildcard')}`,
    'members=*.members.example,db.example',
  ]);
  expect(created.out).toContain('--endpoints=https://db.example:2379');
});
