/**
 * A worker that shuts down gracefully. On SIGTERM it stops taking jobs, finishes the current one, releases its lock,
 * deregisters and exits. Note the single signal that cancels all waits, and the order of disposal.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { Client, LeaseError } from 'leasehold/client';

const help = `node examples/graceful-shutdown.ts [flags]
  Runs jobs under a lock shared by all workers. Stop it with SIGTERM or Ctrl-C.
  --endpoints HOST:PORT,…   members of the cluster (LEASEHOLD_ENDPOINTS, or 127.0.0.1:2379)
  --name NAME               name of this worker (its process id)
  --job MS                  how long a job takes (1000)
  --ttl DURATION            time until the lease of a crashed worker expires (30s)`;

const flags = {
  endpoints: { type: 'string', default: process.env['LEASEHOLD_ENDPOINTS'] || '127.0.0.1:2379' },
  name: { type: 'string', default: String(process.pid) },
  job: { type: 'string', default: '1000' },
  ttl: { type: 'string', default: '30s' },
  help: { type: 'boolean', default: false },
} as const;

/** Longer than any job, but shorter than the platform's grace period before SIGKILL. */
const shutdownMsMax = 10_000;

async function main(): Promise<void> {
  const { values } = parseArgs({ options: flags });
  if (values.help) {
    console.log(help);
    return;
  }
  const { name, ttl } = values;
  const stop = new AbortController();
  for (const signal of ['SIGINT', 'SIGTERM'] as const) {
    process.once(signal, () => {
      console.log(`${name} is shutting down`);
      stop.abort();
      // Exit even if something hangs; the lease then expires after its TTL. This timer does not keep the process alive.
      setTimeout(() => process.exit(1), shutdownMsMax).unref();
    });
  }

  await using client = new Client({ endpoints: values.endpoints.split(',') });
  // One lease covers everything. Disposal runs in reverse order: the lock, the registration, the session, the client.
  await using session = await client.session({ ttl });
  await using _registration = await client.register(`workers/${name}`, 'at work', { session });
  console.log(`${name} is ready`);

  while (!stop.signal.aborted) {
    try {
      await client.lock('jobs', { session, signal: stop.signal }, async ({ token, signal }) => {
        console.log(`${name} begins job ${token}`);
        // A job is aborted only if its lock is lost. On shutdown it runs to completion.
        await sleep(Number(values.job), undefined, { signal });
        console.log(`${name} finished job ${token}`);
      });
    } catch (error) {
      if (stop.signal.aborted) break;
      const code = error instanceof LeaseError ? error.code : 'aborted';
      console.log(`${name} lost a job: ${code}`);
      if (!session.held()) throw error;
    }
  }
  console.log(`${name} leaves`);
}

await main();
