/** The etcdctl and etcdutl command lines that are run, in order, on a new three-member cluster. */
import { setTimeout as pause } from 'node:timers/promises';
import type { Cluster } from '../cluster.ts';

export interface CommandLine {
  /**
   * `$name` is a value captured from an earlier line, `$all` all endpoints, `$file` a temporary file, and `$mute` a
   * port that never responds.
   */
  readonly text: string;
  /** The minor version that introduced it. */
  readonly since?: number;
  readonly input?: string;
  /** Interrupted with Ctrl-C once its output matches. */
  readonly until?: RegExp;
  readonly captures?: Readonly<Record<string, RegExp>>;
  /** `numbers` ignores numbers, booleans and the order of lines; `all` ignores the whole output. */
  readonly ignores?: 'numbers' | 'all';
}

/** A command line, or an action on the cluster. */
export type ScriptStep = CommandLine | ((cluster: Cluster) => Promise<void>);

const exact = (...texts: readonly string[]): readonly CommandLine[] => texts.map((text) => ({ text }));
const ignoringNumbers = (...texts: readonly string[]): readonly CommandLine[] =>
  texts.map((text) => ({ text, ignores: 'numbers' }));
const sinceMinor = (since: number, lines: readonly CommandLine[]): readonly CommandLine[] =>
  lines.map((line) => ({ ...line, since }));

export const everyCommand: readonly ScriptStep[] = [
  (cluster) => cluster.waitForStorageVersion(),

  // Before the cluster has any key.
  ...ignoringNumbers(
    'etcdctl endpoint status',
    'etcdctl endpoint status -w table',
    'etcdctl endpoint status -w json',
    'etcdctl endpoint status -w fields',
    'etcdctl endpoint status --cluster',
    'etcdctl --endpoints $all endpoint health',
    'etcdctl endpoint health --cluster -w json',
    'etcdctl --endpoints $all endpoint hashkv',
    'etcdctl endpoint hashkv -w json',
  ),

  ...exact(
    'etcdctl put a 1',
    'etcdctl put a 2 --prev-kv',
    'etcdctl put b 3',
    'etcdctl get a',
    'etcdctl get a -w json',
    'etcdctl get a -w fields',
    "etcdctl get '' --prefix --keys-only",
    "etcdctl get '' --from-key --order=DESCEND --sort-by=MODIFY --limit=1",
    "etcdctl get '' --prefix --count-only -w fields",
    'etcdctl get a z --rev=2 --print-value-only',
    'etcdctl get none',
    'etcdctl get a --rev=1000',
    'etcdctl put a --ignore-value',
    'etcdctl put none x --lease=4711',
    'etcdctl del a --prev-kv',
    "etcdctl del '' --prefix",
    'etcdctl del none -w json',
  ),
  { text: 'etcdctl txn', input: 'ver("t") = "0"\n\nput t 1\nget t\n\nget t\n\n' },
  { text: 'etcdctl txn -w json', input: 'val("t") = "2"\n\nput t 1\n\nget t\ndel t\n\n' },
  { text: 'etcdctl txn -w simple', input: '\nput twice 1\nput twice 2\n\n\n' },

  { text: 'etcdctl lease grant 600', captures: { lease: /^lease ([0-9a-f]+) / } },
  ...exact('etcdctl put leased x --lease=$lease', 'etcdctl lease list', 'etcdctl lease list -w json'),
  ...ignoringNumbers('etcdctl lease timetolive $lease --keys', 'etcdctl lease timetolive $lease -w json'),
  ...exact(
    'etcdctl lease keep-alive --once $lease',
    'etcdctl lease revoke $lease',
    'etcdctl lease revoke $lease',
    'etcdctl lease timetolive $lease',
    'etcdctl lease keep-alive $lease',
    'etcdctl get leased',
  ),

  ...exact('etcdctl put w 1', 'etcdctl put w 2'),
  { text: 'etcdctl get w -w fields', captures: { revision: /"CreateRevision" : (\d+)/ }, ignores: 'numbers' },
  { text: 'etcdctl watch w --rev=$revision --prev-kv', until: /\n1\nw\n2\n/ },
  { text: 'etcdctl watch w --rev=$revision -w json', until: /\}\n/ },
  { text: 'etcdctl lock door -- echo in', ignores: 'numbers' },
  { text: 'etcdctl elect chair me', until: /me\n/ },
  ...exact("etcdctl get '' --prefix --keys-only"),

  ...exact(
    'etcdctl compaction 5',
    'etcdctl compaction 5',
    'etcdctl get a --rev=4',
    'etcdctl alarm list',
    'etcdctl alarm list -w json',
    'etcdctl alarm disarm',
  ),
  ...ignoringNumbers(
    'etcdctl endpoint hashkv --rev=5',
    'etcdctl member list',
    'etcdctl member list -w table',
    'etcdctl member list -w json',
  ),
  ...exact('etcdctl member remove 4711', 'etcdctl member promote 4711', 'etcdctl --endpoints $all move-leader 4711'),
  ...ignoringNumbers('etcdctl --endpoints $all defrag', 'etcdctl snapshot save $file'),

  ...ignoringNumbers(
    'etcdutl snapshot status $file',
    'etcdutl snapshot status $file -w json',
    'etcdutl snapshot restore $file --data-dir $file.restored',
  ),
  ...sinceMinor(5, exact('etcdctl auth status')),
  ...exact('etcdctl user list', 'etcdctl role list', 'etcdctl user add anna:secret', 'etcdctl role add reader'),

  // etcd reports the cluster as unhealthy for the first seconds after its members start.
  () => pause(6_000),
  // No member runs at these addresses.
  {
    text: 'etcdctl member add n4 --learner --peer-urls=http://127.0.0.1:$mute',
    captures: { added: /^Member +([0-9a-f]+) added/ },
    ignores: 'numbers',
  },
  ...exact(
    'etcdctl member add n5 --peer-urls=http://127.0.0.1:$mute,http://127.0.0.3:$mute',
    'etcdctl member add n5 --peer-urls=127.0.0.1',
    'etcdctl member add n5 --learner --peer-urls=http://127.0.0.2:$mute',
    'etcdctl member promote $added',
  ),
  ...ignoringNumbers(
    'etcdctl member update $added --peer-urls=http://127.0.0.2:$mute',
    'etcdctl member list',
    'etcdctl member remove $added',
  ),
  ...exact('etcdctl member remove $added', 'etcdctl member update $added --peer-urls=http://127.0.0.1:$mute'),
  ...ignoringNumbers('etcdctl member list'),

  ...sinceMinor(
    6,
    exact('etcdctl downgrade validate 3.0', 'etcdctl downgrade validate 3.6', 'etcdctl downgrade cancel'),
  ),
  ...sinceMinor(7, exact("etcdctl get --stream --prefix ''")),

  { text: 'etcdctl put before 1' },
  (cluster) => cluster.killLeader(),
  // This runs during the election, so it may succeed or fail.
  { text: 'etcdctl --endpoints $all put after 1', ignores: 'all' },
  { text: 'etcdctl --endpoints $all --command-timeout=15s put after 2' },
  { text: 'etcdctl --endpoints $all get after' },
  (cluster) => cluster.restartKilled(),
  { text: 'etcdctl --endpoints $all endpoint health --write-out=simple', ignores: 'numbers' },
];
