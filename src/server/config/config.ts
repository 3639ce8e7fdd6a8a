/**
 * Builds a member's configuration from the command line, the environment and the configuration file (`FlagValues`
 * defines their precedence). Each error is reported in one line that names the flag and the fix, before anything is
 * created.
 */
import { type ArgvError, type FlagSpec, type ParsedArgv, parseArgv, parseBool } from '../../base/argv.ts';
import { streamsPerConnectionMax } from '../../base/limits.ts';
import { release } from '../../base/release.ts';
import { etcdVersion } from '../../base/version.ts';
import type { Keepalive } from '../../transport/grpc/server.ts';
import type { LogFormat, LogLevel } from '../log/logger.ts';
import { type Addresses, readAddresses } from './addresses.ts';
import { type JwtSettings, parseAuthToken } from './auth-token.ts';
import { type BootstrapConfig, parsePeerDial, readBootstrapConfig } from './cluster.ts';
import { applyClusterFile, type ClusterFileConfig } from './cluster-file.ts';
import { type Discovery, readDiscovery } from './discovery.ts';
import { ConfigError } from './error.ts';
import { readConfigFile } from './file.ts';
import { type MemberFlag, namesAndAliases } from './flags/definition.ts';
import { gateWarnings } from './flags/feature-gates.ts';
import { memberFlags, memberHelp } from './flags/flags.ts';
import {
  type AutoCompactionRule,
  readAutoCompaction,
  readDuration,
  readGrpcKeepalive,
  readLimitsHistory,
  readQuota,
  readRaftTimings,
  readRequestBytesMax,
  readScrubInterval,
  readTxnOpsMax,
  readWatchProgressInterval,
} from './numbers.ts';
import { checkOverriddenRestrictions } from './tls.ts';
import { type Environment, FlagValues, splitList } from './values.ts';

export interface MemberConfig extends Addresses, BootstrapConfig {
  readonly name: string;
  readonly dataDir: string;
  readonly clusterFile: ClusterFileConfig | undefined;
  /** Which of --initial-cluster and --initial-cluster-token were set, with the source of each. */
  readonly initialFlagSources: ReadonlyMap<string, string>;
  readonly initialClusterState: 'new' | 'existing';
  readonly initialClusterToken: string;
  /** Makes this member a new one-member cluster, unless the previous start had the flag too. */
  readonly forceNewCluster: boolean;
  /** Undefined if it depends on the TTLs. */
  readonly recoveryWaitMs: number | undefined;
  readonly bumpRevisionIfNew: boolean;
  /** Replaces `initialCluster` at bootstrap. */
  readonly discovery: Discovery | undefined;
  /** By member name: the address to dial instead of its peer URL. */
  readonly peerDial: ReadonlyMap<string, string>;
  /** By member name: an address to try before its peer URLs. */
  readonly peerHints: ReadonlyMap<string, string>;
  readonly heartbeatMs: number;
  readonly electionMs: number;
  readonly quotaBytes: number;
  /** Undefined without a retention. */
  readonly autoCompaction: AutoCompactionRule | undefined;
  /** Whether history is compacted before it would fill the quota, the disks or the memory. */
  readonly limitsHistory: boolean;
  readonly learnersMax: number;
  /** A working member is removed only if a quorum of others has been connected this long (--strict-reconfig-check). */
  readonly steadyMs: number;
  readonly txnOpsMax: number;
  readonly requestBytesMax: number;
  readonly streamsMax: number;
  readonly grpcKeepalive: Keepalive;
  readonly requestTimeoutMs: number;
  readonly watchProgressMs: number;
  /** Thresholds above which a turn or a unary RPC is logged as slow. */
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
  /** The two checks of --same-origin-only. */
  readonly refusesForeignHosts: boolean;
  readonly refusesForeignOrigins: boolean;
  /** Undefined with --auth-token=simple. */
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

export type ConfigResult = { readonly type: 'run'; readonly config: MemberConfig } | EarlyExit;

/** The program prints `text` and exits, or prints `line` to stderr and exits with `exitCode`. */
export type EarlyExit =
  | { readonly type: 'print'; readonly text: string }
  | { readonly type: 'error'; readonly line: string; readonly exitCode: number };

const logLevels: readonly LogLevel[] = ['debug', 'info', 'warn', 'error', 'panic', 'fatal'];

/** Scripts search the output of --version for either label. */
const versionText = `leasehold Version: ${release}\netcd Version: ${etcdVersion}\n`;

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
export function readConfig(argv: readonly string[], env: Environment): ConfigResult {
  const parsed = parseArgv(argv, memberFlagSpecs);
  if (parsed.type !== 'parsed') return errorResult(2, describeArgvError(parsed, 'leasehold'));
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

export function describeArgvError(error: ArgvError, command: string): string {
  if (error.type === 'missingValue') return `--${error.flag} needs a value, as in --${error.flag}=…`;
  const hint = error.nearest === undefined ? '' : ` (did you mean --${error.nearest}?)`;
  return `unknown flag --${error.flag}${hint}; ${command} --help lists all`;
}

export function isOn({ flags }: ParsedArgv, name: string): boolean {
  return parseBool(flags.get(name) ?? '') === true;
}

function errorResult(exitCode: number, message: string): EarlyExit {
  return { type: 'error', exitCode, line: `leasehold: ${message}` };
}

/** Explains an unexpected positional argument. As in Go, a boolean flag takes its value only after `=`. */
function describeStrayArgument(word: string, argv: readonly string[]): string {
  const before = argv[argv.indexOf(word) - 1] ?? '';
  if (parseBool(word) !== undefined && before.startsWith('-')) {
    return `${JSON.stringify(word)} is not a flag; write ${before}=${word}`;
  }
  if (word === 'gateway' || word === 'grpc-proxy') {
    return `${word} is not supported; connect clients directly to the members`;
  }
  if (word === 'restore' || word === 'init') return `${word} must be the first argument`;
  return `${JSON.stringify(word)} is not a flag; leasehold takes flags only, see --help`;
}

function buildConfig(values: FlagValues): MemberConfig {
  const warnings = [...values.ignoredInputWarnings(), ...memberFlags.flatMap((flag) => checkUnusedFlag(values, flag))];
  warnings.push(...gateWarnings(values.sourceOf('feature-gates'), splitList(values.text('feature-gates'))));
  checkOverriddenRestrictions(values);
  const clusterFile = applyClusterFile(values);
  const name = readName(values);
  const dataDir = values.text('data-dir') || `${name}.leasehold`;
  if (/^~(\/|$)/.test(dataDir)) {
    warnings.push(
      `--data-dir: "~" is not expanded, so ${dataDir} is inside the working directory; use an absolute path`,
    );
  }
  const addresses = readAddresses(values, dataDir, warnings);
  const { heartbeatMs, electionMs } = readRaftTimings(values, warnings);
  const peerDial = parsePeerDial(values.text('peer-dial'));
  const discovery = readDiscovery(values);
  const isSameOriginOnly = values.boolean('same-origin-only');
  const originsAllowed = readAllowList(values, 'cors');
  return {
    name,
    dataDir,
    clusterFile,
    ...addresses,
    ...readBootstrapConfig(values, name, addresses.listenPeerUrls, peerDial, discovery !== undefined),
    initialFlagSources: new Map(
      ['initial-cluster', 'initial-cluster-token']
        .filter((flag) => values.explicit(flag) !== undefined)
        .map((flag) => [flag, values.sourceOf(flag)]),
    ),
    discovery,
    peerDial,
    peerHints: parsePeerDial(values.text('peer-hints'), 'peer-hints'),
    initialClusterState: values.choice('initial-cluster-state', ['new', 'existing']),
    initialClusterToken: values.text('initial-cluster-token'),
    forceNewCluster: values.boolean('force-new-cluster'),
    recoveryWaitMs: /^0+[a-z]*$/.test(values.text('recovery-wait')) ? 0 : readDuration(values, 'recovery-wait'),
    bumpRevisionIfNew: values.boolean('bump-revision-if-new'),
    heartbeatMs,
    electionMs,
    quotaBytes: readQuota(values),
    autoCompaction: readAutoCompaction(values),
    limitsHistory: readLimitsHistory(values),
    // As in etcd, a peer counts as healthy after five seconds of being connected.
    steadyMs: values.boolean('strict-reconfig-check') ? 5_000 : 0,
    learnersMax: values.integer('max-learners', 1, 1_000),
    txnOpsMax: readTxnOpsMax(values, warnings),
    requestBytesMax: readRequestBytesMax(values, warnings),
    streamsMax: values.integer('max-concurrent-streams', 0, 2 ** 32 - 1) || streamsPerConnectionMax,
    grpcKeepalive: readGrpcKeepalive(values, warnings),
    // The default is etcd's: five seconds for the disk, plus two election timeouts.
    requestTimeoutMs: readDuration(values, 'request-timeout', 600_000) ?? 5_000 + 2 * electionMs,
    watchProgressMs: readWatchProgressInterval(values),
    scrubIntervalMs: readScrubInterval(values),
    slowTurnMs: readDuration(values, 'warning-apply-duration') ?? 100,
    slowRequestMs: readDuration(values, 'warning-unary-request-duration') ?? 300,
    jsonGateway: values.boolean('enable-grpc-gateway'),
    console: values.boolean('enable-console'),
    hostsAllowed: readAllowList(values, 'host-whitelist'),
    originsAllowed,
    // A --host-whitelist replaces the check of hosts. --cors adds origins, and ends their check only if it allows all.
    refusesForeignHosts: isSameOriginOnly && values.text('host-whitelist') === '',
    refusesForeignOrigins: isSameOriginOnly && (originsAllowed !== undefined || values.text('cors') === ''),
    jwt: parseAuthToken(values.text('auth-token'), warnings),
    tokenTtlMs: 1_000 * values.integer('auth-token-ttl', 1, 2 ** 32 - 1),
    bcryptCost: values.integer('bcrypt-cost', 4, 31),
    certificatesNameUsers: values.boolean('client-cert-auth'),
    logLevel: readLogLevel(values),
    logFormat: values.choice('log-format', ['json', 'console']),
    logOutputs: splitList(values.text('log-outputs')),
    warnings,
  };
}

/** Warns about a flag that has no effect, and throws for one that must not be ignored. */
function checkUnusedFlag(values: FlagValues, flag: MemberFlag): readonly string[] {
  if (flag.support === 'used' || values.explicit(flag.name) === undefined) return [];
  const given = flag.kind === 'switch' ? String(values.boolean(flag.name)) : values.text(flag.name);
  if (flag.harmless.includes(given)) return [];
  if (flag.support === 'rejected') throw new ConfigError(flag.name, `${flag.text}; remove the flag`);
  return [`${values.sourceOf(flag.name)} has no effect: ${flag.text}`];
}

function readLogLevel(values: FlagValues): LogLevel {
  if (values.boolean('debug') && values.explicit('log-level') === undefined) return 'debug';
  const text = values.text('log-level').toLowerCase();
  // Synonyms from Go's loggers.
  const level = text === 'warning' ? 'warn' : text === 'dpanic' ? 'panic' : text;
  return logLevels.find((one) => one === level) ?? values.choice('log-level', logLevels);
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
  throw values.invalid('name', 'is not a valid member name; use letters, digits, - and _');
}
