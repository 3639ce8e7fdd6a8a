/**
 * Exercises the library repeatedly and reports the resources that remain. It takes its options as a JSON argument and
 * prints one line of JSON.
 */
import { createHook } from 'node:async_hooks';
import { getEventListeners } from 'node:events';
import { Client, LeaseError } from '../../src/client/client.ts';

interface Options {
  readonly endpoints: readonly string[];
  readonly cycles: number;
}

type Counts = Readonly<Record<string, number>>;

export interface LeakReport {
  /** Resources that keep the process alive, before the first client and after the last. */
  readonly resourcesBefore: Counts;
  readonly resourcesAfter: Counts;
  readonly handlesBefore: number;
  readonly handlesAfter: number;
  /** Pending timers, including unreferenced ones. */
  readonly timersBefore: number;
  readonly timersAfter: number;
  /** The heap size after garbage collection, sampled after each tenth of the cycles. */
  readonly heapMib: readonly number[];
  /** Listeners on the shared signal, and on the lease and session of a long-lived client. */
  readonly listeners: Counts;
  /** Results by scenario and error code, so that the test can verify that the scenarios ran. */
  readonly outcomes: Counts;
  readonly unhandled: readonly string[];
}

const inFlight = 10;
const ttl = '2s';
const { endpoints, cycles } = JSON.parse(process.argv[2] ?? '') as Options;
const unreachable = process.argv[3] === 'unreachable';

const timers = new Set<number>();
createHook({
  init: (id, type) => {
    if (type === 'Timeout') timers.add(id);
  },
  destroy: (id) => {
    timers.delete(id);
  },
}).enable();

const unhandled: string[] = [];
process.on('unhandledRejection', (reason) => unhandled.push((reason as Error)?.stack ?? String(reason)));
process.on('warning', (warning) => unhandled.push(String(warning)));

const outcomes: Record<string, number> = {};
const count = (name: string): void => {
  outcomes[name] = (outcomes[name] ?? 0) + 1;
};

/** A signal that outlives every object that uses it. */
const { signal } = new AbortController();
const timeout = unreachable ? 60 : 20_000;
const settings = { signal, timeout } as const;

const gc = (globalThis as unknown as { gc(): void }).gc;
const tick = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

/** Counts the outcome of a step. Rethrows anything but a `LeaseError`. */
async function recordOutcome(name: string, step: () => PromiseLike<unknown>): Promise<void> {
  try {
    await step();
    count(`${name} ok`);
  } catch (error) {
    if (!(error instanceof LeaseError)) throw error;
    count(`${name} ${error.code}`);
  }
}

/** Each scenario runs on short-lived clients and on a long-lived one. `n` makes names unique. */
const scenarios: readonly (readonly [name: string, run: (client: Client, n: number) => Promise<unknown>])[] = [
  ['nothing', () => Promise.resolve()],
  ['lease closed', async (client) => (await client.lease({ ttl, ...settings })).close()],
  [
    'lease with listeners revoked',
    async (client) => {
      const lease = await client.lease({ ttl, ...settings });
      lease.addEventListener('lost', () => count('lost event'));
      lease.signal.addEventListener('abort', () => count('lease signal aborted'));
      await lease.revoke(settings);
    },
  ],
  ['lease left to the client', (client) => client.lease({ ttl, ...settings })],
  [
    'watch read and closed',
    async (client, n) => {
      const watch = client.watch(`w${n}`, { signal });
      await watch.started();
      await client.put(`w${n}`, 'v', settings);
      for await (const _ of watch) break;
    },
  ],
  ['watch closed at once', async (client, n) => client.watch(`w${n}`, { signal }).close()],
  ['watch left to the client', async (client, n) => void client.watch(`w${n}`, { signal })],
  ['view closed', async (client, n) => (await client.view({ prefix: `w${n}` }, undefined, settings)).close()],
  ['lock released', (client, n) => client.lock(`l${n}`, { ttl, ...settings }, () => count('under the lock'))],
  ['lock left to the client', (client, n) => client.lock(`l${n}`, { ttl, ...settings })],
  [
    'lock wait cancelled',
    async (client, n) => {
      await using _ = await client.lock(`l${n}`, { ttl, ...settings });
      const stop = new AbortController();
      const waiting = client.lock(`l${n}`, { ttl, signal: stop.signal });
      // It may reject before it is awaited below.
      waiting.catch(() => {});
      await tick();
      stop.abort();
      await waiting;
    },
  ],
  [
    'election won and left',
    async (client, n) => {
      for await (const term of client.election(`e${n}`, { ttl }).campaign('me', { signal })) {
        if (term.held()) break;
      }
    },
  ],
  [
    'session closed',
    async (client, n) => {
      const session = await client.session({ ttl, ...settings });
      session.signal.addEventListener('abort', () => count('session signal aborted'));
      await client.tryLock(`s${n}`, { session, ...settings });
      await session.close(settings);
    },
  ],
  ['registration closed', async (client, n) => (await client.register(`r${n}`, 'v', { ttl, ...settings })).close()],
  [
    'keepAlive left and revoked',
    async (client) => {
      const { id } = await client.grant(ttl, settings);
      for await (const _ of client.keepAlive(id, settings)) break;
      await client.keepAliveOnce(id, settings);
      await client.revoke(id, settings);
    },
  ],
  [
    'keepAlive left to the client',
    async (client) => {
      const { id } = await client.grant(ttl, settings);
      void recordOutcome('keepAlive left', async () => {
        for await (const _ of client.keepAlive(id, settings));
      });
    },
  ],
  [
    'keepAlive of no lease',
    async (client, n) => {
      for await (const _ of client.keepAlive(BigInt(n + 1), settings)) break;
    },
  ],
];

/** Scenarios that wait indefinitely without a member, and are ended by closing the client. */
const unbounded = new Set(['watch read and closed', 'election won and left', 'lock wait cancelled']);

async function cycle(n: number, shared: Client | undefined): Promise<void> {
  const [name, scenario] = scenarios[n % scenarios.length] as (typeof scenarios)[number];
  const round = Math.floor(n / scenarios.length) % 4;
  if (round === 3 && shared !== undefined && !name.endsWith('left to the client')) {
    await recordOutcome(name, () => scenario(shared, n));
    return;
  }
  const client = new Client({
    endpoints,
    prefer: round === 0 ? 'leader' : 'any',
    discover: round === 0 && !unreachable,
  });
  // In one of four rounds, the client is closed in the middle of the scenario.
  const running = recordOutcome(round === 1 ? `${name}, cut short` : name, () => scenario(client, n));
  if (round === 1 || (unreachable && unbounded.has(name))) for (let ticks = n % 23; ticks >= 0; ticks--) await tick();
  else await running;
  await client.close();
  await running;
}

function countResources(): Counts {
  const found: Record<string, number> = {};
  for (const kind of process.getActiveResourcesInfo()) found[kind] = (found[kind] ?? 0) + 1;
  return found;
}

const handles = (): number => (process as unknown as { _getActiveHandles(): unknown[] })._getActiveHandles().length;

/** Waits, for a bounded time, until resource counts are back at their initial values. */
async function waitForCleanup(before: Counts, timersBefore: number): Promise<void> {
  const endMs = performance.now() + 10_000;
  const hasLeftovers = (): boolean =>
    timers.size > timersBefore || Object.entries(countResources()).some(([kind, left]) => left > (before[kind] ?? 0));
  while (hasLeftovers() && performance.now() < endMs) await tick();
}

async function main(): Promise<LeakReport> {
  await tick();
  const resourcesBefore = countResources();
  const handlesBefore = handles();
  const timersBefore = timers.size;
  const shared = unreachable ? undefined : new Client({ endpoints });
  const session = await shared?.session({ ttl: '60s' });
  const lease = await shared?.lease({ ttl: '60s' });
  const heapMib: number[] = [];
  let n = 0;
  for (let tenth = 1; tenth <= 10; tenth++) {
    const worker = async (): Promise<void> => {
      while (n < (cycles * tenth) / 10) {
        const index = n++;
        await cycle(index, shared);
        if (session !== undefined && index % 5 === 0) {
          await recordOutcome('lock in the session', () =>
            (shared as Client).lock(`x${index}`, { session }, () => undefined),
          );
        }
      }
    };
    await Promise.all(Array.from({ length: inFlight }, worker));
    // Let the sockets finish closing.
    for (let ticks = 0; ticks < 200; ticks++) await tick();
    gc();
    await tick();
    gc();
    heapMib.push(process.memoryUsage().heapUsed / 2 ** 20);
  }
  const listeners = {
    leaseLost: lease === undefined ? 0 : getEventListeners(lease, 'lost').length,
    leaseSignal: lease === undefined ? 0 : getEventListeners(lease.signal, 'abort').length,
    sessionLost: session === undefined ? 0 : getEventListeners(session.lease, 'lost').length,
    sessionSignal: session === undefined ? 0 : getEventListeners(session.signal, 'abort').length,
  };
  await lease?.close();
  await session?.close();
  await shared?.close();
  await waitForCleanup(resourcesBefore, timersBefore);
  const onSignal = getEventListeners(signal, 'abort').length;
  return {
    ...{
      resourcesBefore,
      handlesBefore,
      timersBefore,
      heapMib,
      listeners: { ...listeners, onSignal },
      outcomes,
      unhandled,
    },
    ...{ resourcesAfter: countResources(), handlesAfter: handles(), timersAfter: timers.size },
  };
}

process.stdout.write(`${JSON.stringify(await main())}\n`);
