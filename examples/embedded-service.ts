/**
 * A service that needs nothing else deployed: each of its three instances starts one member, and one instance at a time
 * does the work.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { type Client, type Held, LeaseError } from 'leasehold/client';
import { startMember } from 'leasehold/server';

const help = `node examples/embedded-service.ts --name a|b|c [flags]
  Start all three and kill the one that works: another takes over. Start it again, and it rejoins.
  --peers NAME=HOST:PORT,…  all instances (a, b and c on 127.0.0.1:2381 to 2383); beyond loopback, http://HOST:PORT
  --data DIRECTORY          holds a directory for each instance (data/embedded-service)
  --ttl DURATION            time until a dead instance is replaced (5s)`;

const flags = {
  name: { type: 'string' },
  peers: { type: 'string', default: 'a=127.0.0.1:2381,b=127.0.0.1:2382,c=127.0.0.1:2383' },
  data: { type: 'string', default: 'data/embedded-service' },
  ttl: { type: 'string', default: '5s' },
  help: { type: 'boolean', default: false },
} as const;

async function main(): Promise<void> {
  const { values } = parseArgs({ options: flags });
  const { name, ttl } = values;
  if (values.help || name === undefined) return console.log(help);
  const peers = Object.fromEntries(values.peers.split(',').map((peer) => peer.split('=')));

  console.log(`${name} waits for its peers`);
  await using member = await startMember({
    name,
    peers,
    dataDir: `${values.data}/${name}`,
    timeout: Number.POSITIVE_INFINITY,
  });
  console.log(`${name} has joined; its console is at ${member.endpoints[0]}/console`);

  const stop = new AbortController();
  for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => stop.abort());
  // The supervisor of this process restarts both.
  member.addEventListener('failed', () => {
    process.exitCode = 1;
    stop.abort();
  });

  const client = member.client({ label: name });
  while (!stop.signal.aborted) {
    try {
      await client.lock('worker', { ttl, signal: stop.signal }, (held) => work(client, held, stop.signal));
    } catch (error) {
      if (!(error instanceof LeaseError)) throw error;
      if (!stop.signal.aborted) console.log(`${name} tries again: ${error.message}`);
      await sleep(500);
    }
  }
}

/** Counts in the cluster, so that the next holder continues where this one stopped. */
async function work(client: Client, held: Held, stop: AbortSignal): Promise<void> {
  while (held.held() && !stop.aborted) {
    const step = Number((await client.get('steps'))?.text ?? 0) + 1;
    const { succeeded } = await client
      .txn()
      .if(held.guard)
      .then((t) => t.put('steps', String(step)))
      .commit();
    if (succeeded) console.log(`step ${step} with token ${held.token}`);
    await sleep(500);
  }
}

await main();
