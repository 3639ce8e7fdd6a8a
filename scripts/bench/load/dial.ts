/** Opens the sockets of the load, with TLS or without. */
import { connect, type OnReadOpts, type Socket } from 'node:net';
import { connect as connectSecure, createSecureContext, type SecureContext } from 'node:tls';
import type { PemFiles } from '../../../cluster/member-process.ts';

export interface DialOptions {
  /** Without it there is no TLS. Each connection has a whole handshake. */
  readonly tls?: Partial<PemFiles> | undefined;
  /** Limits for one address count for it; on Linux any of 127.0.0.0/8. */
  readonly localAddress?: string;
}

/** The curve that clients in Go and browsers offer, whatever this machine prefers: it decides half of a handshake's cost. */
export const ecdhCurve = 'X25519';

/** To make one takes longer than a handshake. */
const contexts = new WeakMap<object, SecureContext>();

function contextOf(tls: Partial<PemFiles>): SecureContext {
  const context = contexts.get(tls) ?? createSecureContext({ ...tls, ecdhCurve });
  contexts.set(tls, context);
  return context;
}

/** `onread` takes what comes, without a copy. */
export function dial(endpoint: string, { tls, localAddress }: DialOptions, onread?: OnReadOpts): Socket {
  const [host = '', port = ''] = endpoint.split(':');
  const place = {
    host,
    port: Number(port),
    ...(localAddress === undefined ? {} : { localAddress }),
    ...(onread === undefined ? {} : { onread }),
  };
  return (
    tls === undefined
      ? connect(place)
      : connectSecure({ ...place, secureContext: contextOf(tls), ALPNProtocols: ['h2'] })
  ).setNoDelay();
}
