/** Parses --auth-token, which selects the type of authentication tokens. `loadTokenKeys` reads the key files later. */
import { parseDurationMs } from '../../base/argv.ts';
import { ConfigError } from './error.ts';

const flag = 'auth-token';
const ttlMsDefault = 300_000;
const ttlMsMin = 1_000;

/** JWT algorithm names. */
const signMethods = [
  ...(['RS256', 'RS384', 'RS512', 'PS256', 'PS384', 'PS512', 'ES256', 'ES384', 'ES512'] as const),
  ...(['HS256', 'HS384', 'HS512', 'EdDSA'] as const),
];
export type SignMethod = (typeof signMethods)[number];

export interface JwtSettings {
  readonly signMethod: SignMethod;
  /** If undefined, the public key is derived from the private key. */
  readonly publicKeyFile: string | undefined;
  /** If undefined, this member can only verify tokens. */
  readonly privateKeyFile: string | undefined;
  readonly ttlMs: number;
}

/** Returns undefined for simple tokens, which members sign with a cluster-wide key. */
export function parseAuthToken(text: string, warnings: string[]): JwtSettings | undefined {
  const [kind = '', ...pairs] = text.split(',');
  const options = new Map<string, string>();
  for (const pair of pairs) {
    const [name = '', value, ...more] = pair.split('=');
    if (value === undefined || more.length > 0) {
      throw new ConfigError(flag, `${JSON.stringify(pair)} is not an option of the form name=value, such as ttl=5m`);
    }
    if (options.has(name)) throw new ConfigError(flag, `${name} is set twice`);
    options.set(name, value);
  }
  if (kind === 'simple' || text === '') return undefined;
  if (kind !== 'jwt') throw new ConfigError(flag, `${JSON.stringify(kind)} is neither simple nor jwt`);
  const take = (name: string): string | undefined => {
    const value = options.get(name);
    options.delete(name);
    return value === '' ? undefined : value;
  };
  const signMethod = parseSignMethod(take('sign-method'));
  const publicKeyFile = take('pub-key');
  const privateKeyFile = take('priv-key');
  const ttlMs = parseTtl(take('ttl'));
  if (privateKeyFile === undefined && (publicKeyFile === undefined || signMethod.startsWith('HS'))) {
    throw new ConfigError(flag, `sign-method=${signMethod} needs a key; add priv-key=FILE`);
  }
  if (options.size > 0) {
    warnings.push(`--${flag}: ${[...options.keys()].join(', ')} has no effect: there is no such option`);
  }
  return { signMethod, publicKeyFile, privateKeyFile, ttlMs };
}

function parseSignMethod(text: string | undefined): SignMethod {
  const found = signMethods.find((one) => one === text);
  if (found !== undefined) return found;
  const reason = text === undefined ? 'sign-method is missing' : `sign-method ${JSON.stringify(text)} is not known`;
  throw new ConfigError(flag, `${reason}; use one of ${signMethods.join(', ')}`);
}

function parseTtl(text: string | undefined): number {
  if (text === undefined) return ttlMsDefault;
  const ms = parseDurationMs(text);
  if (ms !== undefined && ms >= ttlMsMin) return ms;
  throw new ConfigError(flag, `ttl ${JSON.stringify(text)} is not a duration of at least 1s; write it as 5m`);
}
