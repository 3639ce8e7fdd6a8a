/** A TLS client that offers both h2 and http/1.1, as proxies, curl and browsers do, on each kind of listener. */

import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { connect as connectHttp2 } from 'node:http2';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { connect } from 'node:tls';
import { expect, onTestFinished, test } from 'vitest';
import { Scheduler } from '../../../../src/platform/scheduler.ts';
import { createClientListener, createMetricsListener } from '../../../../src/server/api/gateway/client-port.ts';
import { Metrics } from '../../../../src/server/metrics/metrics.ts';
import { TlsAcceptor } from '../../../../src/transport/tls/acceptor.ts';
import { newAuthority, newCertificate } from '../../../../src/transport/tls/authority.ts';
import { tempDir } from '../../../support/temp.ts';
import { defaultTls } from '../../../support/tls-settings.ts';
import { FakeMember } from '../fake-member.ts';

const folder = tempDir('leasehold-alpn-');
const ca = newAuthority('CA', 1, Date.now());
const { cert, key } = newCertificate(ca, { purpose: 'host', name: 'n1', hosts: ['127.0.0.1'], days: 1 }, Date.now());
const files = { certFile: join(folder, 'cert.pem'), keyFile: join(folder, 'key.pem') };
writeFileSync(files.certFile, cert);
writeFileSync(files.keyFile, key);

async function connectTo(makeListener) {
  const acceptor = await TlsAcceptor.open(
    { ...defaultTls, ...files, requiresClientCert: false },
    { info() {}, warn() {} },
    new Scheduler(),
  );
  const accept = { tls: { acceptor, only: true } };
  const listener = makeListener({
    member: new FakeMember(),
    metrics: new Metrics(),
    onBug: expect.unreachable,
    accept,
  });
  const { port } = await listener.listen('127.0.0.1', 0);
  const socket = connect({ host: '127.0.0.1', port, ca: ca.cert, ALPNProtocols: ['http/1.1', 'h2'] });
  onTestFinished(async () => {
    await listener.close(0);
    acceptor.close();
  });
  await once(socket, 'secureConnect');
  expect(socket.alpnProtocol).toBe('h2');
  return socket;
}

test.each([
  ['client', { grpc: true, json: true, pages: true }, createClientListener],
  [
    'gRPC-only',
    { grpc: true, json: false, pages: false },
    (options) => createClientListener({ ...options, only: 'grpc' }),
  ],
  [
    'HTTP-only',
    { grpc: false, json: true, pages: true },
    (options) => createClientListener({ ...options, only: 'http' }),
  ],
  ['metrics', { grpc: false, json: false, pages: true }, createMetricsListener],
])('the %s listener serves %j', async (_name, expected, makeListener) => {
  const socket = await connectTo(makeListener);
  const session = connectHttp2('https://localhost', { createConnection: () => socket });
  const post = (path, type, body) =>
    text(session.request({ ':method': 'POST', ':path': path, 'content-type': type }).end(body));
  const served = {
    grpc: (await post('/etcdserverpb.Maintenance/Status', 'application/grpc', Buffer.alloc(5))).length > 0,
    json: (await post('/v3/maintenance/status', 'application/json', '{}')).includes('"header"'),
    pages: (await text(session.request({ ':path': '/livez' }))) === 'ok\n',
  };
  session.destroy();
  expect(served).toEqual(expected);
});

test("after ALPN selects h2, an HTTP/1 request such as HAProxy's health check is still served", async () => {
  const socket = await connectTo(createClientListener);
  socket.write('GET /livez HTTP/1.0\r\n\r\n');
  expect(await text(socket)).toMatch(/^HTTP\/1.1 200 /);
});

test('after ALPN selects h2, an invalid preface closes the connection without a response', async () => {
  const socket = await connectTo(createClientListener);
  socket.write('NO PREFACE\r\n\r\n');
  expect(await text(socket).catch(() => '')).toBe('');
});
