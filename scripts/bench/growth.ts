/** What an operation costs the members at 1, 10 and 100 times the usual size. Each row has new members. */
import { leaderOf, onFreshClusters } from './compare/clusters.ts';
import { LoadProcess } from './load/load.ts';
import type { Part } from './load/part.ts';
import { progress, type Row } from './row.ts';

type Shape = Omit<Part, 'endpoints' | 'pids' | 'warmSeconds' | 'seconds'>;

interface Growing {
  readonly name: string;
  readonly shape: (times: number) => Shape;
  /** Costs are of one of the keys of a call. */
  readonly isPerKey?: true;
  /** Why the cost grows; such a row has no check. */
  readonly reason?: string;
}

const sizes = [1, 10, 100];
const timesMax = 1.2;
const warmSeconds = 1;
const hundred = { connections: 20, clients: 100 };
const streams = { kind: 'keepAlive', connections: 16, clients: 16, window: 64 } as const;
const bytesCost = 'each byte is copied and summed';

const byKeys = (name: string, kind: Part['kind']): Growing => ({
  name: `${name}, 1,000 keys`,
  shape: (times) => ({ kind, ...hundred, keys: 1_000 * times }),
});
const byLeases = (name: string, shape: Shape): Growing => ({
  name: `${name}, 1,000 leases`,
  shape: (times) => ({ ...shape, leases: 1_000 * times }),
});
const byClients = (name: string, kind: Part['kind']): Growing => ({
  name: `${name}, 100 clients`,
  shape: (times) => ({ kind, connections: 20 * times, clients: 100 * times }),
});
const byBytes = (name: string, kind: Part['kind']): Growing => ({
  name: `${name}, values of 256 B`,
  shape: (times) => ({ kind, ...hundred, valueBytes: 256 * times }),
  reason: bytesCost,
});

const rows: readonly Growing[] = [
  byClients('grant', 'grant'),
  byKeys('put', 'putLease'),
  byClients('put', 'putLease'),
  byBytes('put', 'putLease'),
  byLeases('lock txn', { kind: 'lock', ...hundred }),
  byClients('lock txn', 'lock'),
  byLeases('time to live', { kind: 'timeToLive', ...hundred }),
  byKeys('range', 'range'),
  byClients('range', 'range'),
  byBytes('range', 'range'),
  byLeases('keep-alive', streams),
  byClients('keep-alive', 'keepAlive'),
  byClients('keep-alive on a stream each', 'keepAliveOnce'),
  {
    name: 'watch event, 100 watchers',
    shape: (times) => ({ kind: 'watch', connections: 20, clients: 10, watchers: 100 * times }),
  },
  {
    name: 'key of a list, 1,000 keys',
    shape: (times) => ({ kind: 'list', connections: 4, clients: 4, keys: 1_000 * times }),
    isPerKey: true,
  },
];

export async function growth(seconds: number, found: (row: Row) => void): Promise<void> {
  const load = new LoadProcess();
  try {
    for (const row of rows) found(rowOf(row, await costsOf(load, row, seconds)));
  } finally {
    load.end();
  }
}

/** CPU µs of an operation for each size. Sizes ascend, as what a load prepares stays. */
function costsOf(load: LoadProcess, { name, shape, isPerKey }: Growing, seconds: number): Promise<readonly number[]> {
  return onFreshClusters(['leasehold'], async (clusters) => {
    const costs: number[] = [];
    for (const cluster of clusters.values()) {
      // The first round warms up the members' compilers.
      for (const times of [1, ...sizes]) {
        progress(`${name} × ${times}`, false);
        const place = { endpoints: [await leaderOf(cluster)], pids: cluster.pids };
        const seen = await load.measure({ ...shape(times), ...place, warmSeconds, seconds });
        if (seen.errors > 0) throw new Error(`${name} × ${times}: ${seen.errors} calls failed: ${seen.firstError}`);
        costs.push((seen.memberCpuSeconds * 1e6) / seen.operations / (isPerKey ? (shape(times).keys ?? 1) : 1));
      }
    }
    return costs.slice(1);
  });
}

function rowOf({ name, reason }: Growing, costs: readonly number[]): Row {
  const seen = Math.max(...costs) / (costs[0] as number);
  const flat = {
    name: `no size takes more than ${timesMax} times the CPU of the usual one`,
    ok: seen <= timesMax,
    seen,
  };
  return {
    road: `growth: ${name}${reason === undefined ? '' : ` (${reason})`}`,
    figures: Object.fromEntries(sizes.map((times, at) => [`cpuMicros_times${times}`, costs[at] as number])),
    checks: reason === undefined ? [flat] : [],
  };
}
