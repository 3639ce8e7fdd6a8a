/** Defines the global flags. A value comes from the command line, else from `LEASECTL_*`, else from `ETCDCTL_*`. */
import { parseBool, parseDurationMs } from '../../base/argv.ts';
import { clusterFileVariable, isFileContents, temporaryEndpointsVariable } from '../../credentials/cluster-file.ts';
import { checkFlag, type Flag, switchFlag, valueFlag } from './flags.ts';
import { formats } from './output/output.ts';

export type Environment = Readonly<Record<string, string | undefined>>;

/** Listed in the order in which help shows them. */
export const globalFlags: readonly Flag[] = [
  valueFlag(
    'endpoints',
    '127.0.0.1:2379',
    'Comma-separated member addresses: host:port, http://…, https://… or unix:///path',
    'list',
  ),
  valueFlag(
    'cluster-file',
    '',
    'client.json from `leasehold init`, with endpoints and certificates; also LEASEHOLD_CLUSTER_FILE',
  ),
  { ...valueFlag('write-out', 'simple', `Output format: ${formats.join(', ')}`), short: 'w', choices: formats },
  switchFlag('hex', 'Print byte strings and IDs in hexadecimal'),
  valueFlag('command-timeout', '5s', 'Timeout of a command, including the time to connect', 'duration'),
  valueFlag('dial-timeout', '2s', 'Timeout of one connection attempt, after which another member is tried', 'duration'),
  valueFlag('keepalive-time', '2s', 'Idle time before a connection is pinged; raised to at least 6s', 'duration'),
  valueFlag('keepalive-timeout', '6s', 'Close a connection if a ping gets no response within this time', 'duration'),
  valueFlag('cacert', '', 'CA file that verifies the members, in PEM; enables TLS'),
  valueFlag('cert', '', 'Client certificate file'),
  valueFlag('key', '', 'Private key of --cert'),
  switchFlag('insecure-skip-tls-verify', 'Do not verify the certificates of members'),
  { ...switchFlag('insecure-transport', 'Use no TLS for endpoints without a scheme'), defaultValue: 'true' },
  valueFlag('user', '', 'User as name or name:password; prompts for a missing password'),
  valueFlag('password', '', 'The password of --user'),
  valueFlag('auth-jwt-token', '', 'Authenticate with this token instead of --user'),
  { ...valueFlag('discovery-srv', '', 'Domain whose SRV records name the endpoints'), short: 'd' },
  valueFlag('discovery-srv-name', '', 'Suffix of the service name in the SRV query'),
  {
    ...switchFlag('insecure-discovery', 'False: use only TLS SRV records, and require the domain in certificates'),
    defaultValue: 'true',
  },
  switchFlag('help', 'Help for a command', 'h'),
];

/** Flags that are accepted for compatibility with etcdctl, but have no effect. */
const ignoredFlags: readonly Flag[] = [
  ...['max-request-bytes', 'max-recv-bytes'].map((name) => valueFlag(name, '0', '', 'number')),
  switchFlag('debug', ''),
];

/** All flags that every command accepts. */
export const allGlobalFlags: readonly Flag[] = [...globalFlags, ...ignoredFlags];

/** The flags that name a cluster. */
const clusterFlagNames: readonly string[] = ['cluster-file', 'endpoints', 'discovery-srv', 'discovery-srv-name'];

/** The flags that choose the cluster and the user, apart from those whose values are secret. */
const connectionFlagNames: readonly string[] = [
  'cluster-file',
  'endpoints',
  'cacert',
  'cert',
  'key',
  'insecure-skip-tls-verify',
  'insecure-transport',
  'user',
  'discovery-srv',
  'discovery-srv-name',
  'insecure-discovery',
];

/** Values of a command's flags and of the global ones. An empty environment variable counts as unset. */
export class FlagValues {
  readonly #commandFlags: readonly Flag[];
  readonly #given: ReadonlyMap<string, string>;
  readonly #env: Environment;

  /** Throws an `Exit` for an invalid value. */
  constructor(commandFlags: readonly Flag[], given: ReadonlyMap<string, string>, env: Environment) {
    this.#commandFlags = commandFlags;
    this.#given = given;
    this.#env = env;
    for (const flag of [...commandFlags, ...allGlobalFlags]) checkFlag(flag, this.text(flag.name));
  }

  text(name: string): string {
    const flag = [...this.#commandFlags, ...allGlobalFlags].find((each) => each.name === name);
    return this.#userValue(name) ?? flag?.defaultValue ?? '';
  }

  isOn(name: string): boolean {
    return parseBool(this.text(name)) === true;
  }

  number(name: string): bigint {
    return BigInt(this.text(name));
  }

  /** The value of a `duration` or `seconds` flag. */
  ms(name: string): number {
    return parseDurationMs(this.text(name)) ?? Number(this.text(name)) * 1_000;
  }

  /** Whether the user set the flag, on the command line or, for a global flag, in the environment. */
  isGiven(name: string): boolean {
    return this.#userValue(name) !== undefined;
  }

  /** The flags that another command in the same shell needs to reach this cluster. It prompts for any password. */
  get connection(): readonly string[] {
    return this.#connectionFlags((name) => this.#given.get(name));
  }

  /** The same for another shell. Without this one's variables, a command there could act as a stronger user. */
  get connectionWithVariables(): readonly string[] {
    return this.#connectionFlags((name) => this.#userValue(name));
  }

  #connectionFlags(read: (name: string) => string | undefined): readonly string[] {
    return connectionFlagNames.flatMap((name) => {
      const value = read(name);
      if (value === undefined) return [];
      if (name === 'cluster-file' && isFileContents(value)) return ['--cluster-file=client.json'];
      return [`--${name}=${name === 'user' && !this.isGiven('password') ? value.split(':')[0] : value}`];
    });
  }

  #userValue(name: string): string | undefined {
    if (this.#given.has(name) || this.#commandFlags.some((flag) => flag.name === name)) return this.#given.get(name);
    // The variables may be left from another cluster.
    if (this.#given.has('cluster-file') && ['endpoints', 'cacert', 'cert', 'key'].includes(name)) return undefined;
    const temporary = this.#env[temporaryEndpointsVariable];
    if (temporary && clusterFlagNames.includes(name)) return name === 'endpoints' ? temporary : undefined;
    const variable = name.toUpperCase().replaceAll('-', '_');
    const fallback = name === 'cluster-file' ? clusterFileVariable : `ETCDCTL_${variable}`;
    const value = this.#env[`LEASECTL_${variable}`] || this.#env[fallback] || undefined;
    return name === 'endpoints' ? (value ?? this.#libraryEndpoints()) : value;
  }

  /** As in the library, this variable counts only if nothing else names a cluster. */
  #libraryEndpoints(): string | undefined {
    if (this.isGiven('cluster-file') || this.isGiven('discovery-srv')) return undefined;
    return this.#env['LEASEHOLD_ENDPOINTS'] || undefined;
  }
}
