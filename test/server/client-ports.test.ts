/** Every port for clients, with TLS: none lets in whom another one refuses. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { connect } from 'node:tls';
import { expect, onTestFinished, test } from 'vitest';
import { readConfig } from '../../src/ops/config.ts';
import type { Log } from '../../src/ops/log.ts';
import { Metrics } from '../../src/ops/metrics.ts';
import { listenersOf } from '../../src/server/client-ports.ts';
import { openDoors } from '../../src/server/doors.ts';
import { type KeyPair, newAuthority, newCertificate } from '../../src/tls/authority.ts';
import { FakeMember } from '../services/fake-member.ts';
import { revocation } from '../support/revocation.ts';
import { tempDir } from '../support/temp.ts';

const ca = newAuthority('CA', 10, Date.now());
const make = (purpose: 'host' | 'client', name: string): KeyPair =>
  newCertificate(ca, { purpose, name, hosts: ['127.0.0.1'], days: 10 }, Date.now());

const [http1, http2] = [
  'GET /metrics HTTP/1.1\r\nHost: n1\r\n\r\n',
  'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0',
];
/** What each port speaks. */
const greetings = { 'listen-client-urls': http2, 'listen-client-http-urls': http1, 'listen-metrics-urls': http1 };

/** Whether a client gets an answer from a port. */
async function isLetIn(port: number, pair: KeyPair, greeting: string): Promise<boolean> {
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

// etcd looked at the list on one of its ports alone (GHSA-3wh4-j44w-pg92).
test('a revoked certificate opens no port: gRPC, HTTP or metrics', async () => {
  const home = tempDir('leasehold-ports-');
  const [host, good, revoked] = [make('host', 'n1'), make('client', 'good'), make('client', 'revoked')];
  const files = { cert: host.cert, key: host.key, ca: ca.cert, crl: revocation(revoked) };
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
  const quiet = { info: () => undefined, warn: () => undefined } as unknown as Log;
  const doors = await openDoors(read.config, quiet);
  onTestFinished(() => doors.close());
  const onBug = (error: unknown): never => {
    throw error;
  };
  const options = { member: new FakeMember(), metrics: new Metrics(), onBug };
  const listenings = listenersOf(read.config, options, doors.clients);
  expect(listenings).toHaveLength(3);
  for (const { flag, listener } of listenings) {
    const greeting = greetings[flag as keyof typeof greetings];
    const { port } = await listener.listen('127.0.0.1', 0);
    onTestFinished(() => listener.close(0));
    expect(await isLetIn(port, good, greeting), flag).toBe(true);
    expect(await isLetIn(port, revoked, greeting), flag).toBe(false);
  }
});
