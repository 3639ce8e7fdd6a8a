/**
 * Builds a member's configuration from the command line, the environment and the configuration file (`FlagValues` defines their
 * precedence). Each error is reported in one line that names the flag and the fix, before anything is created.
 */
import { type FlagSpec, type ParsedArgv, parseArgv, parseBool } from '../../base/argv.ts';
import { streamsPerConnectionMax } from '../../base/limits.ts';
import type { LogFormat, LogLevel } from '../log/logger.ts';
import { etcdVersion, leaseholdVersion } from '../version.ts';
import { type Addresses, readAddresses } from './addresses.ts';
import { type JwtSettings, parseAuthToken } from './auth-token.ts';
import { type InitialMember, parsePeerDial, readBootstrapConfig, type UrlMismatch } from './cluster.ts';
import { type AutoCompactionFlags, readAutoCompaction } from './compaction.ts';
import { type Discovery, readDiscovery } from './discovery.ts';
import { readRequestTimeout, readScrubInterval, readSlowThresholds, readWatchProgressInterval } from './durations.ts';
import { ConfigError } from './error.ts';
import { readConfigFile } from './file.ts';
import { type MemberFlag, namesAndAliases } from './flags/definition.ts';
import { gateWarnings } from './flags/feature-gates.ts';
import { memberFlags, memberHelp } from './flags/flags.ts';
import { IntegerFlags } from './integers.ts';
import { FlagValues } from './values.ts';

export interface MemberConfig extends Addresses {
  readonly name: string;
  readonly dataDir: string;
  /** `dataDir` before quotes or whitespace were stripped, if it had any. Earlier releases created directories with such names. */
  readonly rawDataDir: string | undefined;
  /** This member's peer URLs, without those that other members could not reach. */
  readonly advertisePeerUrls: readonly string[];
  /** Sorted by name; empty if the list is invalid. Like all `initial…` settings, it applies only at bootstrap. */
  readonly initialCluster: readonly InitialMember[];
  /** If set, bootstrap fails with this message. */
  readonly initialError: string | undefined;
  /** Listed and advertised peer URLs that must be compared through DNS. */
  readonly initialUrlMismatch: UrlMismatch | undefined;
  readonly initialWarnings: readonly string[];
  /** Which of --initial-cluster and --initial-cluster-token were set, with the source of each. */
  readonly initialFlagSources: ReadonlyMap<string, string>;
  readonly initialClusterState: 'new' | 'existing';
  readonly initialClusterToken: string;
  /** Makes this member a new one-member cluster, unless the previous start had the flag too. */
  readonly forceNewCluster: boolean;
  readonly bumpRevisionOnStart: boolean;
  /** Replaces `initialCluster` at bootstrap. */
  readonly discovery: Discovery | undefined;
  /** By member name: the address to dial instead of its peer URL. */
  readonly peerDial: ReadonlyMap<string, string>;
  readonly heartbeatMs: number;
  readonly electionMs: number;
  readonly quotaBytes: number;
  /** Undefined if auto-compaction is disabled. */
  readonly autoCompaction: AutoCompactionFlags | undefined;
  readonly learnersMax: number;
  /** How long a peer must be connected to count toward the quorum when a healthy member is removed. */
  readonly steadyMs: number;
  readonly txnOpsMax: number;
  readonly requestBytesMax: number;
  readonly streamsMax: number;
  readonly requestTimeoutMs: number;
  readonly watchProgressMs: number;
  /** Thresholds above which one iteration of the Raft loop (a turn) or a unary RPC is logged as slow. */
  readonly slowTurnMs: number;
  readonly slowRequestMs: number;
  /** Interval of background checks for damaged data files; 0 disables them. */
  readonly scrubIntervalMs: number;
  /** Whether /v3/ is served. */
  readonly jsonGateway: boolean;
  /** Whether /console is served. */
  readonly console: boolean;
  /** Accepted HTTP `Host` names. Undefined allows all. */
  readonly hostsAllowed: ReadonlySet<string> | undefined;
  /** Allowed CORS origins. Undefined allows all. */
  readonly originsAllowed: ReadonlySet<string> | undefined;
  /** Undefined for simple tokens. */
  readonly jwt: JwtSettings | undefined;
  readonly tokenTtlMs: number;
  readonly bcryptCost: number;
  /** Whether the common name of a client certificate identifies the user. */
  readonly certificatesNameUsers: boolean;
  readonly logLevel: LogLevel;
  readonly logFormat: LogFormat;
  /** `default`, `stderr`, `stdout`, or the path of a file. */
  readonly logOutputs: readonly string[];
  /** Warnings to log at startup, such as ignored flags and unauthenticated listeners. */
  readonly warnings: readonly string[];
}

/** For `error`, the caller prints `line` to stderr and exits with `exitCode`. */
export type ConfigResult =
  | { readonly type: 'run'; readonly config: MemberConfig }
  | { readonly type: 'print'; readonly text: string }
  | { readonly type: 'error'; readonly line: string; readonly exitCode: number };

const logLevels: readonly LogLevel[] = ['debug', 'info', 'warn', 'error', 'panic', 'fatal'];

/** Scripts search for both of these names. */
const versionText = `leasehold Version: ${leaseholdVersion}\netcd Version: ${etcdVersion}\n`;

/** All flags that the command line accepts. */
export const memberFlagSpecs: readonly FlagSpec[] = [
  ...memberFlags.flatMap((flag) =>
    namesAndAliases(flag).map((name) => ({
      name,
      ...(name.length === 1 ? { short: name } : {}),
      kind: flag.kind === 'switch' || flag.kind === 'obsolete' ? ('switch' as const) : ('value' as const),
    })),
  ),
  { name: 'help', short: 'h', kind: 'switch' as const },
  { name: 'version', kind: 'switch' as const },
];

/** Never throws for user input. */
export function readConfig(argv: readonly string[], env: Readonly<Record<string, string | undefined>>): ConfigResult {
  const parsed = parseArgv(argv, memberFlagSpecs);
  if (parsed.type === 'unknownFlag') {
    const hint = parsed.nearest === undefined ? '' : ` (did you mean --${parsed.nearest}?)`;
    return errorResult(2, `unknown flag --${parsed.flag}${hint}; leasehold --help lists all`);
  }
  if (parsed.type === 'missingValue') return errorResult(2, `--${parsed.flag} needs a value, as in --${parsed.flag}=…`);
  if (isOn(parsed, 'help')) return { type: 'print', text: memberHelp() };
  if (isOn(parsed, 'version')) return { type: 'print', text: versionText };
  const [extra] = parsed.args;
  if (extra !== undefined) return errorResult(2, describeStrayArgument(extra, argv));
  let values = new FlagValues(parsed.flags, env);
  try {
    const file = values.text('config-file');
    if (file !== '') values = new FlagValues(parsed.flags, env, readConfigFile(file));
    return { type: 'run', config: buildConfig(values) };
  } catch (error) {
    if (error instanceof ConfigError) return errorResult(1, `${values.sourceOf(error.flag)}: ${error.message}`);
    throw error;
  }
}

function isOn({ flags }: ParsedArgv, name: string): boolean {
  return parseBool(flags.get(name) ?? '') === true;
}

function errorResult(exitCode: number, message: string): ConfigResult {
  return { type: 'error', exitCode, line: `leasehold: ${message}` };
}

/** Explains an unexpected positional argument. As in Go, a boolean flag takes its value only after `=`. */
function describeStrayArgument(word: string, argv: readonly string[]): string {
  const before = argv[argv.indexOf(word) - 1] ?? '';
  if (parseBool(word) !== undefined && before.startsWith('-'))
    return `${JSON.stringify(word)} is not a flag; write ${before}=${word}`;
  if (word === 'gateway' || word === 'grpc-proxy')
    return `${word} is not supported; connect clients directly to the members`;
  if (word === 'restore') return 'restore must be the first argument';
  return `${JSON.stringify(word)} is not a flag; leasehold takes flags only, see --help`;
}

function buildConfig(values: FlagValues): MemberConfig {
  const warnings = [...values.ignoredInputWarnings(), ...memberFlags.flatMap((flag) => checkUnusedFlag(values, flag))];
  warnings.push(...gateWarnings(values.sourceOf('feature-gates'), values.text('feature-gates')));
  const name = readName(values);
  const dataDir = values.text('data-dir') === '' ? `${name}.leasehold` : values.text('data-dir');
  const { warnings: addressWarnings, ...addresses } = readAddresses(
    values,
    readBoolean(values, 'insecure-peer-transport'),
    dataDir,
  );
  warnings.push(...addressWarnings);
  const numbers = new IntegerFlags(values, warnings);
  const { heartbeatMs, electionMs } = numbers.raftTimings();
  const peerDial = parsePeerDial(values.text('peer-dial'));
  const discovery = readDiscovery(values);
  const bootstrap = readBootstrapConfig(values, name, addresses.listenPeerUrls, peerDial, discovery !== undefined);
  return {
    name,
    dataDir,
    rawDataDir: values.rawValue('data-dir'),
    ...addresses,
    advertisePeerUrls: bootstrap.advertised,
    initialCluster: bootstrap.members,
    initialError: bootstrap.errorMessage,
    initialUrlMismatch: bootstrap.urlMismatch,
    initialWarnings: bootstrap.warnings,
    initialFlagSources: new Map(
      ['initial-cluster', 'initial-cluster-token']
        .filter((flag) => values.explicit(flag) !== undefined)
        .map((flag) => [flag, values.sourceOf(flag)]),
    ),
    discovery,
    peerDial,
    initialClusterState: readChoice(values, 'initial-cluster-state', ['new', 'existing']),
    initialClusterToken: values.text('initial-cluster-token'),
    forceNewCluster: readBoolean(values, 'force-new-cluster'),
    bumpRevisionOnStart: readBoolean(values, 'bump-revision-on-start'),
    heartbeatMs,
    electionMs,
    quotaBytes: numbers.quota(),
    autoCompaction: readAutoCompaction((flag) => values.text(flag)),
    // As in etcd, a peer counts as healthy after five seconds of being connected.
    steadyMs: readBoolean(values, 'strict-reconfig-check') ? 5_000 : 0,
    learnersMax: numbers.inRange('max-learners', 1, 1_000),
    txnOpsMax: numbers.atMost('max-txn-ops', 100_000),
    requestBytesMax: numbers.requestBytes(),
    streamsMax: numbers.inRange('max-concurrent-streams', 0, 2 ** 32 - 1) || streamsPerConnectionMax,
    requestTimeoutMs: readRequestTimeout((flag) => values.text(flag), electionMs),
    watchProgressMs: readWatchProgressInterval((flag) => values.text(flag)),
    scrubIntervalMs: readScrubInterval((flag) => values.text(flag)),
    ...readSlowThresholds((flag) => values.text(flag)),
    jsonGateway: readBoolean(values, 'enable-grpc-gateway'),
    console: readBoolean(values, 'enable-console'),
    hostsAllowed: readAllowList(values, 'host-whitelist'),
    originsAllowed: readAllowList(values, 'cors'),
    jwt: parseAuthToken(values.text('auth-token'), warnings),
    tokenTtlMs: 1_000 * numbers.inRange('auth-token-ttl', 1, 2 ** 32 - 1),
    bcryptCost: numbers.inRange('bcrypt-cost', 4, 31),
    certificatesNameUsers: readBoolean(values, 'client-cert-auth'),
    logLevel: readLogLevel(values),
    logFormat: readChoice(values, 'log-format', ['json', 'console']),
    logOutputs: splitList(values.text('log-outputs')),
    warnings,
  };
}

/** Warns about a flag that has no effect, and throws for one that must not be ignored. */
function checkUnusedFlag(values: FlagValues, flag: MemberFlag): readonly string[] {
  if (flag.support === 'used' || values.explicit(flag.name) === undefined) return [];
  const given = flag.kind === 'switch' ? String(readBoolean(values, flag.name)) : values.text(flag.name);
  if (flag.harmless.includes(given)) return [];
  if (flag.support === 'rejected') throw new ConfigError(flag.name, `${flag.text}; remove the flag`);
  return [`${values.sourceOf(flag.name)} has no effect: ${flag.text}`];
}

function readLogLevel(values: FlagValues): LogLevel {
  const debug = readBoolean(values, 'debug') && values.explicit('log-level') === undefined;
  if (debug) return 'debug';
  const text = values.text('log-level').toLowerCase();
  // Synonyms from Go's loggers.
  const level = text === 'warning' ? 'warn' : text === 'dpanic' ? 'panic' : text;
  return logLevels.find((one) => one === level) ?? readChoice(values, 'log-level', logLevels);
}

function splitList(text: string): readonly string[] {
  const parts = text.split(',').map((part) => part.trim());
  return parts.filter((part) => part !== '');
}

/** Undefined, which allows all, for a list that is empty or contains *. */
function readAllowList(values: FlagValues, flag: string): ReadonlySet<string> | undefined {
  const names = values
    .text(flag)
    .split(',')
    .map((one) => one.trim().toLowerCase().replace(/\/$/, ''));
  return names.includes('*') || names.join('') === '' ? undefined : new Set(names);
}

function readName(values: FlagValues): string {
  const name = values.text('name');
  // A name must fit into n1=…,n2=…; without --data-dir it is also part of a path.
  const isPath = values.text('data-dir') === '' && /[/\\]|^\.{1,2}$/.test(name);
  if (name.trim() !== '' && !/[,=\p{Cc}]/u.test(name) && !isPath) return name;
  throw new ConfigError('name', `${JSON.stringify(name)} is not a valid member name; use letters, digits, - and _`);
}

function readChoice<T extends string>(values: FlagValues, flag: string, options: readonly T[]): T {
  const text = values.text(flag);
  const found = options.find((option) => option === text);
  if (found !== undefined) return found;
  throw new ConfigError(flag, `${JSON.stringify(text)} is not one of ${options.join(', ')}`);
}

function readBoolean(values: FlagValues, flag: string): boolean {
  const value = parseBool(values.text(flag));
  if (value !== undefined) return value;
  throw new ConfigError(flag, `${JSON.stringify(values.text(flag))} is neither true nor false`);
}
