/** Opens the connection for an HTTP request to a member's client port, with the TLS settings of the command. */
import { connect, type Socket } from 'node:net';
import { checkServerIdentity, connect as connectTls } from 'node:tls';
import { parseEndpoint, parseHost, socketPath } from '../../client/transport/endpoint.ts';
import { loadClientTls, sentServerName, type TlsOptions } from '../../client/transport/tls.ts';

/** The value of the header `Host`. */
export function hostHeader(endpoint: string): string {
  const { target } = parseEndpoint(endpoint, false);
  return socketPath(target) === undefined ? target : 'localhost';
}

export function connectToMember(endpoint: string, tls: TlsOptions | undefined): Socket {
  const { target, secure } = parseEndpoint(endpoint, tls !== undefined);
  const path = socketPath(target);
  const host = parseHost(hostHeader(endpoint));
  const address = path === undefined ? { host, port: Number(target.split(':').at(-1)) } : { path };
  if (!secure) return connect(address).setNoDelay();
  const { secureContext, rejectUnauthorized, serverName } = loadClientTls(tls);
  return connectTls({
    ...address,
    secureContext,
    rejectUnauthorized,
    servername: sentServerName(host, serverName),
    checkServerIdentity: (_name, certificate) => checkServerIdentity(serverName ?? host, certificate),
  }).setNoDelay();
}
