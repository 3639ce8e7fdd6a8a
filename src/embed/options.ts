/** The options of `startMember` and `startCluster`, and their validation. The member checks the resulting flags. */

import { usageError } from '../client/arguments/check.ts';
import { describe, type Kind, kinds, objectKind } from '../client/arguments/kinds.ts';
import type { Duration } from '../client/values.ts';

/** The options of both functions. */
export interface ServerOptions {
  /** The data directory, which a later start reuses. By default a temporary one, which is deleted at the end. */
  readonly dataDir?: string | undefined;
  /** Further flags of `leasehold`, such as `'--quota-backend-bytes=100000000'`. They override the address options. */
  readonly flags?: readonly string[] | undefined;
  /** Further environment variables. The application's `NODE_OPTIONS`, `LEASEHOLD_*` and `ETCD_*` are not inherited. */
  readonly env?: Readonly<Record<string, string>> | undefined;
  /** Receives each line of a member's log. By default, warnings and errors go to `console.error`. */
  readonly log?: ((line: string, memberName: string) => void) | undefined;
  /** Maximum time for the start, including the wait for a majority of members; 90 s by default. May be `Infinity`. */
  readonly timeout?: Duration | undefined;
  /** Cancels the start. It has no effect afterwards. */
  readonly signal?: AbortSignal | undefined;
}

export interface MemberOptions extends ServerOptions {
  /** The member's name; `default` if it has no peers. */
  readonly name?: string | undefined;
  /**
   * The path or the contents of `member.json` from `leasehold init`, which replaces `peers`, `host` and `port`. Needs
   * `name` and `dataDir`. With those two alone, the default is the variable `LEASEHOLD_CLUSTER_FILE`.
   */
  readonly clusterFile?: string | undefined;
  /** All members by name, including this one, with the `host:port` at which they reach each other. Needs `dataDir`. */
  readonly peers?: Readonly<Record<string, string>> | undefined;
  /** The host name or IP address at which it serves clients; 127.0.0.1 by default. */
  readonly host?: string | undefined;
  /** The port for clients. With 0, the default, a free one is chosen. */
  readonly port?: number | undefined;
  /** Allows `host` and `peers` beyond loopback without TLS. Anyone who can connect then has full access. */
  readonly insecure?: boolean | undefined;
}

export interface ClusterOptions extends ServerOptions {
  /** The number of members, from 1 to 7. By default that of the existing data, or else 3. */
  readonly members?: number | undefined;
  /**
   * Enables `isolate`. The members then reach each other through proxies in this process, so the cluster has no quorum
   * while its event loop is blocked. False by default.
   */
  readonly partitions?: boolean | undefined;
}

const isText = (value: unknown): value is string => typeof value === 'string' && value !== '';
const text: Kind = { expected: 'a string that is not empty', accepts: isText };
const boolean: Kind = { expected: 'true or false', accepts: (value) => typeof value === 'boolean' };
const integer = (min: number, max: number): Kind => ({
  expected: `an integer from ${min} to ${max}`,
  accepts: (value) => typeof value === 'number' && Number.isInteger(value) && value >= min && value <= max,
});
const isFlag = (value: unknown): boolean =>
  typeof value === 'string' && !/^--?(name|data-dir|config-file)(=|$)/.test(value);
const isPeerAddress = (value: unknown): boolean =>
  isText(value) && /:[1-9]\d*$/.test(value) && URL.canParse(toPeerUrl(value));

const serverKinds = {
  dataDir: text,
  flags: {
    expected: "an array such as ['--log-level=info'], without --name, --data-dir and --config-file",
    accepts: (value: unknown) => Array.isArray(value) && value.every(isFlag),
  },
  env: objectKind,
  log: kinds['callback'],
  timeout: kinds['timeout'],
  signal: kinds['signal'],
};
const peers: Kind = {
  expected: "an object such as { a: '10.0.0.1:2380', b: '10.0.0.2:2380', c: '10.0.0.3:2380' }",
  accepts: (value, args) => objectKind.accepts(value, args) && Object.values(value as object).every(isPeerAddress),
};
const kindsByFunction = {
  startMember: {
    name: text,
    clusterFile: text,
    peers,
    host: text,
    port: integer(0, 65_535),
    insecure: boolean,
    ...serverKinds,
  },
  startCluster: { members: integer(1, 7), partitions: boolean, ...serverKinds },
};

/** Throws `invalid_argument`, also for an unknown option: a misspelled `dataDir` would otherwise lose the data. */
export function checkOptions(name: keyof typeof kindsByFunction, options: ServerOptions): void {
  const known = new Map<string, Kind | undefined>(Object.entries(kindsByFunction[name]));
  const usage = `await ${name}({ ${[...known.keys()].join(', ')} }?)`;
  if (!objectKind.accepts(options, [])) throw usageError(`the argument is ${describe(options)}`, usage);
  for (const [option, value] of Object.entries(options)) {
    const kind = known.get(option);
    if (kind === undefined) throw usageError(`there is no option ${option}`, usage);
    if (value !== undefined && !kind.accepts(value, [])) {
      throw usageError(`the option ${option} must be ${kind.expected}`, usage);
    }
  }
}

export function toPeerUrl(address: string): string {
  return address.includes('://') ? address : `http://${address}`;
}

/** Returns the value that the member will use for a flag, if the options set it. A switch alone is `true`. */
export function givenFlag({ flags = [], env = {} }: ServerOptions, name: string, readsEnv = true): string | undefined {
  const index = flags.findLastIndex((flag) => new RegExp(`^--?${name}(=|$)`).test(flag));
  const flag = flags[index];
  if (flag?.includes('=')) return flag.slice(flag.indexOf('=') + 1);
  if (flag !== undefined) return flags[index + 1]?.startsWith('-') === false ? flags[index + 1] : 'true';
  const variable = name.toUpperCase().replaceAll('-', '_');
  return readsEnv ? env[`LEASEHOLD_${variable}`] || env[`ETCD_${variable}`] : undefined;
}
