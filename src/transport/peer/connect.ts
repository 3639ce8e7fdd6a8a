/** Connects to a member at any of its URLs. The next is tried when one fails, or in parallel if it is slow. */
import type { LookupAddress } from 'node:dns';
import { connect, type LookupFunction, type Socket } from 'node:net';
import type { TlsAcceptor } from '../tls/acceptor.ts';
import { onAbort } from './abort.ts';
import { parsePeerUrl } from './address.ts';
import { Channel } from './channel.ts';
import type { PeerEndpoints } from './endpoints.ts';
import type { PeerTimings } from './timings.ts';

export type ConnectResult = { readonly channel: Channel; readonly url: string } | { readonly error: string };

/** Ends the error text if the other side accepts the connection, but stays silent. */
export const handshakeTimedOut = 'handshake timed out';

export interface DialOptions {
  readonly timings: PeerTimings;
  /** For `https://`. */
  readonly tls: TlsAcceptor | undefined;
}

/** Connects to the first of `urls` that accepts. `signal` aborts at once. */
export function connectToPeer(
  peer: PeerEndpoints,
  urls: readonly string[],
  options: DialOptions,
  signal: AbortSignal,
): Promise<ConnectResult> {
  return new Promise((resolve) => {
    const race = new AbortController();
    const removeListener = onAbort(signal, () => race.abort());
    let started = 0;
    let inFlight = 0;
    let fallbackTimer: NodeJS.Timeout | undefined;
    const settle = (result: ConnectResult): void => {
      clearTimeout(fallbackTimer);
      removeListener();
      race.abort();
      resolve(result);
    };
    const tryNext = (): void => {
      clearTimeout(fallbackTimer);
      const url = urls[started++];
      if (url === undefined) return;
      inFlight++;
      fallbackTimer = setTimeout(tryNext, options.timings.fallbackDelayMs);
      void openChannel(peer, url, options, race.signal).then((result) => {
        inFlight--;
        if (typeof result !== 'string') {
          if (race.signal.aborted) result.destroy('another connection came first');
          else settle({ channel: result, url });
        } else if (!race.signal.aborted && started < urls.length) tryNext();
        else if (inFlight === 0) settle({ error: result });
      });
    };
    tryNext();
  });
}

/** Resolves to a channel or an error text. */
async function openChannel(
  peer: PeerEndpoints,
  url: string,
  { timings, tls }: DialOptions,
  signal: AbortSignal,
): Promise<Channel | string> {
  const lookup: LookupFunction = (name, options, callback) => {
    peer.resolve(name, timings.fallbackDelayMs).then(
      (addresses) => {
        const [first] = addresses as readonly [LookupAddress];
        if (options.all === true) callback(null, [...addresses]);
        else callback(null, first.address, first.family);
      },
      (error: Error) => callback(error, []),
    );
  };
  const result = await connectTo({ url, tls, timeoutMs: timings.connectMs, lookup }, signal);
  return typeof result === 'string' ? result : new Channel(result);
}

interface ConnectOptions {
  readonly url: string;
  /** Needed for `https://`. */
  readonly tls: TlsAcceptor | undefined;
  readonly timeoutMs: number;
  readonly lookup?: LookupFunction;
}

/** Connects to a peer URL, with TLS for `https://`. Resolves to the socket or an error text, and never rejects. */
export function connectTo(
  { url, tls, timeoutMs, lookup }: ConnectOptions,
  signal: AbortSignal,
): Promise<Socket | string> {
  if (signal.aborted) return Promise.resolve('stopped');
  const target = parsePeerUrl(url);
  return new Promise((resolve) => {
    const socket = connect('path' in target || lookup === undefined ? target : { ...target, lookup });
    const settle = (result: Socket | string): void => {
      clearTimeout(timer);
      removeListener();
      if (typeof result === 'string') socket.destroy();
      resolve(result);
    };
    const timer = setTimeout(
      () => settle(socket.connecting ? `no connection to ${url} in time` : `${url}: TLS ${handshakeTimedOut}`),
      timeoutMs,
    );
    const removeListener = onAbort(signal, () => settle('stopped'));
    socket.on('error', (error) => settle(error.message));
    socket.once('connect', () => {
      if ('path' in target || !target.secure) settle(socket);
      else if (tls === undefined) settle(`${url} needs --peer-cert-file and --peer-key-file`);
      else tls.dial(socket, target.host, settle);
    });
  });
}
