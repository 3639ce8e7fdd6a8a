/** The library and leasectl with certificates that are unusual, unreadable or rejected. */

import { createPrivateKey, X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { createServer } from 'node:tls';
import { expect, onTestFinished, test } from 'vitest';
import { Client } from '../../../src/client/client.ts';
import { grpcConnect, type TlsOptions } from '../../../src/client/transport/grpc-channel.ts';
import { readCertificates } from '../../../src/credentials/pem.ts';
import { Scheduler } from '../../../src/platform/scheduler.ts';
import { fetchPage } from '../../../src/tools/cli/doctor/fetch-page.ts';
import { leasectl } from '../../../src/tools/cli/leasectl.ts';
import { TlsAcceptor } from '../../../src/transport/tls/acceptor.ts';
import type { TlsSettings } from '../../../src/transport/tls/settings.ts';
import { Fixture } from '../../server/api/wire-client.ts';
import { createCrl } from '../../support/revocation.ts';
import { defaultTls } from '../../support/tls-settings.ts';
import { runLeasectl } from '../../tools/cli/run-leasectl.ts';
import { chain, intermediate, issue, loopback, root, scratch } from './pki.ts';

const { save } = scratch();
const ca = intermediate.cert;
const host = issue('member', intermediate, loopback);
const app = issue('app', intermediate);
const revoked = issue('app', intermediate);
const expired = issue('app', intermediate, { days: [-9, -1] });

async function serve(pair = host, settings: Partial<TlsSettings> = {}) {
  const files = { certFile: save(pair.cert), keyFile: save(pair.key), caFile: save(ca) };
  const acceptor = await TlsAcceptor.open(
    { ...defaultTls, ...files, ...settings },
    { info: () => {}, warn: () => {} },
    new Scheduler(),
  );
  const fixture = await Fixture.start({ accept: { tls: { acceptor, only: true } } });
  onTestFinished(async () => {
    await fixture.stop();
    acceptor.close();
  });
  return `https://127.0.0.1:${fixture.port}`;
}

/** One attempt, so that no test waits for a timeout. */
async function connect(endpoint: string, tls: TlsOptions) {
  const channel = grpcConnect({ tls, pingMs: 60_000 })(endpoint);
  await channel.ready(30_000).finally(() => channel.close());
}

test.each<[string, (pem: string) => string | Buffer]>([
  ['plain', (pem) => pem],
  ['UTF-16LE', (pem) => Buffer.from(`\ufeff${pem}`, 'utf16le')],
  ['UTF-16BE', (pem) => Buffer.from(`\ufeff${pem}`, 'utf16le').swap16()],
  ['BOM and CRLF', (pem) => `\ufeff${pem.replaceAll('\n', ' \r\n')}`],
  ['indented', (pem) => pem.replace(/^/gm, '    ')],
  ['escaped', (pem) => JSON.stringify(pem)],
  ['single-line', (pem) => pem.replaceAll('\n', ' ')],
  ['annotated', (pem) => `Bag Attributes\n  friendlyName: x\n${pem}\n# end`],
])('%s PEM and an intermediate CA work in members, the library and leasectl', async (_, form) => {
  const file = (pem: string) => save(form(pem));
  const endpoint = await serve(host, { certFile: file(host.cert), keyFile: file(host.key), caFile: file(ca) });
  const tls = { ca: form(ca), cert: form(app.cert), key: form(app.key) };
  await connect(endpoint, tls);
  expect((await fetchPage(endpoint, '/version', tls, 30_000)).text).toContain('etcdserver');
  const flags = [`--cacert=${file(ca)}`, `--cert=${file(app.cert)}`, `--key=${file(app.key)}`, '--command-timeout=30s'];
  expect(await runLeasectl([`--endpoints=${endpoint}`, ...flags, 'member', 'list'])).toMatchObject({
    code: 0,
    err: '',
  });
});

test('a certificate that is commented out is not trusted', () => {
  expect(readCertificates({ name: 'ca', data: `${root.cert.replace(/^/gm, '# ')}\n${ca}` }).pem).toBe(ca);
});

const encrypted = (type: 'pkcs8' | 'sec1') =>
  createPrivateKey(app.key).export({ type, format: 'pem', cipher: 'aes-128-cbc', passphrase: 'secret' });

test.each<['ca' | 'cert' | 'key', string, string | Buffer]>([
  ['ca', 'is empty', ''],
  ['ca', 'looks like a file name', 'certs/ca.crt'],
  ['ca', 'looks like DER', new X509Certificate(ca).raw],
  ['ca', 'base64-encoded', btoa(ca)],
  ['ca', 'block 2 is truncated or damaged', ca + root.cert.slice(0, 200)],
  ['ca', 'block 1 is truncated or damaged', root.cert.replace(/\n.*/, '') + ca],
  ['cert', 'block of type EC PRIVATE KEY', app.key],
  ['cert', 'does not match the private key', host.cert],
  ['cert', 'put that certificate first', chain(intermediate, app).cert],
  ['key', 'is encrypted', encrypted('pkcs8')],
  ['key', 'encrypted; decrypt it', encrypted('sec1')],
])('an unusable %s is named with its cause: %s', async (option, cause, data) => {
  const endpoint = await serve();
  const tls = { ca, ...app, [option]: data };
  expect(() => new Client({ endpoints: [endpoint], tls })).toThrow(new RegExp(`^tls.${option}: .*${cause}`));
  const paths = { ca: save(tls.ca), cert: save(tls.cert), key: save(tls.key) };
  const { code, err } = await runLeasectl([
    `--endpoints=${endpoint}`,
    `--cacert=${paths.ca}`,
    `--cert=${paths.cert}`,
    `--key=${paths.key}`,
    'get',
    'a',
  ]);
  expect(code).toBe(1);
  expect(err).toContain(`${paths[option]}: `);
  expect(err).toContain(cause);
  await expect(serve(host, { caFile: paths.ca, certFile: paths.cert, keyFile: paths.key })).rejects.toThrow(
    `-file: ${paths[option]}: `,
  );
});

test.each(['TLSv1.2', 'TLSv1.3'] as const)('a rejected client learns the reason over %s', async (maxVersion) => {
  const endpoint = await serve(host, { maxVersion, namesAllowed: ['app'], crlFile: save(createCrl(revoked)) });
  for (const [pair, reason] of [
    [{}, 'requires a client certificate; set tls.cert and tls.key'],
    [expired, 'rejected the client certificate (tls.cert): it has expired'],
    [issue('app', intermediate, { days: [1, 9] }), 'not valid yet'],
    [issue('app', root), 'not issued by a trusted CA'],
    [issue('app', intermediate, { only: 'serverAuth' }), 'extendedKeyUsage clientAuth'],
    [issue('other', intermediate), 'no allowed common name'],
    [issue('app', issue('intermediate', root, { isCa: true })), 'not issued by a trusted CA'],
    [revoked, 'revoked'],
  ] as const) {
    await expect(connect(endpoint, { ca, ...pair })).rejects.toThrow(reason);
  }
});

test.each([
  ['the server certificate is not trusted', chain(issue('member', root, loopback), root)],
  [
    'certificate has expired: check the dates of the server',
    issue('member', intermediate, { ...loopback, days: [-9, -1] }),
  ],
  ["does not match certificate's altnames", issue('member', intermediate, { hosts: ['localhost'] })],
])('a client explains why it rejects a server: %s', async (reason, pair) => {
  const endpoint = await serve(pair);
  await expect(connect(endpoint, { ca, ...app })).rejects.toThrow(reason);
  await connect(endpoint, { ...app, verify: false });
});

test('a watch reports a rejected certificate through onCertificateError', async () => {
  const endpoints = [await serve()];
  const message = await new Promise((onCertificateError) => {
    const client = new Client({ endpoints, tls: { ca, ...expired, onCertificateError } });
    onTestFinished(() => client.close());
    client
      .watch('a')
      .started()
      .catch(() => {});
  });
  expect(message).toContain(`no connection to ${endpoints[0]}: the server rejected the client certificate`);
});

test.each(['get a', '--user=a:b get a', 'endpoint health', 'watch a', 'lease keep-alive 1'])(
  'leasectl %s prints a certificate error without waiting for a timeout',
  async (line) => {
    const flags = [`--endpoints=${await serve()}`, `--cacert=${save(ca)}`, '--command-timeout=10m'];
    const printed: string[] = [];
    const interrupt = new AbortController();
    const err = (text: string) => {
      printed.push(text);
      interrupt.abort();
    };
    await leasectl([...flags, ...line.split(' ')], {
      env: {},
      sink: { out: () => {}, err },
      interrupted: interrupt.signal,
      input: async () => new Uint8Array(),
    });
    expect(printed[0]).toContain('the server requires a client certificate; set --cert and --key');
  },
);

test.each([{}, { auth: { user: 'a', password: 'b' } }])(
  'timeouts name the certificate error, with %j',
  async (options) => {
    const errors: string[] = [];
    const tls = { ca, ...expired, onCertificateError: (message: string) => errors.push(message) };
    await using client = new Client({ endpoints: [await serve()], tls, timeout: 50, ...options });
    await expect(client.get('a')).rejects.toThrow();
    await expect.poll(() => errors.length, { timeout: 30_000 }).toBe(1);
    await expect(client.get('a')).rejects.toThrow('expired');
    await expect(client.keepAliveOnce(1n)).rejects.toThrow('expired');
    await expect(client.lock('a', { timeout: 20 })).rejects.toThrow('expired');
  },
);

test('a client reports an alert, and its own expiry if the server gives no reason', async () => {
  const server = createServer({ ...host, ca, requestCert: true }).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  const endpoint = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  await expect(connect(endpoint, { ca })).rejects.toThrow('client certificate');
  await expect(connect(endpoint, { ca, ...expired })).rejects.toThrow('the client certificate expired on');
});

test('with --insecure-discovery=false, leasectl verifies the domain instead of the SRV target', async () => {
  const endpoint = await serve(issue('member', intermediate, { hosts: ['db.example'] }), { requiresClientCert: false });
  const flags = [
    '--discovery-srv=db.example',
    '--insecure-discovery=false',
    `--cacert=${save(ca)}`,
    '--command-timeout=30s',
  ];
  const code = await leasectl([...flags, 'member', 'list'], {
    env: {},
    sink: { out: () => {}, err: () => {} },
    interrupted: new AbortController().signal,
    input: async () => new Uint8Array(),
    resolveServers: async () => [{ name: '127.0.0.1', port: Number(new URL(endpoint).port) }],
  });
  expect(code).toBe(0);
});
