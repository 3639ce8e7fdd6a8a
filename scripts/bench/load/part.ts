/** One measurement: the kind of call, the members, the shape of the load, and the code that runs it. */
import type { PemFiles } from '../../../cluster/member-process.ts';
import { Connection } from './connection.ts';
import { listLoad } from './list-loop.ts';
import type { Load } from './loop.ts';
import { type Measured, Meter, type Told } from './meter.ts';
import { type Prepared, prepared } from './prepared.ts';
import { ShortStreams, Streams } from './stream-loops.ts';
import { ClosedLoop, FixedRate } from './unary-loops.ts';
import { watchLoad } from './watch-loop.ts';

export interface Part {
  readonly kind:
    | 'grant'
    | 'putLease'
    | 'putTtl'
    | 'lock'
    | 'revoke'
    | 'timeToLive'
    | 'range'
    | 'rangeSerializable'
    | 'list'
    | 'keepAlive'
    | 'keepAliveOnce'
    | 'watch';
  /** `host:port` of the members; connections spread over them. */
  readonly endpoints: readonly string[];
  readonly connections: number;
  /** What they show, if they speak TLS. */
  readonly tls?: PemFiles;
  /** Number of parallel callers; for `keepAlive` of streams, for `watch` of writers. */
  readonly clients: number;
  /** Pending requests per stream of `keepAlive`. */
  readonly window?: number;
  /** Calls per second, instead of clients that wait for answers. */
  readonly perSecond?: number;
  readonly watchers?: number;
  /** Leases to prepare; for `revoke` the maximum number of calls. */
  readonly leases?: number;
  /** Keys to put, read or list, and the size of their values. */
  readonly keys?: number;
  readonly valueBytes?: number;
  /** Warm-up before the measurement. */
  readonly warmSeconds: number;
  readonly seconds: number;
  /** Processes whose CPU time is counted. */
  readonly pids: readonly number[];
}

/** Minimum clients for a first warm-up, so that a new member's compilers finish before a small load. */
const warmClientsMin = 64;
const watchStreams = 10;
const silentWaitsMax = 300;
const waitMs = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));

/** Prepares, warms up and measures. Rejects if the preparation fails; errors of the load are counted. */
export async function measure(part: Part): Promise<Measured> {
  const connections = Array.from(
    { length: part.connections },
    (_, n) => new Connection(part.endpoints[n % part.endpoints.length] as string, { tls: part.tls }),
  );
  try {
    await Promise.all(connections.map(({ ready }) => ready));
    const meter = new Meter(part.pids.map((pid) => ({ pid })));
    const prefix = `bench/${process.pid.toString(36)}.${Math.round(performance.now()).toString(36)}/`;
    const asked = await prepared(part, connections, prefix);
    if (!['keepAlive', 'watch', 'list'].includes(part.kind) && part.clients < warmClientsMin) {
      const warm = loadOf({ ...part, kind: part.kind, clients: warmClientsMin }, meter, connections, asked);
      warm.start();
      await waitMs(part.warmSeconds * 1_000);
      await warm.stop();
    }
    const load =
      part.kind === 'watch'
        ? await watchLoad(meter, connections, Buffer.from(`${prefix}watched/`), {
            watchers: part.watchers ?? 1,
            streams: Math.min(watchStreams, part.watchers ?? 1),
            clients: part.clients,
          })
        : part.kind === 'list'
          ? await listLoad(meter, connections, prefix, part.keys, part.valueBytes)
          : loadOf(part, meter, connections, asked);
    load.start();
    await waitMs(part.warmSeconds * 1_000);
    meter.begin();
    await Promise.race([measuredLongEnough(meter, part.seconds), asked.spent]);
    meter.end();
    await load.stop();
    return meter.result();
  } finally {
    for (const connection of connections) connection.close();
  }
}

/** Extends the measurement until there is at least one answer. */
async function measuredLongEnough(meter: Meter, seconds: number): Promise<void> {
  await waitMs(seconds * 1_000);
  for (let waits = 0; meter.operations === 0 && meter.errors === 0 && waits < silentWaitsMax; waits++)
    await waitMs(100);
}

function loadOf(part: Part, meter: Told, connections: readonly Connection[], asked: Prepared): Load {
  if (part.kind === 'keepAlive') {
    const shape = { streams: part.clients, window: part.window ?? 1 };
    return new Streams(meter, connections, shape, asked.ofStream);
  }
  if (part.kind === 'keepAliveOnce') return new ShortStreams(meter, connections, part.clients, asked);
  if (part.perSecond !== undefined) return new FixedRate(meter, connections, part.perSecond, asked);
  return new ClosedLoop(meter, connections, part.clients, asked);
}
