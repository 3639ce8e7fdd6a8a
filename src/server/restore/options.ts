/**
 * Parses the command line of `leasehold restore`: a source and the flags of `etcdutl snapshot restore`. All server
 * flags and variables are accepted too, so that a member's own command line can be reused.
 */
import { type FlagSpec, parseArgv, parseBool, parseInteger } from '../../base/argv.ts';
import {
  describeArgvError,
  type EarlyExit,
  isOn,
  type MemberConfig,
  memberFlagSpecs,
  readConfig,
} from '../config/config.ts';
import type { Environment } from '../config/values.ts';
import { readLocations } from './locations.ts';

export interface RestoreOptions {
  readonly source: string;
  /** The new cluster starts at the source's revision plus this, or at the clock's if that is higher. */
  readonly bump: number | undefined;
  /** The source is the final state of an etcd cluster, whose revisions, history and ID are kept. */
  readonly migrate: boolean;
  readonly clusterId: bigint | undefined;
  /** etcd's --wal-dir. */
  readonly walDir: string | undefined;
  readonly dryRun: boolean;
  /** Accepts an etcd database without a trailing hash. */
  readonly skipHashCheck: boolean;
  readonly withoutUsers: boolean;
  readonly config: MemberConfig;
}

export type RestoreArgsResult = { readonly type: 'run'; readonly options: RestoreOptions } | EarlyExit;

const bumpMax = 2 ** 52;

const restoreSpecs: readonly FlagSpec[] = [
  { name: 'bump-revision', kind: 'value' },
  { name: 'migrate', kind: 'switch' },
  { name: 'cluster-id', kind: 'value' },
  { name: 'dry-run', kind: 'switch' },
  { name: 'mark-compacted', kind: 'switch' },
  { name: 'skip-hash-check', kind: 'switch' },
  { name: 'without-users', kind: 'switch' },
  { name: 'initial-memory-map-size', kind: 'value' },
];

const help = `leasehold restore: creates the data directory for a member of a new cluster from a backup

Usage:
  leasehold restore SOURCE --data-dir=DIR [flags]

SOURCE is never modified. It is one of:
  a file from \`leasectl snapshot save\` or \`etcdctl snapshot save\`
  the data directory of a stopped etcd
  the data directory of a stopped leasehold member

Run it once for each member, with the same source and the same --initial-cluster, then start all members.
Keys keep their versions and leases keep their remaining TTL. Before the new cluster serves, it moves its revision ahead
according to the clock, so fencing tokens keep rising and old watchers get a compaction error and resynchronize.

With --migrate, it continues a stopped etcd cluster instead, whose clients may keep running. SOURCE must hold that cluster's
last write, or fencing tokens repeat: follow docs/operate/migrating-from-etcd.md. After a failed migration, no member starts in
DIR until the command has been repeated successfully.

Flags and their defaults:
  --data-dir                                     Directory to create the member in (<name>.leasehold)
  --name 'default'                               This member's name
  --initial-cluster                              All members: n1=http://host:2380,n2=… (this one alone)
  --initial-advertise-peer-urls                  Where other members reach this one ('http://127.0.0.1:2380')
  --initial-cluster-token 'etcd-cluster'         Distinguishes clusters that have the same members
  --bump-revision                                Start at least this far above the source's revision, even if the clock gives less
  --migrate                                      Keep etcd's revisions, history and cluster ID
  --cluster-id                                   With --migrate: etcd's cluster ID in hexadecimal (read from a data directory)
  --wal-dir                                      With --migrate: etcd's --wal-dir, if it had one
  --dry-run                                      Report ignored flags, the memory needed and the expected outage, and keep nothing
  --mark-compacted                               Accepted for compatibility with etcdutl; on unless --migrate is
  --skip-hash-check                              Accept a copy of etcd's db file, which has no trailing hash
  --without-users                                Omit users and roles, which disables authentication

The member's other flags, environment variables and configuration file are also accepted.
`;

/** Parses the arguments that follow `restore`. Never throws for user input. */
export function parseRestoreArgs(argv: readonly string[], env: Environment): RestoreArgsResult {
  const usageError = (text: string): EarlyExit => ({ type: 'error', exitCode: 2, line: `leasehold restore: ${text}` });
  const parsed = parseArgv(argv, [...restoreSpecs, ...memberFlagSpecs]);
  if (parsed.type !== 'parsed') return usageError(describeArgvError(parsed, 'leasehold restore'));
  const { flags, args } = parsed;
  if (isOn(parsed, 'help')) return { type: 'print', text: help };
  const [source, extra] = args;
  if (source === undefined || source === '') {
    return usageError('name a snapshot file or a data directory, as in leasehold restore backup.db --data-dir=…');
  }
  if (extra !== undefined) return usageError(`takes one source, and ${JSON.stringify(extra)} is an extra argument`);
  for (const { name, kind } of restoreSpecs) {
    if (kind === 'switch' && parseBool(flags.get(name) ?? 'false') === undefined) {
      return usageError(`--${name}: ${JSON.stringify(flags.get(name))} is neither true nor false`);
    }
  }
  const bumpText = flags.get('bump-revision');
  const bump = bumpText === undefined ? undefined : (parseInteger(bumpText) ?? 0);
  if (bump !== undefined && (bump < 1 || bump > bumpMax)) {
    return usageError(`--bump-revision: ${bumpText} is not a number from 1 to 2^52; omit it to use the clock`);
  }
  const [migrate, dryRun] = [isOn(parsed, 'migrate'), isOn(parsed, 'dry-run')];
  if (migrate && (bump !== undefined || isOn(parsed, 'mark-compacted'))) {
    return usageError('--migrate keeps revisions and history; omit --bump-revision and --mark-compacted');
  }
  const idText = flags.get('cluster-id');
  if (idText !== undefined && !migrate) return usageError('--cluster-id applies only with --migrate');
  if (idText !== undefined && !/^(?!0+$)[0-9a-f]{1,16}$/i.test(idText)) {
    return usageError(`--cluster-id: ${JSON.stringify(idText)} is not a hexadecimal ID, such as cdf818194e3a8c32`);
  }
  const clusterId = idText === undefined ? undefined : BigInt(`0x${idText}`);
  const isRestoreFlag = (name: string): boolean => restoreSpecs.some((spec) => spec.name === name);
  const rest = [...flags].filter(([name]) => !isRestoreFlag(name)).map(([name, value]) => `--${name}=${value}`);
  const result = readConfig(rest, env);
  if (result.type === 'print') return result;
  if (result.type === 'error') return { ...result, line: result.line.replace('leasehold:', 'leasehold restore:') };
  const skipHashCheck = isOn(parsed, 'skip-hash-check');
  const withoutUsers = isOn(parsed, 'without-users');
  const { walDir } = readLocations(argv, env);
  return {
    type: 'run',
    options: { source, bump, migrate, clusterId, walDir, dryRun, skipHashCheck, withoutUsers, config: result.config },
  };
}
