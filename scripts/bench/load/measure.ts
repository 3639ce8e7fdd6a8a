/** Specifies and runs one load measurement. */
import { Connection } from './connection.ts';
import type { Load } from './loop.ts';
import { type Measurement, Meter, type Recorder } from './meter.ts';
import { type LoadKind, type PreparedLoad, prepareLoad } from './prepare.ts';
import { StreamLoop } from './stream-loops.ts';
import { ClosedLoop } from './unary-loops.ts';
import { watchLoad } from './watch-loop.ts';

export interface LoadSpec {
  readonly kind: LoadKind;
  /** `host:port` of the members; connections spread over them. */
  readonly endpoints: readonly string[];
  readonly connections: number;
  /** The number of concurrent clients: streams for `keepAlive`, and writers for `watch`. */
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
export async function measure(spec: LoadSpec): Promise<Measurement> {
  const connections = Array.from(
    { length: spec.connections },
    (_, n) => new Connection(spec.endpoints[n % spec.endpoints.length] as string),
  );
  try {
    await Promise.all(connections.map(({ ready }) => ready));
    const meter = new Meter(spec.pids);
    const prefix = `bench/${process.pid.toString(36)}.${Math.round(performance.now()).toString(36)}/`;
    const source = await prepareLoad(spec, connections, prefix);
    const load =
      spec.kind === 'watch'
        ? await watchLoad(meter, connections, Buffer.from(`${prefix}watched/`), {
            watchers: spec.watchers ?? 1,
            streams: Math.min(watchStreams, spec.watchers ?? 1),
            clients: spec.clients,
          })
        : createLoad(spec, meter, connections, source);
    load.start();
    await waitMs(spec.warmSeconds * 1_000);
    meter.begin();
    await waitForSamples(meter, spec.seconds);
    meter.end();
    await load.stop();
    return meter.result();
  } finally {
    for (const connection of connections) connection.close();
  }
}

/** Extends the measurement until there is at least one response. */
async function waitForSamples(meter: Meter, seconds: number): Promise<void> {
  await waitMs(seconds * 1_000);
  for (let waits = 0; meter.operations === 0 && meter.errors === 0 && waits < silentWaitsMax; waits++)
    await waitMs(100);
}

function createLoad(spec: LoadSpec, meter: Recorder, connections: readonly Connection[], source: PreparedLoad): Load {
  if (spec.kind === 'keepAlive') {
    const shape = { streams: spec.clients, window: spec.window ?? 1 };
    return new StreamLoop(meter, connections, shape, source.forStream);
  }
  return new ClosedLoop(meter, connections, spec.clients, source);
}
