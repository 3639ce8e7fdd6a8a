/** Parses the flags for discovery through a service or DNS SRV records, the alternatives to --initial-cluster. */
import { parseDurationMs } from '../../base/argv.ts';
import { ConfigError } from './error.ts';
import { redactUrl } from './urls.ts';
import type { FlagValues } from './values.ts';

export type Discovery = DiscoveryService | DiscoveryDomain;

/** A running etcd or leasehold. */
export interface DiscoveryService {
  readonly type: 'service';
  /** `host:port`, optionally with http:// before it. */
  readonly endpoints: readonly string[];
  readonly token: string;
  readonly requestTimeoutMs: number;
}

export interface DiscoveryDomain {
  readonly type: 'domain';
  readonly domain: string;
  /** SRV service names: `etcd-server` or `etcd-server-NAME`, and `etcd-server-ssl…` for TLS. */
  readonly service: string;
  readonly secureService: string;
}

/** Returns undefined if discovery is not used. */
export function readDiscovery(values: FlagValues): Discovery | undefined {
  const [endpoints, token] = [values.text('discovery-endpoints'), values.text('discovery-token')];
  const domain = values.text('discovery-srv').replace(/\.$/, '');
  const methods = ['initial-cluster', 'discovery-endpoints', 'discovery-srv'];
  const [first, second] = methods.filter((flag) => values.text(flag) !== '');
  if (first !== undefined && second !== undefined) {
    throw new ConfigError(second, `cannot be combined with --${first}; both define the initial members`);
  }
  if (endpoints === '' && token !== '') {
    throw new ConfigError('discovery-token', 'needs --discovery-endpoints, the address of the discovery service');
  }
  if (domain !== '') {
    const name = values.text('discovery-srv-name') === '' ? '' : `-${values.text('discovery-srv-name')}`;
    return { type: 'domain', domain, service: `etcd-server${name}`, secureService: `etcd-server-ssl${name}` };
  }
  if (endpoints === '') return undefined;
  if (token === '') throw new ConfigError('discovery-endpoints', 'needs --discovery-token, which all members share');
  return {
    type: 'service',
    endpoints: endpoints.split(',').map((one) => parseEndpoint(one.trim())),
    token,
    requestTimeoutMs: readRequestTimeout(values),
  };
}

function parseEndpoint(text: string): string {
  const invalid = (reason: string): ConfigError =>
    new ConfigError('discovery-endpoints', `${redactUrl(text)} ${reason}`);
  if (/^https:/i.test(text)) throw invalid('uses TLS, which is not supported yet; use http://');
  if (!/^(http:\/\/)?[^/\s@]+:\d+\/?$/i.test(text)) throw invalid('is not host:port');
  return text.replace(/\/$/, '');
}

function readRequestTimeout(values: FlagValues): number {
  const ms = parseDurationMs(values.text('discovery-request-timeout'));
  if (ms !== undefined && ms >= 1) return Math.ceil(ms);
  throw values.invalid('discovery-request-timeout', 'is not a duration of at least 1ms; write it as 7s or 500ms');
}
