/**
 * Protects writes to an external database with a lock and a fencing token. Note the token sent with each write, and the
 * single comparison in the database. A holder that was paused until it lost the lock detects that with `held()`. If it
 * skips the check, the database rejects its stale token.
 */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { parseArgs } from 'node:util';
import { Client } from 'leasehold/client';

const help = `node examples/fenced-lock.ts database|write [flags]
  database   keeps one value in memory; rejects writes with a token older than one it has seen
  write      acquires the lock, optionally pauses, and writes
  --database URL            write: URL of the database
  --endpoints HOST:PORT,…   write: members of the cluster (LEASEHOLD_ENDPOINTS, or 127.0.0.1:2379)
  --name NAME               write: the value to write (its process id)
  --ttl DURATION            write: time until the lock of a dead process expires (2s)
  --pause MS                write: pause while holding the lock, like a long garbage collection (0)
  --careless                write: skip the check that the lock is still held after the pause`;

const flags = {
  database: { type: 'string', default: '' },
  endpoints: { type: 'string', default: process.env['LEASEHOLD_ENDPOINTS'] || '127.0.0.1:2379' },
  name: { type: 'string', default: String(process.pid) },
  ttl: { type: 'string', default: '2s' },
  pause: { type: 'string', default: '0' },
  careless: { type: 'boolean', default: false },
  help: { type: 'boolean', default: false },
} as const;

type Flags = { readonly database: string; readonly name: string; readonly pause: string; readonly careless: boolean };

/** `PUT /?token=N` with the value as its body. */
async function database(stop: AbortSignal): Promise<void> {
  let value = '';
  let newest = 0n;
  const server = createServer(async (request, response) => {
    let body = '';
    for await (const chunk of request) body += chunk;
    if (request.method === 'PUT') {
      const token = BigInt(new URL(request.url ?? '', 'http://localhost').searchParams.get('token') ?? 0);
      // This comparison is the fence. It needs no clock, only the greatest token seen so far.
      if (token < newest) return void response.writeHead(409).end(`token ${token} is older than ${newest}`);
      newest = token;
      value = body;
    }
    response.end(value);
  });
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  console.log(`the database is at http://127.0.0.1:${(server.address() as AddressInfo).port}`);
  await once(stop, 'abort');
  server.close();
  server.closeAllConnections();
}

async function write(client: Client, ttl: string, { database: url, name, pause, careless }: Flags): Promise<void> {
  await using held = await client.lock('account', { ttl, timeout: '1m' });
  console.log(`${name} holds the lock, token ${held.token}`);
  if (Number(pause) > 0) blockEventLoop(Number(pause));
  // `held()` checks the clocks, so it is correct after any pause. A flag set by an abort listener would still be stale
  // here.
  if (!held.held() && !careless) {
    console.log(`${name} has lost the lock, and writes nothing`);
    return;
  }
  const response = await fetch(`${url}/?token=${held.token}`, { method: 'PUT', body: name });
  console.log(response.ok ? `${name} wrote` : `${name} is rejected: ${await response.text()}`);
}

/** While blocked, no timer fires and no message is received. */
function blockEventLoop(ms: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
}

async function main(): Promise<void> {
  const { values, positionals } = parseArgs({ options: flags, allowPositionals: true });
  const [role] = positionals;
  if (values.help || (role !== 'database' && role !== 'write')) {
    console.log(help);
    process.exitCode = values.help ? 0 : 2;
    return;
  }
  if (role === 'database') {
    const stop = new AbortController();
    for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => stop.abort());
    await database(stop.signal);
    return;
  }
  await using client = new Client({ endpoints: values.endpoints.split(',') });
  await write(client, values.ttl, values);
}

await main();
