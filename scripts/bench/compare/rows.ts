/** The loads that run on both clusters, and the targets for leasehold beside etcd 3.7. */
import type { GoPart } from '../load/go-load.ts';

/** The load of a row; endpoints, duration and processes come from the cluster. */
export type Shape = Pick<GoPart, 'kind' | 'connections' | 'clients' | 'window' | 'perSecond' | 'watchers' | 'leases'>;

export interface RowSpec {
  /** Rows with the same `road` are selected together, and run on the same two clusters. */
  readonly road: string;
  readonly name: string;
  readonly shape: Shape;
  /** The members that the load calls. */
  readonly on: 'leader' | 'followers';
  readonly wanted: Wanted | undefined;
  /** Limit for leasehold's 99th percentile in milliseconds, whatever etcd's is. */
  readonly msP99Max?: number;
  /** Shorter warm-up for loads that use up something prepared. */
  readonly warmSecondsMax?: number;
}

export interface Wanted {
  /** Minimum ratio of rates, and minimum ratio of etcd's CPU per operation to leasehold's. */
  readonly rate: number;
  readonly cpu: number;
}

const one = { connections: 1, clients: 1 };
const sixteen = { connections: 1, clients: 16 };
const hundred = { connections: 20, clients: 100 };
const thousand = { connections: 100, clients: 1_000 };
const revokedMax = 20_000;

const row = (road: string, name: string, shape: Shape, wanted?: readonly [rate: number, cpu: number]): RowSpec => ({
  road,
  name,
  shape,
  on: 'leader',
  wanted: wanted === undefined ? undefined : { rate: wanted[0], cpu: wanted[1] },
});

/** Rows with a single client come last, when the members' compilers have finished. */
export const rows: readonly RowSpec[] = [
  row('grant', 'grant, 100 clients', { kind: 'grant', ...hundred }, [6, 8]),
  row('grant', 'grant, 1,000 clients', { kind: 'grant', ...thousand }, [6, 8]),
  row('grant', 'grant, 1 client', { kind: 'grant', ...one }, [1.5, 2]),
  row('put-lease', 'put 256 B with a lease, 100 clients', { kind: 'putLease', ...hundred }, [3, 4]),
  row('put-lease', 'put 256 B with a lease, 1,000 clients', { kind: 'putLease', ...thousand }, [3, 4]),
  row('put-lease', 'put 256 B with a lease, 1 client', { kind: 'putLease', ...one }, [1.5, 2]),
  row('lock', 'lock txn, 100 clients', { kind: 'lock', ...hundred }, [4, 6]),
  {
    ...row('revoke', 'revoke, 100 clients', { kind: 'revoke', leases: revokedMax, ...hundred }, [2, 2]),
    warmSecondsMax: 0.3,
  },
  row('time-to-live', 'time to live with keys, 100 clients', { kind: 'timeToLive', ...hundred }, [2, 4]),
  row('range', 'range, linearizable, 100 clients', { kind: 'range', ...hundred }, [4, 6]),
  row('range-serializable', 'range, serializable, 100 clients', { kind: 'rangeSerializable', ...hundred }),
  row('list', 'list of 10,000 keys, 4 clients', { kind: 'list', connections: 4, clients: 4 }, [2, 2]),
  row(
    'keep-alive',
    'keep-alive, 16 streams × 64',
    { kind: 'keepAlive', connections: 16, clients: 16, window: 64 },
    [4, 5],
  ),
  {
    ...row(
      'keep-alive-followers',
      'keep-alive through followers, 16 × 64',
      { kind: 'keepAlive', connections: 16, clients: 16, window: 64 },
      [25, 30],
    ),
    on: 'followers',
  },
  row(
    'keep-alive-streams',
    'keep-alive, 1,000 streams × 1',
    { kind: 'keepAlive', connections: 100, clients: 1_000, window: 1 },
    [4, 5],
  ),
  row('keep-alive-once', 'keep-alive, a stream each, 100 clients', { kind: 'keepAliveOnce', ...hundred }, [1.5, 2]),
  row('watch', 'watch events, 100 watchers', { kind: 'watch', connections: 20, clients: 10, watchers: 100 }, [4, 4]),
  {
    ...row('grant-rate', 'grant at 2,000 a second', { kind: 'grant', connections: 20, clients: 100, perSecond: 2_000 }),
    msP99Max: 20,
  },
  row('kubernetes', 'Kubernetes: 2,000 creates, 16 clients', { kind: 'kubernetesCreate', ...sixteen }, [1.2, 1.2]),
  row('kubernetes', 'Kubernetes: list of 2,000, 1 client', { kind: 'kubernetesList', ...one }),
];

export const roads: readonly string[] = [...new Set(rows.map(({ road }) => road))];
