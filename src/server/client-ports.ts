/** Maps the flags for client URLs to listeners, and opens them. Owns neither the services nor the sockets. */
import { inSlices, TimeSlice } from '../disk/time-slice.ts';
import { type ClientPortOptions, clientPort, pagesPort } from '../gateway/client-port.ts';
import type { ClientListener } from '../grpc/accept.ts';
import type { MemberConfig } from '../ops/config.ts';
import type { ListenUrl } from '../ops/config-urls.ts';
import type { Log } from '../ops/log.ts';
import { Admission } from '../services/admission/admission.ts';
import { makingSeries } from '../services/instrument.ts';
import type { TlsDoor } from '../tls/door.ts';
import { type Listener, listenAt } from './listen.ts';
import { placesOf } from './schemes.ts';

const clientFlag = 'listen-client-urls';

/** A listener with its flag and URL. */
export interface Listening {
  readonly flag: string;
  readonly url: ListenUrl;
  readonly listener: ClientListener;
}

/** Does half of the work of `listenersOf` beforehand, in turns of its own. */
export async function prepareListeners({ metrics }: ClientPortOptions): Promise<void> {
  const slice = new TimeSlice();
  await slice.next();
  await inSlices(makingSeries(metrics), slice);
  await slice.next();
}

/** Creates them without opening them. `door`: for `https://`. An address that is listed with both schemes takes both. */
export function listenersOf(
  config: MemberConfig,
  options: ClientPortOptions,
  door: TlsDoor | undefined,
): readonly Listening[] {
  const {
    listenClientUrls,
    listenClientHttpUrls,
    listenMetricsUrls,
    hostsAllowed: hosts,
    originsAllowed: origins,
  } = config;
  const guard = hosts === undefined && origins === undefined ? {} : { guard: { hosts, origins } };
  const port = {
    ...options,
    ...guard,
    admission: new Admission(options.member, options.metrics.clients),
    gateway: config.jsonGateway,
    console: config.console,
    certificatesNameUsers: config.certificatesNameUsers,
  };
  const make = (
    flag: string,
    urls: readonly ListenUrl[],
    listener: (accept: Pick<ClientPortOptions, 'accept'>) => ClientListener,
  ): readonly Listening[] =>
    placesOf(urls).map(({ url, schemes }) => {
      const tls = door === undefined || !schemes.secure ? {} : { tls: { door, only: !schemes.plain } };
      return { flag, url, listener: listener({ accept: { ...options.accept, ...tls } }) };
    });
  return [
    ...make(clientFlag, listenClientUrls, (accept) =>
      clientPort({ ...port, ...accept, ...(listenClientHttpUrls.length === 0 ? {} : { only: 'grpc' }) }),
    ),
    ...make('listen-client-http-urls', listenClientHttpUrls, (accept) =>
      clientPort({ ...port, ...accept, only: 'http' }),
    ),
    ...make('listen-metrics-urls', listenMetricsUrls, (accept) => pagesPort({ ...options, ...accept })),
  ];
}

/** Opens and logs all listeners. Returns the client URLs to advertise. Throws `StartFailure`. */
export async function openAll(
  listenings: readonly Listening[],
  config: MemberConfig,
  log: Log,
): Promise<readonly string[]> {
  const { advertiseClientUrls } = config;
  const got: string[] = [];
  for (const { flag, url, listener } of listenings) {
    const server: Listener = {
      listen: async (host, port) => (await listener.listen(host, port)).port,
      listenPath: (path) => listener.listenPath(path),
    };
    const addresses = await listenAt(flag, url, server, config);
    for (const address of addresses) log.info('serving', { flag, address });
    const scheme = url.secure ? 'https' : 'http';
    if (flag === clientFlag && url.port === 0 && url.path === undefined)
      got.push(...addresses.map((address) => `${scheme}://${address}`));
  }
  if (advertiseClientUrls.length === 0) return got;
  // The system has chosen the port by this point.
  const port = /\d+$/.exec(got[0] ?? '')?.[0] ?? '0';
  return advertiseClientUrls.map((url) => (/^https?:/.test(url) ? url.replace(/:0$/, `:${port}`) : url));
}
