/** Tests which clients each TLS configuration accepts, and which configurations are rejected at startup. */

import { writeFileSync } from 'node:fs';
import { describe, expect, onTestFinished, test } from 'vitest';
import { Scheduler } from '../../../src/platform/scheduler.ts';
import { readConfig } from '../../../src/server/config/config.ts';
import type { Logger } from '../../../src/server/log/logger.ts';
import { loadCredentials } from '../../../src/server/network/credentials.ts';
import type { TlsAcceptor } from '../../../src/transport/tls/acceptor.ts';
import type { KeyPair } from '../../../src/transport/tls/authority.ts';
import { Fixture } from '../../server/api/wire-client.ts';
import { createCrl, crlPem } from '../../support/revocation.ts';
import { acceptedBy, buildConfig, certificateCases } from './certificate-cases.ts';
import { chain, intermediate, issue, loopback, root, scratch } from './pki.ts';

const { save } = scratch();

function configure(argv: readonly string[]) {
  const read = readConfig(argv, {});
  if (read.type !== 'run') throw new Error(read.type === 'error' ? read.line : read.text);
  return read.config;
}

/** A member that requires certificates needs a listener that checks them. */
function secureUrls(argv: readonly string[]) {
  const has = (flag: string) => argv.some((each) => each.startsWith(flag));
  return [
    ...(has('--trusted-ca-file') ? ['--listen-client-urls=https://127.0.0.1:2379'] : []),
    ...(has('--peer-trusted-ca-file') ? ['--listen-peer-urls=https://127.0.0.1:2380'] : []),
  ];
}

async function start(...argv: string[]) {
  const warnings: string[] = [];
  const warn = (text: string, fields = {}) => void warnings.push([text, ...Object.values(fields)].join(': '));
  const acceptors = await loadCredentials(
    configure([...secureUrls(argv), ...argv]),
    { info: () => {}, warn } as unknown as Logger,
    new Scheduler(),
  );
  onTestFinished(() => acceptors.close());
  return { ...acceptors, warnings };
}

async function serve(config: object) {
  const file = save(JSON.stringify({ ...config, 'listen-client-urls': 'https://127.0.0.1:2379' }));
  const acceptor = (await start(`--config-file=${file}`)).clientAcceptor as TlsAcceptor;
  const fixture = await Fixture.start({ accept: { tls: { acceptor, only: true } } });
  onTestFinished(() => fixture.stop());
  return { acceptor, port: fixture.port };
}

test.each(certificateCases)('$title accepts the same clients as in etcd', async (each) => {
  const { port } = await serve(buildConfig(each, save));
  expect(await acceptedBy(port, each)).toEqual(Object.keys(each.accepted));
});

test('every CRL of a reloaded file applies, even while the key file is invalid', async () => {
  const accepted = { a: issue('a', intermediate), b: issue('b', intermediate), c: issue('c', intermediate) };
  const crl = save(createCrl());
  const each = { title: '', security: { 'crl-file': crl }, accepted, rejected: {} };
  const config = buildConfig(each, save);
  const files = config['client-transport-security'];
  const { acceptor, port } = await serve(config);
  const after = async (path: string, text: string) => {
    writeFileSync(path, text);
    await acceptor.reload();
    return await acceptedBy(port, each);
  };
  expect(await after(files['trusted-ca-file'], intermediate.cert)).toEqual(['a', 'b', 'c']);
  expect(await after(files['key-file'], '')).toEqual(['a', 'b', 'c']);
  expect(await after(crl, crlPem(createCrl(accepted.a)) + crlPem(createCrl(accepted.c)))).toEqual(['b']);
  expect(await after(crl, '')).toEqual(['b']);
  expect(await after(crl, crlPem(createCrl(intermediate)))).toEqual([]);
});

describe.each([
  { side: 'client', prefix: '' },
  { side: 'peer', prefix: 'peer-' },
])('$side restrictions', ({ side, prefix }) => {
  const files = [`--${prefix}cert-file=c`, `--${prefix}key-file=k`];
  const lists = [`--${side}-crl-file`, `--${side}-cert-allowed-cn`, `--${side}-cert-allowed-hostname`];
  const [ca, auth] = [`--${prefix}trusted-ca-file`, `--${prefix}client-cert-auth`];

  test.each([...lists, ca, auth])('%s stops the start without a certificate file', (flag) => {
    expect(() => configure([`${flag}=true`])).toThrow(`${flag}: has no effect without a certificate`);
    expect(() => configure([`${flag}=true`, `--${prefix}auto-tls`])).toThrow(`${flag}: cannot be enforced`);
  });

  test.each(lists)('%s stops the start if no certificates are required', (flag) => {
    expect(() => configure([...files, `${flag}=x`])).toThrow(`${flag}: cannot be enforced`);
  });

  test('an invalid value is not read as no restriction', () => {
    expect(() => configure([...files, `${auth}=yes`])).toThrow('neither true nor false');
    expect(() => configure([...files, `${ca}=x`, `${lists[1]}=,`])).toThrow('has only empty names');
    expect(() => configure([...files, `${ca}=x`, `${lists[1]}=a`, `${lists[2]}=b`])).toThrow('set only one');
  });

  test('a restriction that no listener enforces, or that accepts every public CA, stops the start', () => {
    expect(() => configure([...files, `${ca}=x`])).toThrow(`--listen-${side}-urls: has no https:// URL`);
    expect(() => configure([...files, auth])).toThrow('every public CA');
  });

  test.each([lists[0], lists[2], ca, auth])('%s stops the start if a configuration file overrides it', (flag) => {
    expect(() => configure([`--config-file=${save('name: a')}`, `${flag}=true`])).toThrow('would not be enforced');
  });
});

test.each([
  'allowed-cn: [app]',
  'client-transport-security: {allowed-cns: [app]}',
  'client-transport-security: {trusted_ca_file: ca.crt}',
  'peer-transport-security: {peer-client-cert-auth: true}',
  'client_transport_security: {client-cert-auth: true}',
  'PeerTLSInfo: {AllowedCN: member}',
])('the unknown restriction "%s" stops the start', (yaml) => {
  expect(() => configure([`--config-file=${save(yaml)}`])).toThrow(/line 1 of .* would not be enforced/);
});

test.each([
  'allowed-cn:',
  'peer-transport-security: {peer-client-cert-auth: false}',
  'peer-transport-security: {peer-client-cert-auth: true, cert-file: c, key-file: k, trusted-ca-file: ca}\nlisten-peer-urls: https://127.0.0.1:2380',
])('the unknown key in "%s" restricts nothing and causes a warning', (yaml) => {
  expect(configure([`--config-file=${save(yaml)}`]).warnings[0]).toContain('line 1 of');
});

describe("a member's own certificate", () => {
  const url = 'https://127.0.0.1:2380';
  const single = ['--name=a', `--listen-peer-urls=${url}`, `--initial-advertise-peer-urls=${url}`];
  const cluster = [...single, `--initial-cluster=a=${url},b=https://127.0.0.1:2381`];
  const flags = (prefix: string, { cert, key }: KeyPair) => [
    `--${prefix}cert-file=${save(cert)}`,
    `--${prefix}key-file=${save(key)}`,
  ];
  const ca = `--peer-trusted-ca-file=${save(root.cert)}`;
  const good = issue('a', root, loopback);

  test.each([
    ['the subject of its CA', issue('root', root), 'reissue it with a different subject'],
    ['no digitalSignature', issue('a', root, { keyUsage: 'keyEncipherment' }), 'keyUsage digitalSignature'],
    ['no clientAuth', issue('a', root, { only: 'serverAuth' }), 'extendedKeyUsage clientAuth'],
    ['no serverAuth', issue('a', root, { only: 'clientAuth' }), 'extendedKeyUsage serverAuth'],
  ])('with %s stops a member with peers, and is a warning for a single member', async (_, pair, remedy) => {
    const message = new RegExp(`^--peer-cert-file: .*file-\\d+: .*${remedy}`);
    await expect(start(...cluster, ca, ...flags('peer-', pair))).rejects.toThrow(message);
    expect((await start(...single, ca, ...flags('peer-', pair))).warnings[0]).toMatch(message);
  });

  test.each([
    ['has expired', issue('a', root, { days: [-9, -1] })],
    ['is not valid yet', issue('a', root, { days: [1, 90] })],
    ['is not issued by a trusted CA', issue('a', intermediate)],
    ['is not issued by a trusted CA (CERT_SIGNATURE_FAILURE)', issue('a', issue('root', undefined, { isCa: true }))],
    ['does not match --peer-cert-allowed-cn', issue('b', root)],
  ])('that %s is a warning', async (cause, pair) => {
    const { warnings } = await start(...cluster, ca, '--peer-cert-allowed-cn=a', ...flags('peer-', pair));
    expect(warnings[0]).toContain(cause);
  });

  test('may be split into a server and a client certificate', async () => {
    const server = flags('peer-', chain(issue('a', intermediate, { only: 'serverAuth' }), intermediate));
    const client = flags('peer-client-', issue('a', root, { only: 'clientAuth' }));
    expect((await start(...cluster, ca, ...server, ...client)).warnings).toEqual([]);
  });

  test('for the client ports causes a warning if it is defective, but not for an unknown CA', async () => {
    expect((await start(...flags('', good))).warnings).toEqual([]);
    expect((await start(...flags('', issue('root', root)))).warnings[0]).toContain('same subject');
    const rsaOnly = ['--tls-max-version=TLS1.2', '--cipher-suites=TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256'];
    expect((await start(...rsaOnly, ...flags('', good))).warnings[0]).toContain('--cipher-suites');
  });

  test('is not replaced by a defective one on reload', async () => {
    const [cert, key, twin] = [save(good.cert), save(good.key), issue('root', root)];
    const { peerAcceptor, warnings } = await start(
      ...cluster,
      ca,
      `--peer-cert-file=${cert}`,
      `--peer-key-file=${key}`,
    );
    writeFileSync(cert, twin.cert);
    writeFileSync(key, twin.key);
    await Promise.all([peerAcceptor?.reload(), peerAcceptor?.reload()]);
    expect(warnings).toEqual([expect.stringMatching(/^failed to reload TLS files.*same subject/)]);
  });

  test('needs a CA file with SRV discovery', () => {
    expect(() => configure([...single, ...flags('peer-', good), '--discovery-srv=db.example'])).toThrow(
      'set --peer-trusted-ca-file',
    );
  });
});
