/** All client ports enforce the same TLS restrictions. */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { connect } from 'node:tls';
import { expect, onTestFinished, test } from 'vitest';
import { Scheduler } from '../../../src/platform/scheduler.ts';
import { readConfig } from '../../../src/server/config/config.ts';
import type { Logger } from '../../../src/server/log/logger.ts';
import { Metrics } from '../../../src/server/metrics/metrics.ts';
import { createListeners } from '../../../src/server/network/client-listeners.ts';
import { loadCredentials } from '../../../src/server/network/credentials.ts';
import { type KeyPair, newAuthority, newCertificate } from '../../../src/transport/tls/authority.ts';
import { createCrl } from '../../support/revocation.ts';
import { tempDir } from '../../support/temp.ts';
import { FakeMember } from '../api/fake-member.ts';

const ca = newAuthority('CA', 10, Date.now());
const issueCertificate = (purpose: 'host' | 'client', name: string): KeyPair =>
  newCertificate(ca, { purpose, name, hosts: ['127.0.0.1'], days: 10 }, Date.now());

const [http1, http2] = [
  'GET /metrics HTTP/1.1\r\nHost: n1\r\n\r\n',
  'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0',
];
/** The first bytes to send to each port. */
const greetings = { 'listen-client-urls': http2, 'listen-client-http-urls': http1, 'listen-metrics-urls': http1 };

/** Whether a client with this certificate gets a response. */
async function isAccepted(port: number, pair: KeyPair, greeting: string): Promise<boolean> {
  return await new Promise((resolve) => {
    const socket = connect({ host: '127.0.0.1', port, ca: ca.cert, ...pair }, () => socket.write(greeting));
    socket.on('error', () => undefined);
    socket.on('close', () => resolve(false));
    socket.once('data', () => {
      resolve(true);
      socket.destroy();
    });
  });
}

// etcd checked the CRL on only one of its ports (GHSA-3wh4-j44w-pg92).
test('a revoked certificate is rejected on the gRPC, HTTP and metrics ports', async () => {
  const home = tempDir('leasehold-ports-');
  const [host, good, revoked] = [
    issueCertificate('host', 'n1'),
    issueCertificate('client', 'good'),
    issueCertificate('client', 'revoked'),
  ];
  const files = { cert: host.cert, key: host.key, ca: ca.cert, crl: createCrl(revoked) };
  for (const [name, text] of Object.entries(files)) writeFileSync(join(home, name), text);
  const read = readConfig(
    [
      ...Object.keys(greetings).map((flag) => `--${flag}=https://127.0.0.1:0`),
      ...[`--cert-file=${home}/cert`, `--key-file=${home}/key`],
      ...[`--trusted-ca-file=${home}/ca`, `--client-crl-file=${home}/crl`],
    ],
    {},
  );
  if (read.type !== 'run') throw new Error(JSON.stringify(read));
  const quiet = { info: () => undefined, warn: () => undefined } as unknown as Logger;
  const credentials = await loadCredentials(read.config, quiet, new Scheduler());
  onTestFinished(() => credentials.close());
  const onBug = (error: unknown): never => {
    throw error;
  };
  const options = { member: new FakeMember(), metrics: new Metrics(), onBug };
  const listeners = createListeners(read.config, options, credentials.clientAcceptor);
  expect(listeners).toHaveLength(3);
  for (const { flag, listener } of listeners) {
    const greeting = greetings[flag as keyof typeof greetings];
    const { port } = await listener.listen('127.0.0.1', 0);
    onTestFinished(() => listener.close(0));
    expect(await isAccepted(port, good, greeting), flag).toBe(true);
    expect(await isAccepted(port, revoked, greeting), flag).toBe(false);
  }
});
