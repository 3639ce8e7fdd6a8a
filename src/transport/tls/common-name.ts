/** Reads the name of a client from its connection. */
import type { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';

/** Returns the common name of a verified client certificate. */
export function clientCommonName(socket: Socket): string | undefined {
  if (!(socket instanceof TLSSocket) || !socket.authorized) return undefined;
  // The subject may have several common names, although Node's types declare one.
  const names: unknown = socket.getPeerCertificate().subject?.CN;
  const name: unknown = Array.isArray(names) ? names.at(-1) : names;
  return typeof name === 'string' && name !== '' ? name : undefined;
}
