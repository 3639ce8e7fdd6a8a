/**
 * One round of `npm run bench -- locks`: takes locks through one library, and prints the rate and the median duration
 * as JSON. Each library is called as its README shows. Exits with 1 if a lock has two holders, or a token does not rise.
 */
import { Agent, request } from 'node:http';
import { createRequire } from 'node:module';
import { setImmediate as nextIteration, setTimeout as sleep } from 'node:timers/promises';

const load = JSON.parse(process.argv[2]);
const { system, endpoints, packages, prefix, clients, callers, isOneName, pauseMs, millis } = load;
const requireOwn = createRequire(import.meta.url);
const requirePeer = (name) => createRequire(`${packages}/`)(name);
const agent = new Agent({ keepAlive: true });
let nextEndpoint = 0;

/** Returns a function that posts JSON to the next member, so that no result depends on which one leads. */
function nextMember() {
  const endpoint = endpoints[nextEndpoint++ % endpoints.length];
  return (path, message) =>
    new Promise((resolve, reject) => {
      const call = request(`http://${endpoint}${path}`, { method: 'POST', agent }, (response) => {
        let text = '';
        response.on('data', (chunk) => (text += chunk));
        response.on('end', () => (response.statusCode === 200 ? resolve(JSON.parse(text)) : reject(new Error(text))));
      });
      call.on('error', reject).end(JSON.stringify(message));
    });
}

/** Each creates a client, and returns a function that gives a caller its way to run a callback under a lock. */
const connectors = {
  leasehold() {
    const client = new (requireOwn('leasehold/client').Client)({ endpoints });
    return () => (name, body) => client.lock(name, ({ token }) => body(token));
  },
  'leasehold HTTP'() {
    return () => async (name, body) => {
      const post = nextMember();
      const { id, token } = await post('/v1/locks/acquire', { name, ttl: '15s', wait: '1m' });
      await body(BigInt(token));
      await post('/v1/locks/release', { id });
    };
  },
  // The fewest calls that give a lock with its own lease and a token.
  'etcd gateway'() {
    return () => async (name, body) => {
      const post = nextMember();
      const { ID } = await post('/v3/lease/grant', { TTL: 15 });
      const { key } = await post('/v3/lock/lock', { name: btoa(name), lease: ID });
      const { kvs } = await post('/v3/kv/range', { key });
      await body(BigInt(kvs[0].create_revision));
      await post('/v3/lease/revoke', { ID });
    };
  },
  etcd3() {
    const { Etcd3, EtcdLockFailedError } = requireOwn('etcd3');
    const client = new Etcd3({ hosts: endpoints });
    // Its lock does not wait.
    return () => async (name, body) => {
      for (;;) {
        try {
          return await client.lock(name).do(() => body());
        } catch (error) {
          if (!(error instanceof EtcdLockFailedError)) throw error;
        }
        await sleep(Math.random() * 10);
      }
    };
  },
  Redlock() {
    const [Redis, Redlock] = [requirePeer('ioredis'), requirePeer('redlock').default];
    const servers = endpoints.map((endpoint) => new Redis(endpoint));
    // The default delay of 200 ms would dominate the contended rows.
    const redlock = new Redlock(servers, { retryCount: -1, retryDelay: 5, retryJitter: 5 });
    return () => (name, body) => redlock.using([name], 15_000, () => body());
  },
  PostgreSQL() {
    // A lock belongs to a connection, so each caller needs its own.
    return async () => {
      const connection = new (requirePeer('pg').Client)(`postgres://bench@${endpoints[0]}/postgres`);
      await connection.connect();
      return async (name, body) => {
        await connection.query('SELECT pg_advisory_lock(hashtextextended($1, 0))', [name]);
        await body();
        await connection.query('SELECT pg_advisory_unlock(hashtextextended($1, 0))', [name]);
      };
    };
  },
};

const connected = Array.from({ length: clients }, connectors[system]);
const lockers = await Promise.all(Array.from({ length: callers }, (_, index) => connected[index % clients]()));
const held = new Set();
const tokens = new Map();
let durationsMs = [];
let serial = 0;

async function hold(name, token) {
  if (held.has(name)) throw new Error(`${name} has two holders`);
  if (token !== undefined && token <= tokens.get(name)) throw new Error(`the token ${token} of ${name} does not rise`);
  if (isOneName) tokens.set(name, token);
  held.add(name);
  await nextIteration();
  held.delete(name);
}

async function lockRepeatedly(withLock) {
  for (;;) {
    const name = isOneName ? prefix : `${prefix}-${serial++}`;
    const startMs = performance.now();
    await withLock(name, (token) => hold(name, token));
    durationsMs.push(performance.now() - startMs);
    if (pauseMs !== undefined) await sleep(pauseMs);
  }
}

// The warm-up is as long as the measurement. Callers are not awaited, because those of Redlock may never finish.
for (const withLock of lockers) void lockRepeatedly(withLock);
await sleep(millis);
durationsMs = [];
const startMs = performance.now();
await sleep(millis);
const rate = (1_000 * durationsMs.length) / (performance.now() - startMs);
const medianMs = durationsMs.sort((a, b) => a - b)[durationsMs.length >> 1];
process.stdout.write(JSON.stringify({ rate, medianMs }), () => process.exit(0));
