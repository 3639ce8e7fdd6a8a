/**
 * Builds a member's configuration from command line, environment and configuration file (`config-values.ts` has their order). Every mistake
 * becomes one line that names the flag and the fix, before anything is created.
 */
import { type FlagSpec, type ParsedArgv, parseArgv, parseSwitch } from '../base/argv.ts';
import { streamsPerConnectionMax } from '../base/limits.ts';
import { type Addresses, readAddresses } from './config-addresses.ts';
import { type Disputed, type InitialMember, readFirstStart, readPeerDial } from './config-cluster.ts';
import { type AutoCompactionFlags, autoCompactionOf } from './config-compaction.ts';
import { type Discovery, readDiscovery } from './config-discovery.ts';
import { requestTimeoutOf, scrubIntervalOf, slownessOf, watchProgressOf } from './config-durations.ts';
import { type MemberFlag, spellingsOf } from './config-flag.ts';
import { memberFlags, memberHelp } from './config-flags.ts';
import { gateWarnings } from './config-gates.ts';
import { ConfigMistake } from './config-mistake.ts';
import { Numbers } from './config-numbers.ts';
import { type JwtSettings, jwtOf } from './config-token.ts';
import { Values } from './config-values.ts';
import { readConfigFile } from './config-yaml.ts';
import type { LogFormat, LogLevel } from './log.ts';
import { etcdVersion, leaseholdVersion } from './version.ts';

/** All settings of a member. */
export interface MemberConfig extends Addresses {
  readonly name: string;
  readonly dataDir: string;
  /** `dataDir` with its original quotes or white space, if any were stripped: earlier releases made directories of such names. */
  readonly markedDataDir: string | undefined;
  /** Peer URLs of this member; empty if others can reach none of them. */
  readonly advertisePeerUrls: readonly string[];
  /** The first members, sorted by name; empty if they cannot be read. Like all `initial…` values, it counts only at a first start. */
  readonly initialCluster: readonly InitialMember[];
  /** Why a first start is refused, in one line; undefined if it is not. */
  readonly initialMistake: string | undefined;
  /** Lists that only a name server can compare. */
  readonly initialDisputed: Disputed | undefined;
  readonly initialNotes: readonly string[];
  /** Which of --initial-cluster and --initial-cluster-token were given, with the user's name for each. */
  readonly initialGiven: ReadonlyMap<string, string>;
  readonly initialClusterState: 'new' | 'existing';
  readonly initialClusterToken: string;
  /** The member leaves its cluster and is a new one by itself, unless the last start had the flag too. */
  readonly forceNewCluster: boolean;
  readonly bumpRevisionOnStart: boolean;
  /** Replaces the list at a first start. */
  readonly discovery: Discovery | undefined;
  /** By member name: the address to dial instead of its peer URL. */
  readonly peerDial: ReadonlyMap<string, string>;
  readonly heartbeatMs: number;
  readonly electionMs: number;
  readonly quotaBytes: number;
  /** Undefined: only clients compact. */
  readonly autoCompaction: AutoCompactionFlags | undefined;
  readonly learnersMax: number;
  /** After so long a connected member is relied on when a working one is removed. */
  readonly steadyMs: number;
  readonly txnOpsMax: number;
  readonly requestBytesMax: number;
  readonly streamsMax: number;
  readonly requestTimeoutMs: number;
  readonly watchProgressMs: number;
  /** Thresholds above which a turn of the node or a unary call is logged as slow. */
  readonly slowTurnMs: number;
  readonly slowCallMs: number;
  /** 0 if the data directory is not scrubbed periodically. */
  readonly scrubIntervalMs: number;
  /** Whether /v3/ is served. */
  readonly jsonGateway: boolean;
  /** Whether /console is served. */
  readonly console: boolean;
  /** Host names by which HTTP clients may call; undefined: any. */
  readonly hostsAllowed: ReadonlySet<string> | undefined;
  /** Origins whose pages may read answers; undefined: any. */
  readonly originsAllowed: ReadonlySet<string> | undefined;
  /** Undefined: users get simple tokens. */
  readonly jwt: JwtSettings | undefined;
  readonly tokenTtlMs: number;
  readonly bcryptCost: number;
  /** Whether the name in a client's certificate is that of a user. */
  readonly certificatesNameUsers: boolean;
  readonly logLevel: LogLevel;
  readonly logFormat: LogFormat;
  /** `default`, `stderr`, `stdout`, or the path of a file. */
  readonly logOutputs: readonly string[];
  /** To be logged once at start: flags without effect, listeners open to everyone. */
  readonly warnings: readonly string[];
}

/** The result of reading the command line. `refused`: print `line` to stderr and exit with `exitCode`. */
export type ConfigRead =
  | { readonly type: 'run'; readonly config: MemberConfig }
  | { readonly type: 'print'; readonly text: string }
  | { readonly type: 'refused'; readonly line: string; readonly exitCode: number };

const logLevels: readonly LogLevel[] = ['debug', 'info', 'warn', 'error', 'panic', 'fatal'];

/** Scripts search for both of these names. */
const versions = `leasehold Version: ${leaseholdVersion}\netcd Version: ${etcdVersion}\n`;

/** What the command line of a member may have. */
export const memberSpecs: readonly FlagSpec[] = [
  ...memberFlags.flatMap((flag) =>
    spellingsOf(flag).map((name) => ({
      name,
      ...(name.length === 1 ? { short: name } : {}),
      kind: flag.kind === 'switch' || flag.kind === 'relic' ? ('switch' as const) : ('value' as const),
    })),
  ),
  { name: 'help', short: 'h', kind: 'switch' as const },
  { name: 'version', kind: 'switch' as const },
];

/** Never throws for user input. */
export function readConfig(argv: readonly string[], env: Readonly<Record<string, string | undefined>>): ConfigRead {
  const parsed = parseArgv(argv, memberSpecs);
  if (parsed.type === 'unknownFlag') {
    const hint = parsed.nearest === undefined ? '' : ` (did you mean --${parsed.nearest}?)`;
    return refused(2, `unknown flag --${parsed.flag}${hint}; leasehold --help lists all`);
  }
  if (parsed.type === 'missingValue') return refused(2, `--${parsed.flag} needs a value, as in --${parsed.flag}=…`);
  if (isOn(parsed, 'help')) return { type: 'print', text: memberHelp() };
  if (isOn(parsed, 'version')) return { type: 'print', text: versions };
  const [extra] = parsed.args;
  if (extra !== undefined) return refused(2, strayWord(extra, argv));
  let values = new Values(parsed.flags, env);
  try {
    const file = values.text('config-file');
    if (file !== '') values = new Values(parsed.flags, env, readConfigFile(file));
    return { type: 'run', config: build(values) };
  } catch (error) {
    if (error instanceof ConfigMistake) return refused(1, `${values.sourceOf(error.flag)}: ${error.message}`);
    throw error;
  }
}

function isOn({ flags }: ParsedArgv, name: string): boolean {
  return parseSwitch(flags.get(name) ?? '') === true;
}

function refused(exitCode: number, sentence: string): ConfigRead {
  return { type: 'refused', exitCode, line: `leasehold: ${sentence}` };
}

/** A switch takes its value after `=`, as in every Go program. */
function strayWord(word: string, argv: readonly string[]): string {
  const before = argv[argv.indexOf(word) - 1] ?? '';
  if (parseSwitch(word) !== undefined && before.startsWith('-'))
    return `${JSON.stringify(word)} is no flag; write ${before}=${word}`;
  if (word === 'gateway' || word === 'grpc-proxy')
    return `there is no ${word} here; clients speak with the members themselves, so give them the members' addresses`;
  if (word === 'restore') return 'write restore as the first word, before all flags';
  return `${JSON.stringify(word)} is no flag; leasehold takes flags only, see --help`;
}

function build(values: Values): MemberConfig {
  const warnings = [...values.passedOver(), ...memberFlags.flatMap((flag) => unusedFlag(values, flag))];
  warnings.push(...gateWarnings(values.sourceOf('feature-gates'), values.text('feature-gates')));
  const name = nameOf(values);
  const dataDir = values.text('data-dir') === '' ? `${name}.leasehold` : values.text('data-dir');
  const { warnings: open, ...addresses } = readAddresses(values, switchOf(values, 'insecure-peer-transport'), dataDir);
  warnings.push(...open);
  const numbers = new Numbers(values, warnings);
  const { heartbeatMs, electionMs } = numbers.pace();
  const peerDial = readPeerDial(values.text('peer-dial'));
  const discovery = readDiscovery(values);
  const first = readFirstStart(values, name, addresses.listenPeerUrls, peerDial, discovery !== undefined);
  return {
    name,
    dataDir,
    markedDataDir: values.asWritten('data-dir'),
    ...addresses,
    advertisePeerUrls: first.advertised,
    initialCluster: first.members,
    initialMistake: first.mistake,
    initialDisputed: first.disputed,
    initialNotes: first.notes,
    initialGiven: new Map(
      ['initial-cluster', 'initial-cluster-token']
        .filter((flag) => values.given(flag) !== undefined)
        .map((flag) => [flag, values.sourceOf(flag)]),
    ),
    discovery,
    peerDial,
    initialClusterState: choice(values, 'initial-cluster-state', ['new', 'existing']),
    initialClusterToken: values.text('initial-cluster-token'),
    forceNewCluster: switchOf(values, 'force-new-cluster'),
    bumpRevisionOnStart: switchOf(values, 'bump-revision-on-start'),
    heartbeatMs,
    electionMs,
    quotaBytes: numbers.quota(),
    autoCompaction: autoCompactionOf((flag) => values.text(flag)),
    // As long as in etcd.
    steadyMs: switchOf(values, 'strict-reconfig-check') ? 5_000 : 0,
    learnersMax: numbers.exact('max-learners', 1, 1_000),
    txnOpsMax: numbers.atMost('max-txn-ops', 100_000),
    requestBytesMax: numbers.requestBytes(),
    streamsMax: numbers.exact('max-concurrent-streams', 0, 2 ** 32 - 1) || streamsPerConnectionMax,
    requestTimeoutMs: requestTimeoutOf((flag) => values.text(flag), electionMs),
    watchProgressMs: watchProgressOf((flag) => values.text(flag)),
    scrubIntervalMs: scrubIntervalOf((flag) => values.text(flag)),
    ...slownessOf((flag) => values.text(flag)),
    jsonGateway: switchOf(values, 'enable-grpc-gateway'),
    console: switchOf(values, 'enable-console'),
    hostsAllowed: allowed(values, 'host-whitelist'),
    originsAllowed: allowed(values, 'cors'),
    jwt: jwtOf(values.text('auth-token'), warnings),
    tokenTtlMs: 1_000 * numbers.exact('auth-token-ttl', 1, 2 ** 32 - 1),
    bcryptCost: numbers.exact('bcrypt-cost', 4, 31),
    certificatesNameUsers: switchOf(values, 'client-cert-auth'),
    logLevel: logLevelOf(values),
    logFormat: choice(values, 'log-format', ['json', 'console']),
    logOutputs: listed(values.text('log-outputs')),
    warnings,
  };
}

/** Warns about a given flag that has no effect; refuses one that must not be ignored. */
function unusedFlag(values: Values, flag: MemberFlag): readonly string[] {
  if (flag.fate === 'used' || values.given(flag.name) === undefined) return [];
  const given = flag.kind === 'switch' ? String(switchOf(values, flag.name)) : values.text(flag.name);
  if (flag.harmless.includes(given)) return [];
  if (flag.fate === 'refused') throw new ConfigMistake(flag.name, `${flag.text}; leave the flag out`);
  return [`${values.sourceOf(flag.name)} has no effect: ${flag.text}`];
}

function logLevelOf(values: Values): LogLevel {
  const debug = switchOf(values, 'debug') && values.given('log-level') === undefined;
  if (debug) return 'debug';
  const text = values.text('log-level').toLowerCase();
  // Synonyms from Go's loggers.
  const level = text === 'warning' ? 'warn' : text === 'dpanic' ? 'panic' : text;
  return logLevels.find((one) => one === level) ?? choice(values, 'log-level', logLevels);
}

/** The items of a comma-separated list, trimmed. */
function listed(text: string): readonly string[] {
  const parts = text.split(',').map((part) => part.trim());
  return parts.filter((part) => part !== '');
}

/** Undefined, which allows all, for a list that is empty or contains *. */
function allowed(values: Values, flag: string): ReadonlySet<string> | undefined {
  const names = values
    .text(flag)
    .split(',')
    .map((one) => one.trim().toLowerCase().replace(/\/$/, ''));
  return names.includes('*') || names.join('') === '' ? undefined : new Set(names);
}

function nameOf(values: Values): string {
  const name = values.text('name');
  // A name must fit into n1=…,n2=…; without --data-dir it is also part of a path.
  const isPath = values.text('data-dir') === '' && /[/\\]|^\.{1,2}$/.test(name);
  if (name.trim() !== '' && !/[,=\p{Cc}]/u.test(name) && !isPath) return name;
  throw new ConfigMistake('name', `${JSON.stringify(name)} cannot name a member; use letters, digits, - and _`);
}

function choice<T extends string>(values: Values, flag: string, options: readonly T[]): T {
  const text = values.text(flag);
  const found = options.find((option) => option === text);
  if (found !== undefined) return found;
  throw new ConfigMistake(flag, `${JSON.stringify(text)} is not one of ${options.join(', ')}`);
}

function switchOf(values: Values, flag: string): boolean {
  const value = parseSwitch(values.text(flag));
  if (value !== undefined) return value;
  throw new ConfigMistake(flag, `${JSON.stringify(values.text(flag))} is neither true nor false`);
}
