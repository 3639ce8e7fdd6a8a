/** A semaphore lets at most three workers run at once, however many processes and hosts start them. */
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { Client } from 'leasehold/client';

const help = `node examples/three-workers.ts [flags]
  --endpoints HOST:PORT,…   members of the cluster (LEASEHOLD_ENDPOINTS, or 127.0.0.1:2379)
  --workers N               workers in this process (8)
  --work MS                 how long each one works (1000)`;

const { values } = parseArgs({
  options: {
    endpoints: { type: 'string', default: process.env['LEASEHOLD_ENDPOINTS'] || '127.0.0.1:2379' },
    workers: { type: 'string', default: '8' },
    work: { type: 'string', default: '1000' },
    help: { type: 'boolean', default: false },
  },
});

function work(client: Client, id: number): Promise<void> {
  return client.semaphore('encoders', { limit: 3 }, async ({ signal }) => {
    console.log(`worker ${id} started`);
    // The signal cancels the work if the permit is lost.
    await sleep(Number(values.work), undefined, { signal });
    console.log(`worker ${id} finished`);
  });
}

if (values.help) console.log(help);
else {
  await using client = new Client({ endpoints: values.endpoints.split(',') });
  await Promise.all(Array.from({ length: Number(values.workers) }, (_, index) => work(client, index + 1)));
}
