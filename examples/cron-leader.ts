/**
 * Runs a periodic job on one of several machines, with no run repeated. Note the loop over terms, whose body stops when
 * its `signal` aborts, and the guard, which prevents a stale leader from recording a run.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { Client, LeaseError, type Term } from 'leasehold/client';

const help = `node examples/cron-leader.ts [flags]
  Start several instances and kill the leader: another one takes over.
  --endpoints HOST:PORT,…   members of the cluster (LEASEHOLD_ENDPOINTS, or 127.0.0.1:2379)
  --name NAME               name of this instance (its process id)
  --every MS                interval between runs (1000)
  --ttl DURATION            time until a dead leader is replaced (3s)`;

const flags = {
  endpoints: { type: 'string', default: process.env['LEASEHOLD_ENDPOINTS'] || '127.0.0.1:2379' },
  name: { type: 'string', default: String(process.pid) },
  every: { type: 'string', default: '1000' },
  ttl: { type: 'string', default: '3s' },
  help: { type: 'boolean', default: false },
} as const;

/** This key must not be under `cron/`, which holds the election's candidates. */
const counterKey = 'turns-of-cron';

async function main(): Promise<void> {
  const { values } = parseArgs({ options: flags });
  if (values.help) {
    console.log(help);
    return;
  }
  const { name, ttl } = values;
  const stop = new AbortController();
  for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => stop.abort());
  await using client = new Client({ endpoints: values.endpoints.split(',') });

  console.log(`${name} is a candidate`);
  // Each iteration is one term. Finishing the body resigns. Losing the term aborts `term.signal`, and the candidate
  // queues again.
  for await (const term of client.election('cron', { ttl }).campaign(name, { signal: stop.signal })) {
    console.log(`${name} leads, term ${term.token}`);
    await lead(client, term, name, Number(values.every));
    console.log(`${name} is no longer the leader`);
  }
}

async function lead(client: Client, term: Term, name: string, intervalMs: number): Promise<void> {
  const { signal } = term;
  while (!signal.aborted) {
    try {
      const counter = await client.get(counterKey, { signal });
      const run = Number(counter?.text ?? 0) + 1;
      // The run is recorded at most once, and only while this term is held.
      const { succeeded } = await client
        .txn()
        .if(term.guard, (c) => c.key(counterKey).modRevision.eq(counter?.modRevision ?? 0n))
        .then((t) => t.put(counterKey, String(run)))
        .commit({ signal });
      if (succeeded) console.log(`${name} starts run ${run}`);
    } catch (error) {
      // If the term was lost, the signal ends the loop. After a network error, the next attempt may succeed.
      if (!(error instanceof LeaseError)) throw error;
    }
    await sleep(intervalMs, undefined, { signal }).catch(() => {});
  }
}

await main();
