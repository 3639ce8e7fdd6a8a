/** Creates and opens the listeners for the client, HTTP and metrics URLs. */

import type { ClientListener } from '../../transport/grpc/listener/client-listener.ts';
import type { TlsAcceptor } from '../../transport/tls/acceptor.ts';
import { Admission } from '../api/admission/admission.ts';
import { type ClientPortOptions, createClientListener, createMetricsListener } from '../api/gateway/client-port.ts';
import type { MemberConfig } from '../config/config.ts';
import type { ListenUrl } from '../config/urls.ts';
import type { Logger } from '../log/logger.ts';
import { groupByAddress, type Listener, listenAt } from './listen.ts';

const clientFlag = 'listen-client-urls';

export interface ConfiguredListener {
  readonly flag: string;
  readonly url: ListenUrl;
  readonly listener: ClientListener;
}

/** Creates the listeners without opening them. An address listed with both http and https accepts both. */
export function createListeners(
  config: MemberConfig,
  options: ClientPortOptions,
  acceptor: TlsAcceptor | undefined,
): readonly ConfiguredListener[] {
  const { hostsAllowed: hosts, originsAllowed: origins, refusesForeignHosts, refusesForeignOrigins } = config;
  const clusterUrls = (): readonly string[] => [
    ...config.advertiseClientUrls,
    ...options.member.members().flatMap(({ clientUrls }) => clientUrls),
  ];
  const trustsCertificates = config.clusterFile !== undefined;
  const portOptions = {
    ...options,
    accessRules: { hosts, origins, refusesForeignHosts, refusesForeignOrigins, clusterUrls, trustsCertificates },
    admission: new Admission(options.member, options.metrics.clients),
    gateway: config.jsonGateway,
    console: config.console,
    certificatesNameUsers: config.certificatesNameUsers,
  };
  const createForUrls = (
    flag: string,
    urls: readonly ListenUrl[],
    create: (options: ClientPortOptions) => ClientListener,
    base: ClientPortOptions,
  ): readonly ConfiguredListener[] =>
    groupByAddress(urls).map(({ url, schemes }) => {
      const tls = acceptor === undefined || !schemes.secure ? {} : { tls: { acceptor, only: !schemes.plain } };
      return { flag, url, listener: create({ ...base, accept: { ...options.accept, ...tls } }) };
    });
  // As in etcd, --host-whitelist does not apply to these, which probes reach by IP address.
  const metricsOptions = { ...options, accessRules: { ...portOptions.accessRules, hosts: undefined } };
  const httpOptions = { ...portOptions, only: 'http' } as const;
  const clientOptions =
    config.listenClientHttpUrls.length === 0 ? portOptions : ({ ...portOptions, only: 'grpc' } as const);
  return [
    ...createForUrls(clientFlag, config.listenClientUrls, createClientListener, clientOptions),
    ...createForUrls('listen-client-http-urls', config.listenClientHttpUrls, createClientListener, httpOptions),
    ...createForUrls('listen-metrics-urls', config.listenMetricsUrls, createMetricsListener, metricsOptions),
  ];
}

/** Opens and logs all listeners. Returns the client URLs to advertise. Throws `StartupError`. */
export async function openListeners(
  listeners: readonly ConfiguredListener[],
  config: MemberConfig,
  log: Logger,
): Promise<readonly string[]> {
  const assignedUrls: string[] = [];
  for (const { flag, url, listener } of listeners) {
    const server: Listener = {
      listen: async (host, port) => (await listener.listen(host, port)).port,
      listenPath: (path) => listener.listenPath(path),
    };
    const addresses = await listenAt(flag, url, server, config);
    for (const address of addresses) log.info('serving', { flag, address });
    const scheme = url.secure ? 'https' : 'http';
    if (flag === clientFlag && url.port === 0 && url.path === undefined) {
      assignedUrls.push(...addresses.map((address) => `${scheme}://${address}`));
    }
  }
  if (config.advertiseClientUrls.length === 0) return assignedUrls;
  // An advertised port 0 stands for the port that the system has assigned.
  const port = /\d+$/.exec(assignedUrls[0] ?? '')?.[0] ?? '0';
  return config.advertiseClientUrls.map((url) => (/^https?:/.test(url) ? url.replace(/:0$/, `:${port}`) : url));
}
