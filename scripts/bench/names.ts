/** `npm run bench -- names`: the time of a free lock that has other keys under its name. */
import { median } from '../../src/base/quantile.ts';
import { Client } from '../../src/client/client.ts';
import { withLeasehold } from './clusters.ts';
import type { Benchmark } from './options.ts';
import { machineLine, progress, type Row, table } from './report.ts';

const rounds = 21;
const keysPerTxn = 100;

export const names: Benchmark = {
  summary: 'a free lock beside up to 100,000 keys under its name',
  defaults: { endpoint: '' },
  run: ({ endpoint }) =>
    endpoint === '' ? withLeasehold(1, ({ endpoints }) => measure(endpoints)) : measure([endpoint]),
};

async function measure(endpoints: readonly string[]): Promise<string> {
  await using client = new Client({ endpoints, namespace: 'bench-names/' });
  const calls = [
    () => client.lock('invoice', () => {}),
    () => client.tryLock('invoice', () => {}),
    () => client.election('invoice').leader(),
  ];
  const rows: Row[] = [];
  let stored = 0;
  for (const count of [0, 100, 10_000, 100_000]) {
    progress(`${count} keys`);
    for (; stored < count; stored += keysPerTxn) await store(client, stored);
    const medians: number[] = [];
    for (const call of calls) medians.push(await medianMs(call));
    rows.push([count, ...medians]);
  }
  await client.delete({ all: true }, { withLocks: true });
  return table(['Other keys', '`lock`, ms', '`tryLock`, ms', '`leader`, ms'], rows) + machineLine();
}

async function store(client: Client, first: number): Promise<void> {
  const keys = Array.from({ length: keysPerTxn }, (_, n) => `invoice/${first + n}/total`);
  await client
    .txn()
    .then((t) => keys.map((key) => t.put(key, '9.99')))
    .commit();
}

async function medianMs(call: () => Promise<unknown>): Promise<number> {
  const times: number[] = [];
  while (times.length < rounds) {
    const startMs = performance.now();
    await call();
    times.push(performance.now() - startMs);
  }
  return median(times);
}
