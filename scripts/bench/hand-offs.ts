/** Counts what a client sends and receives while a queue of waiters for one lock drains. */
import { Client, type ClientOptions, type Held, type LockOptions } from '../../src/client/client.ts';
import { type Clock, sleep } from '../../src/client/clock.ts';
import type { Connect } from '../../src/client/transport/channel.ts';
import { decodeWatchResponse } from '../../src/client/watch/causes.ts';

const name = 'bench/waiters';

export type Workload = (client: Client, options: LockOptions, index: number) => Promise<Held>;

export const workloads: Readonly<Record<string, Workload>> = {
  lock: (client, options) => client.lock(name, options),
  'semaphore, limit 3': (client, options) => client.semaphore(name, { ...options, limit: 3 }),
  'semaphore, limit 20': (client, options) => client.semaphore(name, { ...options, limit: 20 }),
  '4 readers per writer': (client, options, index) =>
    index % 5 === 4 ? client.lock(name, options) : client.readLock(name, options),
};

export interface Traffic {
  /** Unary calls, including the release. */
  calls: number;
  /** Watches that were created. */
  watches: number;
  /** Watch events that were received. */
  events: number;
}

type Connection = ClientOptions & { readonly connect: Connect; readonly clock: Clock };

/**
 * Average traffic per waiter, from the first release until the last. Waiters share a connection and a session, and
 * nothing else.
 */
export async function trafficPerHandOff(connection: Connection, workload: Workload, count: number): Promise<Traffic> {
  const { clock } = connection;
  const traffic = { calls: 0, watches: 0, events: 0 };
  await using client = new Client({ ...connection, timeout: '1m', connect: countTraffic(connection.connect, traffic) });
  await using session = await client.session({ ttl: '5m' });
  const gate = await client.lock(name, { session });
  let releases = Promise.resolve();
  const hold = async (index: number): Promise<void> => {
    const held = await workload(client, { session }, index);
    // One release at a time, so that no waiter saves calls by seeing several at once.
    releases = releases.then(() => sleep(clock, 5)).then(() => held.release());
    await releases;
  };
  const drained = Promise.all(Array.from({ length: count }, (_, index) => hold(index)));
  // Waits until every waiter has joined the queue, read its position and created its watches.
  for (let watches = 0; traffic.calls < 2 * count + 2 || traffic.watches < count || watches !== traffic.watches; ) {
    ({ watches } = traffic);
    await Promise.race([sleep(clock, 1_000), drained]);
  }
  Object.assign(traffic, { calls: 0, watches: 0, events: 0 });
  await Promise.all([gate.release(), drained]);
  return { calls: traffic.calls / count, watches: traffic.watches / count, events: traffic.events / count };
}

function countTraffic(connect: Connect, traffic: Traffic): Connect {
  const countResponse = (bytes: Uint8Array): void => {
    const { created, events } = decodeWatchResponse(bytes);
    traffic.watches += Number(created);
    traffic.events += events.length;
  };
  return (endpoint) => {
    const channel = connect(endpoint);
    return {
      endpoint,
      ready: (...args) => channel.ready(...args),
      close: () => channel.close(),
      unary: (...args) => channel.unary(...args).finally(() => traffic.calls++),
      stream: (path, metadata, sink) =>
        channel.stream(path, metadata, {
          end: (failure) => sink.end(failure),
          message: (bytes) => {
            if (path.includes('Watch')) countResponse(bytes);
            sink.message(bytes);
          },
        }),
    };
  };
}
