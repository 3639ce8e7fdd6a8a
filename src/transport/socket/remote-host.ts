/** The address of a connection's other end, for logs and per-address limits. */
import type { Socket } from 'node:net';

/**
 * A dual-stack listener reports IPv4 clients as `::ffff:a.b.c.d`; this returns `a.b.c.d`. Undefined for a Unix socket.
 */
export function remoteHost({ remoteAddress }: Socket): string | undefined {
  return remoteAddress?.replace(/^::ffff:(?=\d+\.)/, '');
}
