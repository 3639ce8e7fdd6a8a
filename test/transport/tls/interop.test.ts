/**
 * TLS with other programs: the admission table against etcd, and clusters with certificates from OpenSSL and cfssl.
 * @module-tag slow
 */
import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { copyFileSync, mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, onTestFinished, test } from 'vitest';
import { freePorts } from '../../../src/platform/free-ports.ts';
import { referenceEtcd } from '../../support/etcd-programs.ts';
import { runLeasectl } from '../../tools/cli/run-leasectl.ts';
import { acceptedBy, buildConfig, certificateCases } from './certificate-cases.ts';
import { scratch } from './pki.ts';

const { newPath, save } = scratch();
const leasehold = [process.execPath, fileURLToPath(new URL('../../../dist/bin/leasehold.js', import.meta.url))];
const hasOpenssl = /^OpenSSL [3-9]/.test(String(spawnSync('openssl', ['version']).stdout));
const hasCfssl = spawnSync('cfssl', ['version']).status === 0;
const run = (program: string, ...args: string[]) => execFileSync(program, args, { encoding: 'utf8', stdio: 'pipe' });
const concat = (...paths: string[]) => save(paths.map((path) => readFileSync(path, 'utf8')).join(''));

interface KeyPairPaths {
  readonly cert: string;
  readonly key: string;
}

async function startCluster([program = '', ...args]: readonly string[], size: number, config: object) {
  const ports = await freePorts(2 * size);
  const scheme = 'peer-transport-security' in config ? 'https' : 'http';
  const peers = ports.slice(size).map((port) => `${scheme}://127.0.0.1:${port}`);
  let log = '';
  for (const [index, peer] of peers.entries()) {
    const url = `https://127.0.0.1:${ports[index]}`;
    const file = {
      name: `m${index}`,
      'data-dir': newPath(),
      'listen-client-urls': url,
      'advertise-client-urls': url,
      'listen-peer-urls': peer,
      'initial-advertise-peer-urls': peer,
      'initial-cluster': peers.map((each, i) => `m${i}=${each}`).join(','),
      ...config,
    };
    const child = spawn(program, [...args, `--config-file=${save(JSON.stringify(file))}`]);
    const exited = once(child, 'exit');
    child.stderr.on('data', (text) => {
      log += text;
    });
    onTestFinished(async () => {
      child.kill('SIGKILL');
      await exited;
    });
  }
  await expect.poll(() => log, { timeout: 40_000 }).toContain('ready to serve');
  return { port: ports[0] ?? 0, log: () => log };
}

const put = (port: number, ...flags: string[]) =>
  runLeasectl([`--endpoints=https://127.0.0.1:${port}`, '--command-timeout=30s', ...flags, 'put', 'a', 'b']);

/** A write to a cluster of two needs the client port and both peer connections. */
async function expectWorkingCluster({ cert, key }: KeyPairPaths, ca: string) {
  const security = { 'cert-file': cert, 'key-file': key, 'trusted-ca-file': ca };
  const { port, log } = await startCluster(leasehold, 2, {
    'client-transport-security': security,
    'peer-transport-security': security,
  });
  expect(await put(port, `--cacert=${ca}`, `--cert=${cert}`, `--key=${key}`)).toEqual({
    code: 0,
    out: 'OK\n',
    err: '',
  });
  expect(log()).not.toMatch(/reject this certificate|certificate (of \S+ )?rejected/);
}

test.for(certificateCases)('etcd agrees with the admission table: $title', async (each, ctx) => {
  if (referenceEtcd === undefined) return ctx.skip('etcd 3.7 is not built');
  const { port } = await startCluster([referenceEtcd], 1, buildConfig(each, save));
  expect(await acceptedBy(port, each)).toEqual(Object.keys(each.accepted));
});

const caExtensions = ['basicConstraints=critical,CA:TRUE', 'keyUsage=keyCertSign,cRLSign'];
const keyTypes = ['rsa:2048', 'ec -pkeyopt ec_paramgen_curve:P-384', 'ed25519'];

function openssl(keyType: string, name: string, extensions: readonly string[], ca?: KeyPairPaths): KeyPairPaths {
  const [cert, key] = [newPath(), newPath()];
  run(
    'openssl',
    ...`req -x509 -nodes -utf8 -days 900 -newkey ${keyType}`.split(' '),
    ...['-config', save(''), '-subj', `/DC=example/C=DE/O=Müller, Inc./CN=${name}`, '-out', cert, '-keyout', key],
    ...['subjectKeyIdentifier=hash', ...extensions].flatMap((extension) => ['-addext', extension]),
    ...(ca === undefined ? [] : ['-CA', ca.cert, '-CAkey', ca.key]),
  );
  return { cert, key };
}

test.for(keyTypes)('a cluster works with an intermediate CA from OpenSSL: %s', async (keyType, ctx) => {
  if (!hasOpenssl) ctx.skip('OpenSSL 3 is not installed');
  const ca = openssl(keyType, 'issuing', caExtensions, openssl(keyType, 'root', caExtensions));
  const { cert, key } = openssl(keyType, 'member', ['subjectAltName=IP:127.0.0.1'], ca);
  await expectWorkingCluster({ cert: concat(key, cert), key: concat(cert, key) }, ca.cert);
});

test.for([
  { algo: 'rsa', size: 2048 },
  { algo: 'ecdsa', size: 521 },
])('a cluster works with a chain and a CA bundle from cfssl: $algo', async (key, ctx) => {
  if (!hasCfssl) ctx.skip('cfssl is not installed');
  const generate = (CN: string, ...flags: string[]): KeyPairPaths => {
    const result = JSON.parse(run('cfssl', 'gencert', ...flags, save(JSON.stringify({ CN, key }))));
    return { cert: save(result.cert), key: save(result.key) };
  };
  const by = (ca: KeyPairPaths) => [`-ca=${ca.cert}`, `-ca-key=${ca.key}`];
  const signing = { default: { expiry: '8760h', usages: ['cert sign'], ca_constraint: { is_ca: true } } };
  const root = generate('root', '-initca');
  const ca = generate('issuing', ...by(root), `-config=${save(JSON.stringify({ signing }))}`);
  const member = generate('member', ...by(ca), '-hostname=127.0.0.1');
  await expectWorkingCluster(
    { ...member, cert: concat(member.cert, ca.cert) },
    concat(generate('other', '-initca').cert, root.cert),
  );
});

test('a cluster works with auto-tls', async () => {
  const { port } = await startCluster(leasehold, 2, {
    'auto-tls': true,
    'peer-transport-security': { 'auto-tls': true },
  });
  expect(await put(port, '--insecure-skip-tls-verify')).toMatchObject({ code: 0 });
});

async function issueWith(ca: KeyPairPaths) {
  const out = newPath();
  mkdirSync(join(out, 'authority'), { recursive: true });
  copyFileSync(ca.cert, join(out, 'authority/clients-ca.crt'));
  copyFileSync(ca.key, join(out, 'authority/clients-ca.key'));
  const { code, err } = await runLeasectl(['cert', `--out=${out}`, '--client=app', 'n1=db.example']);
  return { code, err, file: (name: string) => join(out, name) };
}

test.for(keyTypes)("OpenSSL and etcd accept what leasectl cert signs with a user's CA: %s", async (keyType, ctx) => {
  if (!hasOpenssl || referenceEtcd === undefined) return ctx.skip('OpenSSL 3 or etcd 3.7 is missing');
  const root = openssl(keyType, 'root', caExtensions);
  const { code, err, file } = await issueWith(openssl(keyType, 'issuing', caExtensions, root));
  expect({ code, err }).toEqual({ code: 0, err: '' });
  const server = file('n1/server.crt');
  expect(run('openssl', 'verify', '-CAfile', root.cert, '-untrusted', server, server)).toContain(': OK');
  expect(run('openssl', 'verify', '-x509_strict', '-CAfile', file('n1/members-ca.crt'), file('n1/peer.crt'))).toContain(
    ': OK',
  );
  const security = { 'cert-file': server, 'key-file': file('n1/server.key'), 'trusted-ca-file': root.cert };
  const { port } = await startCluster([referenceEtcd], 1, { 'client-transport-security': security });
  const flags = [
    `--cacert=${file('app/ca.crt')}`,
    `--cert=${file('app/client.crt')}`,
    `--key=${file('app/client.key')}`,
  ];
  expect(await put(port, ...flags)).toMatchObject({ code: 0 });
});

test('leasectl cert respects the name constraints of a CA', async (ctx) => {
  if (!hasOpenssl) ctx.skip('OpenSSL 3 is not installed');
  const ca = openssl('ed25519', 'root', [...caExtensions, 'nameConstraints=permitted;DNS:other.example']);
  expect(await issueWith(ca)).toMatchObject({ code: 1, err: expect.stringContaining('permitted subtree violation') });
});
