/** One measurement: the kind of call, the members, the shape of the load, and the code that runs it. */
import { Connection } from './connection.ts';
import type { Load } from './loop.ts';
import { type Measured, Meter, type Told } from './meter.ts';
import { type LoadKind, type Prepared, prepared } from './prepared.ts';
import { Streams } from './stream-loops.ts';
import { ClosedLoop } from './unary-loops.ts';
import { watchLoad } from './watch-loop.ts';

export interface Part {
  readonly kind: LoadKind;
  /** `host:port` of the members; connections spread over them. */
  readonly endpoints: readonly string[];
  readonly connections: number;
  /** Number of parallel callers; for `keepAlive` of streams, for `watch` of writers. */
  readonly clients: number;
  /** Pending requests per stream of `keepAlive`. */
  readonly window?: number;
  readonly watchers?: number;
  /** Warm-up before the measurement. */
  readonly warmSeconds: number;
  readonly seconds: number;
  /** Processes whose CPU time is counted. */
  readonly pids: readonly number[];
}

const watchStreams = 10;
const silentWaitsMax = 300;
const waitMs = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));

/** Prepares, warms up and measures. Rejects if the preparation fails; errors of the load are counted. */
export async function measure(part: Part): Promise<Measured> {
  const connections = Array.from(
    { length: part.connections },
    (_, n) => new Connection(part.endpoints[n % part.endpoints.length] as string),
  );
  try {
    await Promise.all(connections.map(({ ready }) => ready));
    const meter = new Meter(part.pids);
    const prefix = `bench/${process.pid.toString(36)}.${Math.round(performance.now()).toString(36)}/`;
    const asked = await prepared(part, connections, prefix);
    const load =
      part.kind === 'watch'
        ? await watchLoad(meter, connections, Buffer.from(`${prefix}watched/`), {
            watchers: part.watchers ?? 1,
            streams: Math.min(watchStreams, part.watchers ?? 1),
            clients: part.clients,
          })
        : loadOf(part, meter, connections, asked);
    load.start();
    await waitMs(part.warmSeconds * 1_000);
    meter.begin();
    await measuredLongEnough(meter, part.seconds);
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
  return new ClosedLoop(meter, connections, part.clients, asked);
}
