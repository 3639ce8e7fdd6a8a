/**
 * Parses endpoints in all forms that etcd's clients accept: `host:port`, `http://host:port`, `https://host:port`, IPv6
 * addresses in brackets, `unix:///path`, and the relative `unix:path` and `unix://path`. `:port` means
 * `localhost:port`.
 */
import { invalidArgument, type LeaseError } from '../errors.ts';

export interface Endpoint {
  /** The endpoint as the user wrote it. */
  readonly endpoint: string;
  /** `host:port`, or `unix:` and a path. */
  readonly target: string;
  /** Whether the endpoint uses TLS. */
  readonly secure: boolean;
}

/** `secureByDefault` applies to endpoints without a scheme. Throws `invalid_argument` with a suggested correction. */
export function parseEndpoint(endpoint: string, secureByDefault: boolean): Endpoint {
  const invalid = (text: string): LeaseError =>
    invalidArgument(`endpoint ${JSON.stringify(endpoint.replace(/[^/]*@/, '***@'))} ${text}`);
  // `unix:2379` is a host and port, so the path must not consist only of digits.
  const [, socketScheme, path] = /^(unixs?):(?:\/\/)?(\D.*|\d.*\D.*)$/.exec(endpoint) ?? [];
  if (path !== undefined) return { endpoint, target: `unix:${path}`, secure: socketScheme === 'unixs' };
  const [, rawScheme, address = '', rest = ''] = /^(?:(\w+):\/\/)?([^/\s]+)(\/\S*)?$/.exec(endpoint) ?? [];
  const target = /^:\d+$/.test(address) ? `localhost${address}` : address;
  const scheme = rawScheme?.toLowerCase();
  if (target.includes('@')) throw invalid('contains credentials; specify the user and password separately');
  if (target === '' || (scheme === undefined && rest.length > 1)) {
    throw invalid('is not host:port, http://host:port or https://host:port');
  }
  if (scheme !== undefined && scheme !== 'http' && scheme !== 'https') {
    throw invalid(`has the unknown scheme ${scheme}; use http or https`);
  }
  if (!/^(\[[\da-fA-F:.]+(?:%[\w.-]+)?\]|[^:[\]]+):\d{1,5}$/.test(target)) {
    throw invalid(`is missing a port or host; use the form ${target.replace(/:.*$/, '') || '127.0.0.1'}:2379`);
  }
  return { endpoint, target, secure: scheme === undefined ? secureByDefault : scheme === 'https' };
}

/** The path, if the target is a Unix socket. */
export function socketPath(target: string): string | undefined {
  return /^unix:(?!\d+$)(.*)$/s.exec(target)?.[1];
}

/** The host of `host:port`, without the brackets of an IPv6 address. */
export function parseHost(target: string): string {
  return target.replace(/:\d+$/, '').replace(/^\[|\]$/g, '');
}
