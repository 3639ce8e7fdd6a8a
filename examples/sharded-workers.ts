/**
 * Workers share 16 shards, and rebalance them when one joins or leaves. Every worker computes the same assignment from
 * the list of workers. They may briefly disagree about that list, so a lock per shard ensures that no shard has two
 * owners.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { Client, LeaseError } from 'leasehold/client';

const help = `node --import tsx examples/sharded-workers.ts [flags]
  Start and stop several instances, and see the result with: leasectl locks shard/
  --endpoints HOST:PORT,…   members of the cluster (127.0.0.1:2379)
  --name NAME               unique name of this instance (its process id)
  --ttl DURATION            time until the shards of a dead worker move (5s)`;

const flags = {
  endpoints: { type: 'string', default: '127.0.0.1:2379' },
  name: { type: 'string', default: String(process.pid) },
  ttl: { type: 'string', default: '5s' },
  help: { type: 'boolean', default: false },
} as const;

const shardCount = 16;

async function main(): Promise<void> {
  const { values } = parseArgs({ options: flags });
  if (values.help) return console.log(help);
  const { name, ttl } = values;
  const stop = new AbortController();
  for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => stop.abort());
  await using client = new Client({ endpoints: values.endpoints.split(','), label: name });
  const registry = client.registry({ ttl });
  await using _registration = await registry.register('shard-workers', { addr: name });

  const assigned = new Map<number, AbortController>();
  const tasks = new Set<Promise<unknown>>();
  for await (const workers of registry.watch('shard-workers', { signal: stop.signal })) {
    for (let shard = 0; shard < shardCount; shard++) {
      // The list is sorted, and each worker gets an equal range of shards.
      if (workers[Math.floor((shard * workers.length) / shardCount)]?.addr !== name) {
        assigned.get(shard)?.abort();
        assigned.delete(shard);
      } else if (!assigned.has(shard)) {
        const assignment = new AbortController();
        assigned.set(shard, assignment);
        const task: Promise<unknown> = own(client, shard, ttl, assignment.signal).then(() => tasks.delete(task));
        tasks.add(task);
      }
    }
  }
  for (const assignment of assigned.values()) assignment.abort();
  await Promise.all(tasks);
}

/** Works on a shard until `signal` aborts. Waits until the previous owner has stopped, and takes a lost lock again. */
async function own(client: Client, shard: number, ttl: string, signal: AbortSignal): Promise<void> {
  while (!signal.aborted) {
    try {
      await client.lock(`shard/${shard}`, { ttl, signal }, async (held) => {
        console.log(`${new Date().toISOString()} starts shard ${shard} with token ${held.token}`);
        while (held.held() && !signal.aborted) await sleep(100); // one batch of work
        console.log(`${new Date().toISOString()} stops shard ${shard}`);
      });
    } catch (error) {
      if (!(error instanceof LeaseError && ['cancelled', 'lease_lost', 'not_held'].includes(error.code))) throw error;
    }
  }
}

await main();
