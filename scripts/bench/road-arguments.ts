/** The command line of the benchmarks that run only on leasehold. */
import { parseArgs } from 'node:util';

export const roads = [
  'mass-expiry',
  'hold',
  'renewals',
  'client-hold',
  'failover-kill',
  'failover-term',
  'expiry-lag',
  'keep-alive-cost',
  'soak',
  'tls',
  'put-ttl',
  'growth',
  'size',
] as const;
export type Road = (typeof roads)[number];

/** Former benchmarks, each with the command that replaces it. */
const replacements: ReadonlyMap<string, string> = new Map([
  ['short', 'compare --target=leasehold'],
  ['unary', 'compare --target=leasehold'],
  ['watch-fanout', 'compare watch --target=leasehold'],
]);

/** The benchmarks of `absolute`: those with fixed targets, independent of etcd. */
const absolute: readonly Road[] = [
  'expiry-lag',
  'failover-kill',
  'failover-term',
  'mass-expiry',
  'keep-alive-cost',
  'hold',
];

export interface RoadOptions {
  readonly roads: readonly Road[];
  readonly members: number;
  /** By default each benchmark's own number. */
  readonly leases: number | undefined;
  readonly ttlSeconds: number | undefined;
  readonly keys: number;
  readonly valueBytes: number;
  readonly seconds: number;
  readonly minutes: number;
  readonly renew: 'both' | 'batch' | 'etcd';
  readonly api: 'lease' | 'keepAlive';
  readonly target: 'leasehold' | 'etcd';
  readonly rounds: number;
  readonly check: boolean;
  readonly write: 'simple' | 'markdown' | 'json';
}

export const roadHelp = `Usage: npm run bench -- [road…] [flags]
       npm run bench -- compare [road…] [flags]      side by side with etcd; it has a --help of its own
       npm run bench -- late [case…] [flags]         how late leases end, whatever happens to the leader; the same
       npm run bench -- lists [flags]                clients that list much, and others beside them; the same
       npm run bench -- steps [flags]                how long large requests hold the members; the same
       npm run bench -- waiters [flags]              requests per hand-off of a lock with many waiters; the same

Starts members as processes on free loopback ports, each road on fresh ones, and prints what it measured. Roads:

  mass-expiry      leases with a key each that fall due together: how late they are gone, and that none is early
  hold             many leases held: memory of each member, and how soon they serve again after SIGKILL
  renewals         many leases renewed over and over, one a message and 1,000 a message: CPU of the members for each
  client-hold      one client process that keeps many leases: its CPU, memory and writes, whether they stay where they are, and
                   what becomes of the leases when the leader is killed; ends with checks, and with 1 if one fails
  failover-kill    the leader is killed, over and over: the time to the first grant through the others
  failover-term    the same with SIGTERM
  expiry-lag       leases that fall due one by one, and nothing else: how late each is seen to be gone
  keep-alive-cost  what a renewal costs the members with 1,000, 10,000, 100,000 and 1,000,000 leases
  soak             grants, renewals, and members that stand still for less than an election timeout: that nobody is elected
  tls              what it costs the members that clients speak TLS: calls, renewals and connections, plain and with it in turn
  put-ttl          what a put with a TTL of its own costs the members, beside a put with a lease
  growth           what an operation costs the members with 10 and 100 times the keys, leases, clients, watchers or bytes
  size             a large state: memory of each member, how soon it serves again after SIGKILL, and its longest pause while it is
                   filled, saved, promoted, sent to another member and compacted
  absolute         all that something is wanted of but the soak: the four before it, mass-expiry and hold
                                                                    (default: mass-expiry)

  --rounds=N    of failover-kill and failover-term                  (default 20)
  --check       exit with 1 if a row misses what is wanted of it
  --leases=N    of mass-expiry and client-hold (default 100000), hold (default 1000000), renewals (default 10000), expiry-lag
                (default 300), or the most of keep-alive-cost (default 1000000)
  --keys=N      of size                                             (default 500000)
  --value-bytes=N   of size                                         (default 4000)
  --members=N   1, 3 or 5                                           (default 3)
  --ttl=S       of mass-expiry. Granting and renewing all must fit in half of it   (default 100)
                Of client-hold                                    (default 60)
  --minutes=N   of client-hold and soak                           (default 10)
  --renew=HOW   of client-hold: batch, etcd (one lease a message) or both, one after the other   (default both)
  --api=A       of client-hold: lease or keepAlive                (default lease)
  --target=T    of client-hold: leasehold, or etcd, a real one    (default leasehold)
  --seconds=S   of each row of renewals and keep-alive-cost, and of each measurement of tls, put-ttl and growth   (default 5)
  -w HOW        simple, json: one object a row, or markdown: a table of what is wanted (default simple)
  --help

LEASEBENCH=path of the Go load generator's binary: mass-expiry runs it as well, on fresh members, and prints its line.
`;

/** Thrown internally; callers get it as a value. */
class Mistake extends Error {}

/** Returns the options, `help`, or the mistake. */
export function roadArguments(
  args: readonly string[],
): RoadOptions | { readonly help: true } | { readonly mistake: string } {
  try {
    return read(args);
  } catch (error) {
    // Errors of `parseArgs` are written for users too.
    return { mistake: error instanceof Error ? error.message : String(error) };
  }
}

function read(args: readonly string[]): RoadOptions | { readonly help: true } {
  const { values, positionals } = parseArgs({
    args: [...args],
    allowPositionals: true,
    options: {
      leases: { type: 'string' },
      keys: { type: 'string', default: '500000' },
      'value-bytes': { type: 'string', default: '4000' },
      members: { type: 'string', default: '3' },
      ttl: { type: 'string' },
      minutes: { type: 'string', default: '10' },
      renew: { type: 'string' },
      api: { type: 'string', default: 'lease' },
      target: { type: 'string', default: 'leasehold' },
      seconds: { type: 'string', default: '5' },
      // Flags of former benchmarks, accepted without effect.
      watchers: { type: 'string' },
      streams: { type: 'string' },
      rate: { type: 'string' },
      rounds: { type: 'string', default: '20' },
      check: { type: 'boolean', default: false },
      'write-out': { type: 'string', short: 'w', default: 'simple' },
      help: { type: 'boolean', short: 'h', default: false },
    },
  });
  if (values.help) return { help: true };
  const target = oneOf('--target', values.target, ['leasehold', 'etcd']);
  const renew = oneOf('--renew', values.renew ?? (target === 'etcd' ? 'etcd' : 'both'), ['both', 'batch', 'etcd']);
  if (target === 'etcd' && renew !== 'etcd') throw new Mistake('a real etcd has no batches: --renew=etcd');
  const minutes = Number(values.minutes);
  if (!(minutes > 0)) throw new Mistake('--minutes must be above 0');
  return {
    roads: positionals.length === 0 ? ['mass-expiry'] : positionals.flatMap(roadsOf),
    members: Number(oneOf('--members', values.members, ['1', '3', '5'])),
    leases: values.leases === undefined ? undefined : whole('leases', values.leases),
    ttlSeconds: values.ttl === undefined ? undefined : whole('ttl', values.ttl),
    keys: whole('keys', values.keys),
    valueBytes: whole('value-bytes', values['value-bytes']),
    seconds: whole('seconds', values.seconds),
    minutes,
    rounds: whole('rounds', values.rounds),
    check: values.check,
    renew,
    api: oneOf('--api', values.api, ['lease', 'keepAlive']),
    target,
    write: oneOf('-w', values['write-out'], ['simple', 'markdown', 'json']),
  };
}

function whole(name: string, text: string): number {
  const value = Number(text);
  if (!Number.isInteger(value) || value <= 0) throw new Mistake(`--${name} must be a whole number above 0`);
  return value;
}

function roadsOf(word: string): readonly Road[] {
  const road = roads.find((each) => each === word);
  if (road !== undefined) return [road];
  const replacement = replacements.get(word);
  if (replacement !== undefined) throw new Mistake(`${word} is measured by \`npm run bench -- ${replacement}\``);
  if (word !== 'absolute') throw new Mistake(`${word} is no road`);
  return absolute;
}

/** Returns the word if it is allowed. */
function oneOf<T extends string>(flag: string, word: string, words: readonly T[]): T {
  const found = words.find((each) => each === word);
  if (found === undefined) throw new Mistake(`${flag} must be ${words.join(' or ')}`);
  return found;
}
