/** Workers share 16 shards with `client.partitions`, which rebalances them when one joins, leaves or dies. */
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { Client } from 'leasehold/client';

const help = `node examples/sharded-workers.ts [flags]
  Start and stop several instances, and see the result with: leasectl locks partitions:shards/
  --endpoints HOST:PORT,…   members of the cluster (LEASEHOLD_ENDPOINTS, or 127.0.0.1:2379)
  --name NAME               label of this instance (its process id)
  --ttl DURATION            time until the shards of a dead worker move (5s)`;

const flags = {
  endpoints: { type: 'string', default: process.env['LEASEHOLD_ENDPOINTS'] || '127.0.0.1:2379' },
  name: { type: 'string', default: String(process.pid) },
  ttl: { type: 'string', default: '5s' },
  help: { type: 'boolean', default: false },
} as const;

async function main(): Promise<void> {
  const { values } = parseArgs({ options: flags });
  if (values.help) return console.log(help);
  const { name, ttl } = values;
  const stopped = new Promise((resolve) => process.once('SIGINT', resolve).once('SIGTERM', resolve));
  await using client = new Client({ endpoints: values.endpoints.split(','), label: name });
  await using _shards = await client.partitions('shards', { count: 16, ttl }, async ({ partition, token, signal }) => {
    console.log(`${new Date().toISOString()} starts shard ${partition} with token ${token}`);
    while (!signal.aborted) await sleep(100); // one batch of work
    console.log(`${new Date().toISOString()} stops shard ${partition}`);
  });
  await stopped;
}

await main();
