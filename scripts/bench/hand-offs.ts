/** Counts what a client sends and receives while a queue of waiters for one lock drains. */
import { Client, type ClientOptions, type Held, type LockOptions } from '../../src/client/client.ts';
import { type Clock, sleep } from '../../src/client/clock.ts';
import type { Connect } from '../../src/client/transport/channel.ts';
import { decodeWatchResponse } from '../../src/client/watch/causes.ts';
import { calls } from '../../src/client/wire/calls.ts';
import { decode } from '../../src/client/wire/codec.ts';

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
  /** Calls, including the request and the release, but not the reads with which waiting clients check their watches. */
  calls: number;
  /** Watches that were created. */
  watches: number;
  /** Watch events that were received. */
  events: number;
}

type Connection = ClientOptions & { readonly connect: Connect; readonly clock: Clock };

/** Average traffic per waiter, from its request until its release. The waiters are spread evenly over the clients. */
export async function trafficPerHandOff(
  connection: Connection,
  workload: Workload,
  { waiters, clients: clientCount }: { readonly waiters: number; readonly clients: number },
): Promise<Traffic> {
  const { clock } = connection;
  const traffic = { calls: 0, watches: 0, events: 0 };
  const options = { ...connection, timeout: '1m', connect: countTraffic(connection.connect, traffic) } as const;
  const clients = Array.from({ length: clientCount }, () => new Client(options));
  await using gatekeeper = new Client(connection);
  try {
    const sessions = await Promise.all(clients.map((client) => client.session({ ttl: '5m' })));
    const gate = await gatekeeper.lock(name);
    traffic.calls = 0;
    let releases = Promise.resolve();
    const hold = async (index: number): Promise<void> => {
      const held = await workload(
        clients[index % clientCount] as Client,
        { session: sessions[index % clientCount] },
        index,
      );
      // One release at a time, so that no waiter saves calls by seeing several at once.
      releases = releases.then(() => sleep(clock, 10)).then(() => held.release());
      await releases;
    };
    const drained = Promise.all(Array.from({ length: waiters }, (_, index) => hold(index)));
    while ((await gatekeeper.count({ prefix: `${name}/` }, { withLocks: true })) <= waiters) {
      await Promise.race([sleep(clock, 100), drained]);
    }
    await Promise.all([gate.release(), drained]);
    return { calls: traffic.calls / waiters, watches: traffic.watches / waiters, events: traffic.events / waiters };
  } finally {
    await Promise.all(clients.map((client) => client.close()));
  }
}

/** Calls for which `isIgnored` returns true are not counted. */
export function countTraffic(connect: Connect, traffic: Traffic, isIgnored = isBlockerCheck): Connect {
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
      unary: (path, request, options) => {
        if (!isIgnored(path, request)) traffic.calls++;
        return channel.unary(path, request, options);
      },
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

/** These grow with the time spent waiting, and not with the hand-offs. */
function isBlockerCheck(path: string, request: Uint8Array): boolean {
  if (path !== calls.txn) return false;
  return decode('TxnRequest', request).success.every(({ requestRange }) => requestRange?.rangeEnd.length === 0);
}
