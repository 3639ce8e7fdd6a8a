/** `npm run bench -- waiters`: checks that the calls per hand-off of a lock do not grow with the number of waiters. */
import { systemClock } from '../../src/client/clock.ts';
import { grpcConnect } from '../../src/client/transport/grpc-channel.ts';
import { withLeasehold } from './clusters.ts';
import { trafficPerHandOff, workloads } from './hand-offs.ts';
import type { Benchmark } from './options.ts';
import { progress, type Row, table } from './report.ts';

export const waiters: Benchmark = {
  summary: 'requests, watches and events per lock hand-off with up to 1,000 waiters',
  defaults: { endpoint: '' },
  run: ({ endpoint }) =>
    endpoint === '' ? withLeasehold(1, ({ endpoints }) => measure(endpoints)) : measure([endpoint]),
};

async function measure(endpoints: readonly string[]): Promise<string> {
  const connection = { endpoints, clock: systemClock, connect: grpcConnect({ pingMs: 60_000 }) };
  const rows: Row[] = [];
  for (const [label, workload] of Object.entries(workloads)) {
    for (const [waiters, clients] of [
      [100, 1],
      [1_000, 1],
      [100, 100],
      [400, 400],
    ] as const) {
      progress(`${label}, ${waiters} waiters in ${clients} clients`);
      const { calls, watches, events } = await trafficPerHandOff(connection, workload, { waiters, clients });
      rows.push([label, waiters, clients, calls, watches, events]);
    }
  }
  return table(['Per hand-off', 'Waiters', 'Clients', 'Calls', 'Watches', 'Events'], rows);
}
