/** The process of a server with Node's TLS and nothing behind it: what a connection costs there, no member can undercut. */
import { constants } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { createServer } from 'node:tls';
import { doJobs } from './load/load.ts';

export interface EmptyServer {
  /** That of a member's certificates. */
  readonly folder: string;
  readonly asksForCertificate: boolean;
}

export interface Listening {
  readonly endpoint: string;
  readonly pid: number;
}

doJobs(async ({ folder, asksForCertificate }: EmptyServer): Promise<Listening> => {
  const read = (name: string): Buffer => readFileSync(join(folder, name));
  const server = createServer({
    cert: read('server.crt'),
    key: read('server.key'),
    ...(asksForCertificate ? { ca: read('clients-ca.crt'), requestCert: true } : {}),
    secureOptions: constants.SSL_OP_NO_TICKET,
    noDelay: true,
  });
  server.on('secureConnection', (socket) => socket.on('error', () => undefined).pipe(socket));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return { endpoint: `127.0.0.1:${(server.address() as AddressInfo).port}`, pid: process.pid };
});
