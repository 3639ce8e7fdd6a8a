/** The rows of the matrix, and their selection by name. */
import {
  between,
  connections,
  delaySyncs,
  drop,
  type Fault,
  freeze,
  kill,
  limitBandwidth,
  throttle,
} from './faults.ts';

export const sessionCount = 30;
/** The leases of the Node.js client, which are added if the sessions have one address. */
export const libraryLeaseCount = 9;

export interface Row {
  readonly name: string;
  readonly description: string;
  /** How long the fault or load lasts by default. */
  readonly seconds: number;
  /** The member that has the fault or, without one, receives the load. Otherwise the load goes to all members. */
  readonly target?: 'leader' | 'follower';
  readonly fault?: Fault;
  readonly syncDelayMs?: number;
  /** A key of `loads` in `go/load.go`. */
  readonly load?: string;
  /** Settings of the sessions, instead of a TTL of 5 s and no gRPC keepalive. */
  readonly client?: { readonly ttlSeconds: number; readonly keepAliveSeconds: number };
  /** Runs only when selected by its full name. */
  readonly optIn?: boolean;
  /** Whether a leader change fails the row. */
  readonly stableLeader?: boolean;
}

function faultRows(name: string, description: string, fault: Fault, more: Partial<Row> = {}): Row[] {
  return (['leader', 'follower'] as const).map((target) => ({
    name: `${target}-${name}`,
    description,
    seconds: 15,
    target,
    fault,
    ...more,
  }));
}

function congested(target: 'leader' | 'follower', name: string, megabits: number, load: string, calls: string): Row {
  const description = `peer links of ${megabits} Mbit/s; ${calls}`;
  return {
    name: `${target}-bandwidth-${name}`,
    description,
    seconds: 20,
    target,
    fault: limitBandwidth(megabits),
    load,
  };
}

function flood(load: string, description: string, more: Partial<Row> = {}): Row {
  return { name: `flood-${load}`, description, seconds: 8, load, ...more };
}

export const rows: readonly Row[] = [
  ...faultRows('killed', 'SIGKILL', kill),
  ...faultRows('cut-one', 'no packets to or from one follower', drop(between, 1)),
  ...faultRows('cut-both', 'no packets to or from either peer', drop(between)),
  ...faultRows(
    'packets-out',
    'its packets to peers are dropped',
    drop((target, peer) => [[target, peer]]),
  ),
  ...faultRows(
    'packets-in',
    'packets from peers are dropped',
    drop((target, peer) => [[peer, target]]),
  ),
  ...faultRows('connections-out', 'its outgoing peer connections are silent', drop(connections)),
  ...faultRows(
    'connections-in',
    'its incoming peer connections are silent',
    drop((target, peer) => connections(peer, target)),
  ),
  ...faultRows(
    'loss',
    '10 % packet loss on its peer links',
    drop((target, peer) => between(target, peer, 'numgen random mod 10 0')),
  ),
  ...faultRows('slow-disk', 'each sync takes 0.9 s', delaySyncs, { syncDelayMs: 900 }),
  ...faultRows('hung-disk', 'no sync finishes', delaySyncs, { syncDelayMs: 7 * 86_400_000 }),
  ...faultRows('cpu', 'a tenth of a core', throttle),
  ...[1, 10, 50].flatMap((megabits) =>
    (['leader', 'follower'] as const).map((target) =>
      congested(target, `${megabits}mbit`, megabits, 'replicate', '8 puts of 100 kB at each member'),
    ),
  ),
  congested('follower', 'steady', 10, 'replicate-steady', 'one put of 100 kB at each member'),
  congested('leader', 'large-put', 10, 'large-put', '200 puts of 1 MB'),
  congested('leader', 'own-session', 50, 'large-put-session', '200 puts of 1 MB by a client that has a session too'),
  flood('txn', '3,000 transactions of 128 puts, at the leader', { name: 'flood-txn-leader', target: 'leader' }),
  flood('txn', '3,000 transactions of 128 puts, at a follower', { name: 'flood-txn-follower', target: 'follower' }),
  flood('compare', '16 transactions that compare 200,000 keys; one lease is abandoned', { seconds: 30 }),
  flood('put', '3,000 puts of 8 kB'),
  flood('large-put', '200 puts of 1 MB'),
  flood('range', '3,000 reads of one key and 200 of 10,000 keys'),
  flood('delete', 'one delete of a million keys'),
  flood('revoke', 'one revoke of a lease with 200,000 keys'),
  flood('compact', '100 compactions, after 100,000 overwrites'),
  flood('lease', '3,000 grants and TTL queries, 20 lease lists'),
  flood('keep-alive', '100 streams that renew without pause'),
  flood('watch', '100 streams that leak watchers of a changing key'),
  flood('lock', '3,000 waiters for one lock'),
  flood('connect', '30 new connections, none of them closed'),
  flood('maintenance', '1,070 status, member list, hash, defragment and snapshot calls'),
  {
    name: 'healthy',
    description: 'no fault, about 250 mixed requests per second',
    seconds: 1_800,
    load: 'healthy',
    optIn: true,
    stableLeader: true,
  },
  ...faultRows('frozen', 'SIGSTOP; TTL 20 s', freeze, {
    optIn: true,
    seconds: 30,
    client: { ttlSeconds: 20, keepAliveSeconds: 0 },
  }),
  ...faultRows('frozen-keepalive', 'SIGSTOP; TTL 20 s, gRPC keepalive after 10 s with a timeout of 2 s', freeze, {
    optIn: true,
    seconds: 30,
    client: { ttlSeconds: 20, keepAliveSeconds: 10 },
  }),
];

/** The rows whose names contain one of the words; without words, all that are not opt-in. */
export function selectRows(words: readonly string[]): readonly Row[] {
  const matches = ({ name, optIn }: Row, word: string): boolean => (optIn ? name === word : name.includes(word));
  const unknown = words.find((word) => !rows.some((row) => matches(row, word)));
  if (unknown !== undefined) throw new Error(`no row matches "${unknown}"; --help lists the rows`);
  return rows.filter((row) => (words.length === 0 ? !row.optIn : words.some((word) => matches(row, word))));
}
