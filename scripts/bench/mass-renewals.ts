/** Renews many leases once each, pipelined on a few streams, and records the time of each request and response. */
import { Call, type Connection } from './load/connection.ts';
import { hasPositiveTtl, paths, renewedId, requests } from './load/messages.ts';

const streams = 16;
const window = 64;

/** Ids count up from `firstId`, one per array element. Returns the elapsed seconds, and rejects if a lease has expired. */
export async function renewAll(
  connections: readonly Connection[],
  firstId: number,
  sentMs: Float64Array,
  receivedMs: Float64Array,
): Promise<number> {
  const startMs = performance.now();
  let next = 0;
  const take = (): number | undefined => (next < sentMs.length ? next++ : undefined);
  const all = Array.from({ length: streams }, (_, index) => {
    const connection = connections[index % connections.length] as Connection;
    return new Promise<void>((resolve, reject) => {
      const done = (error: string): void => (error === '' ? resolve() : reject(new Error(error)));
      new RenewalStream(connection, { firstId, sentMs, receivedMs, take, done }).start();
    });
  });
  await Promise.all(all);
  if (receivedMs.some((ms) => ms === 0)) throw new Error('a renewal was not answered');
  return (performance.now() - startMs) / 1_000;
}

interface Renewals {
  readonly firstId: number;
  readonly sentMs: Float64Array;
  readonly receivedMs: Float64Array;
  /** Number of the next lease to renew. */
  take(): number | undefined;
  done(error: string): void;
}

class RenewalStream extends Call {
  readonly #connection: Connection;
  readonly #renewals: Renewals;
  #inFlight = 0;

  constructor(connection: Connection, renewals: Renewals) {
    super();
    this.#connection = connection;
    this.#renewals = renewals;
  }

  start(): void {
    this.#connection.open(paths.keepAlive, this);
    for (let n = 0; n < window; n++) this.#send();
    if (this.#inFlight === 0) this.#connection.send(this, undefined, true);
    this.#connection.flush();
  }

  /** Matches responses by id, as etcd's own client does. */
  message(bytes: Buffer, from: number, to: number): void {
    const { firstId, receivedMs, done } = this.#renewals;
    const n = renewedId(bytes, from, to) - firstId;
    if (!hasPositiveTtl(bytes, from, to)) done(`lease ${n} was gone when it was renewed`);
    receivedMs[n] = this.#connection.nowMs;
    this.#inFlight--;
    this.#send();
    if (this.#inFlight === 0) this.#connection.send(this, undefined, true);
  }

  ended(code: number, text: string): void {
    this.#renewals.done(code === 0 && this.#inFlight === 0 ? '' : `renewals ended: ${code} ${text}`);
  }

  #send(): void {
    const n = this.#renewals.take();
    if (n === undefined) return;
    this.#inFlight++;
    this.#renewals.sentMs[n] = performance.now();
    this.#connection.send(this, requests.keepAliveById(this.#renewals.firstId + n));
  }
}
