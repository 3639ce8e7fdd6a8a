/**
 * A TCP proxy that simulates network faults without root. It can reset, stall, delay, throttle, half-open or truncate
 * connections. The direction `up` is from the client to the target.
 */
import { connect, createServer, type Server, type Socket } from 'node:net';

export type Direction = 'up' | 'down';

interface Flow {
  stalled: boolean;
  delayMs: number;
  /** Bytes that may still pass before the connection is cut; undefined if unlimited. */
  bytesUntilCut: number | undefined;
  bytesPerSecond: number;
  /** The `performance.now()` time at which a throttled link has finished sending the bytes so far. */
  freeAtMs: number;
  bytes: number;
  /** Number of socket reads for these bytes. */
  reads: number;
  /** Delayed steps, in order. */
  readonly waiting: (() => void)[];
}

const noFaults = { stalled: false, delayMs: 0, bytesUntilCut: undefined, bytesPerSecond: Number.POSITIVE_INFINITY };

/** A throttled link compensates for timers that fire up to this late. */
const lateMsMax = 20;

interface Pair {
  readonly client: Socket;
  readonly target: Socket;
}

/** The address behind the proxy. */
export interface ProxyTarget {
  readonly host: string;
  readonly port: number;
}

export class TcpProxy {
  readonly #server: Server;
  readonly #pairs = new Set<Pair>();
  /** The ports from which it has connected to its target. */
  readonly #localPorts = new Set<number | undefined>();
  readonly #timers = new Set<NodeJS.Timeout>();
  readonly #flows: Readonly<Record<Direction, Flow>> = {
    up: { ...noFaults, freeAtMs: 0, bytes: 0, reads: 0, waiting: [] },
    down: { ...noFaults, freeAtMs: 0, bytes: 0, reads: 0, waiting: [] },
  };
  #target: ProxyTarget;
  #isRejecting = false;
  #port = 0;
  #accepted = 0;

  constructor(target: ProxyTarget) {
    this.#target = target;
    this.#server = createServer({ allowHalfOpen: true }, (client) => this.#accept(client));
  }

  /** Resolves with the proxy's port. */
  listen(port = 0, host = '127.0.0.1'): Promise<number> {
    return new Promise((resolve, reject) => {
      this.#server.once('error', reject);
      this.#server.listen(port, host, () => {
        const address = this.#server.address();
        this.#port = typeof address === 'object' && address !== null ? address.port : port;
        resolve(this.#port);
      });
    });
  }

  get port(): number {
    return this.#port;
  }

  /** Number of open connections through the proxy. */
  get open(): number {
    return this.#pairs.size;
  }
  get accepted(): number {
    return this.#accepted;
  }

  /** Whether the target has seen a connection of this proxy come from that port. */
  hasConnectedFrom(port: number): boolean {
    return this.#localPorts.has(port);
  }

  /** Number of forwarded bytes. */
  bytes(direction: Direction): number {
    return this.#flows[direction].bytes;
  }

  /** Number of socket reads for these bytes, which shows whether writes are small. */
  reads(direction: Direction): number {
    return this.#flows[direction].reads;
  }

  /** Sends new connections to another address. */
  retarget(target: ProxyTarget): void {
    this.#target = target;
  }

  /** Resets every connection, even in the middle of a message; new ones still pass. */
  reset(): void {
    for (const pair of this.#pairs) {
      resetSocket(pair.client);
      resetSocket(pair.target);
    }
    this.#pairs.clear();
  }

  /** Resets every connection and rejects new ones until `heal`. */
  cut(): void {
    this.#isRejecting = true;
    this.reset();
  }

  /** Ends all faults, and forwards held bytes. */
  heal(): void {
    this.#isRejecting = false;
    for (const flow of [this.#flows.up, this.#flows.down]) Object.assign(flow, noFaults);
    for (const pair of this.#pairs) {
      pair.client.resume();
      pair.target.resume();
    }
  }

  /** Forwards nothing in the given directions, by default both. Connections stay open, and back-pressure builds up. */
  stall(...directions: Direction[]): void {
    for (const direction of directions.length === 0 ? (['up', 'down'] as const) : directions) {
      this.#flows[direction].stalled = true;
      for (const pair of this.#pairs) source(pair, direction).pause();
    }
  }

  /** Delays everything in this direction, in order. */
  delay(direction: Direction, delayMs: number): void {
    this.#flows[direction].delayMs = delayMs;
  }

  /** Forwards this many bytes a second in this direction, over all connections. */
  slow(direction: Direction, bytesPerSecond: number): void {
    this.#flows[direction].bytesPerSecond = bytesPerSecond;
  }

  /**
   * Lets that many more bytes pass in this direction, over all connections, and cuts the one that carries the last. The
   * cut does not wait for a `delay`, so bytes that are still delayed are lost.
   */
  cutAfter(direction: Direction, bytes: number): void {
    this.#flows[direction].bytesUntilCut = bytes;
  }

  /** Drops one side's connection silently while the other stays open, as when a host loses power. */
  halfOpen(side: 'client' | 'target'): void {
    for (const pair of this.#pairs) {
      const [dropped, survivor] = side === 'client' ? [pair.client, pair.target] : [pair.target, pair.client];
      // Its listener would close the survivor too.
      dropped.removeAllListeners('close');
      resetSocket(dropped);
      survivor.removeAllListeners('data');
      survivor.resume();
    }
  }

  /** Closes the proxy and all its connections. */
  async close(): Promise<void> {
    for (const timer of this.#timers) clearTimeout(timer);
    const closed = new Promise<void>((resolve) => this.#server.close(() => resolve()));
    this.cut();
    await closed;
  }

  #accept(client: Socket): void {
    if (this.#isRejecting) {
      client.resetAndDestroy();
      return;
    }
    this.#accepted++;
    const target = connect({ ...this.#target, allowHalfOpen: true });
    target.once('connect', () => this.#localPorts.add(target.localPort));
    const pair: Pair = { client, target };
    this.#pairs.add(pair);
    for (const socket of [client, target]) {
      socket.setNoDelay(true);
      socket.on('error', () => {});
      socket.on('close', () => this.#end(pair));
    }
    this.#forward(pair, 'up');
    this.#forward(pair, 'down');
  }

  #forward(pair: Pair, direction: Direction): void {
    const flow = this.#flows[direction];
    const from = source(pair, direction);
    const to = direction === 'up' ? pair.target : pair.client;
    from.on('data', (chunk: Buffer) => {
      const bytes =
        flow.bytesUntilCut === undefined ? chunk.byteLength : Math.min(flow.bytesUntilCut, chunk.byteLength);
      flow.bytes += bytes;
      flow.reads++;
      if (flow.bytesUntilCut !== undefined) flow.bytesUntilCut -= bytes;
      this.#runDelayed(flow, () => {
        if (!to.write(chunk.subarray(0, bytes))) from.pause();
      });
      this.#throttle(flow, from, bytes);
      if (flow.bytesUntilCut === 0) {
        flow.bytesUntilCut = undefined;
        // The last bytes reach the kernel before the reset, so that the reader sees a truncated message.
        to.end(() => {
          resetSocket(from);
          to.destroy();
        });
      }
    });
    to.on('drain', () => {
      if (!flow.stalled) from.resume();
    });
    from.on('end', () => this.#runDelayed(flow, () => to.end()));
    if (flow.stalled) from.pause();
  }

  /** Pauses reading until a throttled link would have sent these bytes. */
  #throttle(flow: Flow, from: Socket, bytes: number): void {
    // An unlimited link must not depend on the clock, which a test's fake timers may set back.
    if (flow.bytesPerSecond === Number.POSITIVE_INFINITY) return;
    const nowMs = performance.now();
    flow.freeAtMs = Math.max(flow.freeAtMs, nowMs - lateMsMax) + (1_000 * bytes) / flow.bytesPerSecond;
    if (flow.freeAtMs <= nowMs) return;
    from.pause();
    this.#after(flow.freeAtMs - nowMs, () => {
      if (!flow.stalled) from.resume();
    });
  }

  /**
   * Runs `callback` now or after the delay. Each timer runs the oldest waiting one, so that order is preserved when the
   * delay shrinks.
   */
  #runDelayed(flow: Flow, callback: () => void): void {
    if (flow.delayMs === 0 && flow.waiting.length === 0) {
      callback();
      return;
    }
    flow.waiting.push(callback);
    this.#after(flow.delayMs, () => flow.waiting.shift()?.());
  }

  #after(ms: number, callback: () => void): void {
    const timer = setTimeout(() => {
      this.#timers.delete(timer);
      callback();
    }, ms);
    this.#timers.add(timer);
  }

  #end(pair: Pair): void {
    if (!this.#pairs.delete(pair)) return;
    pair.client.destroy();
    pair.target.destroy();
  }
}

function source(pair: Pair, direction: Direction): Socket {
  return direction === 'up' ? pair.client : pair.target;
}

/** Node cannot reset a socket whose shutdown is pending: the socket stays open, and the process then never exits. */
function resetSocket(socket: Socket): void {
  if (socket.writableEnded && !socket.writableFinished) socket.destroy();
  else socket.resetAndDestroy();
}
