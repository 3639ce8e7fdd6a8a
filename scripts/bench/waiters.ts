/** `npm run bench -- waiters`: checks that the calls per hand-off of a lock do not grow with the number of waiters. */
import { ProcessCluster } from '../../cluster/cluster.ts';
import { systemClock } from '../../src/client/clock.ts';
import { grpcConnect } from '../../src/client/transport/grpc-channel.ts';
import { trafficPerHandOff, workloads } from './hand-offs.ts';

/** A release, and at most two reads by the waiter. */
const callsMax = 3;

export const waitersHelp = `Usage: npm run bench -- waiters [--endpoint=HOST:PORT]

Queues 100 and then 1,000 waiters for each kind of lock, and counts calls, new watches and watch events per hand-off while the queue
drains. Exits with 1 if a hand-off takes more than ${callsMax} calls on average.

  --endpoint=HOST:PORT   use this server, which may be etcd, instead of starting a member
`;

interface Options {
  readonly endpoint: string | undefined;
}

export function waitersArguments(
  args: readonly string[],
): Options | { readonly help: true } | { readonly mistake: string } {
  if (args.includes('--help')) return { help: true };
  const unknown = args.find((arg) => !/^--endpoint=./.test(arg));
  return unknown === undefined ? { endpoint: args.at(-1)?.split('=')[1] } : { mistake: `unknown argument ${unknown}` };
}

export async function waiters({ endpoint }: Options): Promise<boolean> {
  if (endpoint !== undefined) return await measure([endpoint]);
  const cluster = await ProcessCluster.start({ members: 1, proxied: false });
  try {
    await cluster.ready();
    return await measure(cluster.endpoints);
  } finally {
    await cluster.stop();
  }
}

async function measure(endpoints: readonly string[]): Promise<boolean> {
  const connection = { endpoints, clock: systemClock, connect: grpcConnect({ pingMs: 60_000 }) };
  let passed = true;
  printRow('per hand-off', ['waiters', 'calls', 'watches', 'events']);
  for (const [label, workload] of Object.entries(workloads)) {
    for (const count of [100, 1_000]) {
      const { calls, watches, events } = await trafficPerHandOff(connection, workload, count);
      printRow(label, [String(count), ...[calls, watches, events].map((value) => value.toFixed(2))]);
      passed &&= calls <= callsMax;
    }
  }
  return passed;
}

function printRow(label: string, cells: readonly string[]): void {
  process.stdout.write(`${label.padEnd(22)}${cells.map((cell) => cell.padStart(9)).join('')}\n`);
}
