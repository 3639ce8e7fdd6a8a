/**
 * The command line of `leasehold restore`: a source, the flags of `etcdutl snapshot restore`, and any flag or variable that the member
 * itself takes, so that its own command line will do. Owns the flags that only a restore has.
 */
import { type FlagSpec, parseArgv, parseSwitch, parseWhole } from '../base/argv.ts';
import { type MemberConfig, memberSpecs, readConfig } from '../ops/config.ts';

export interface RestoreOrder {
  readonly source: string;
  /** Added to the source's revision. If undefined, the new cluster derives its revision from the clock. */
  readonly bump: number | undefined;
  readonly skipHashCheck: boolean;
  readonly withoutUsers: boolean;
  readonly config: MemberConfig;
}

/** The result of reading the command line; `refused` as for a member. */
export type OrderRead =
  | { readonly type: 'run'; readonly order: RestoreOrder }
  | { readonly type: 'print'; readonly text: string }
  | { readonly type: 'refused'; readonly line: string; readonly exitCode: number };

const bumpMax = 2 ** 50;

const ownSpecs: readonly FlagSpec[] = [
  { name: 'bump-revision', kind: 'value' },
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
Keys keep their versions and leases keep their remaining TTL. Before the new cluster serves, it moves its revision to the
Unix time in microseconds, so fencing tokens keep rising and old watchers get a compaction error and resynchronize.

Flags and their defaults:
  --data-dir                                     Directory to create the member in (<name>.leasehold)
  --name 'default'                               This member's name
  --initial-cluster                              All members: n1=http://host:2380,n2=… (this one alone)
  --initial-advertise-peer-urls                  Where other members reach this one ('http://127.0.0.1:2380')
  --initial-cluster-token 'etcd-cluster'         Distinguishes clusters that have the same members
  --bump-revision                                Add exactly this number to the source's revision instead of using the clock
  --mark-compacted                               Accepted for compatibility with etcdutl; always on
  --skip-hash-check                              Accept a copy of etcd's db file, which has no trailing hash
  --without-users                                Omit users and roles, which disables authentication

The member's other flags, environment variables and configuration file are also accepted.
`;

/** `argv`: what follows the word restore. Never throws for user input. */
export function readOrder(argv: readonly string[], env: Readonly<Record<string, string | undefined>>): OrderRead {
  const refused = (exitCode: number, sentence: string): OrderRead => {
    return { type: 'refused', exitCode, line: `leasehold restore: ${sentence}` };
  };
  const parsed = parseArgv(argv, [...ownSpecs, ...memberSpecs]);
  if (parsed.type === 'unknownFlag') {
    const hint = parsed.nearest === undefined ? '' : ` (did you mean --${parsed.nearest}?)`;
    return refused(2, `unknown flag --${parsed.flag}${hint}; leasehold restore --help lists all`);
  }
  if (parsed.type === 'missingValue') return refused(2, `--${parsed.flag} needs a value, as in --${parsed.flag}=…`);
  const { flags, args } = parsed;
  if (parseSwitch(flags.get('help') ?? '') === true) return { type: 'print', text: help };
  const [source, extra] = args;
  if (source === undefined || source === '')
    return refused(2, 'name a snapshot file or a data directory, as in leasehold restore backup.db --data-dir=…');
  if (extra !== undefined) return refused(2, `takes one source, and ${JSON.stringify(extra)} is a second word`);
  for (const { name, kind } of ownSpecs)
    if (kind === 'switch' && parseSwitch(flags.get(name) ?? 'false') === undefined)
      return refused(2, `--${name}: ${JSON.stringify(flags.get(name))} is neither true nor false`);
  const bumpText = flags.get('bump-revision');
  const bump = bumpText === undefined ? undefined : (parseWhole(bumpText) ?? 0);
  if (bump !== undefined && (bump < 1 || bump > bumpMax)) {
    return refused(2, `--bump-revision: ${bumpText} is not a number from 1 to 2^50; omit it to use the clock`);
  }
  const isOwn = (name: string): boolean => ownSpecs.some((own) => own.name === name);
  const rest = [...flags].filter(([name]) => !isOwn(name)).map(([name, value]) => `--${name}=${value}`);
  const read = readConfig(rest, env);
  if (read.type === 'print') return read;
  if (read.type === 'refused') return { ...read, line: read.line.replace('leasehold:', 'leasehold restore:') };
  const isOn = (name: string): boolean => parseSwitch(flags.get(name) ?? '') === true;
  const order = {
    source,
    bump,
    skipHashCheck: isOn('skip-hash-check'),
    withoutUsers: isOn('without-users'),
    config: read.config,
  };
  return { type: 'run', order };
}
