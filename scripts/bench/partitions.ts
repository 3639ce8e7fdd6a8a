/** `npm run bench -- partitions`: the time and the calls with which partitions settle after a change. */
import { Client, type Partitions } from '../../src/client/client.ts';
import { sleep, systemClock } from '../../src/client/clock.ts';
import { grpcConnect } from '../../src/client/transport/grpc-channel.ts';
import { keyId } from '../../src/client/values.ts';
import { calls } from '../../src/client/wire/calls.ts';
import { decode } from '../../src/client/wire/codec.ts';
import { withLeasehold } from './clusters.ts';
import { LoadError } from './go-load.ts';
import { countTraffic } from './hand-offs.ts';
import type { Benchmark } from './options.ts';
import { progress, type Row, table } from './report.ts';

const instances = 100;
const settleMsMax = 180_000;
/** Long enough for the watches of the new owners to open and catch up. */
const quietMs = 5_000;
const idleMs = 10_000;
const noTraffic = { calls: 0, watches: 0, events: 0, checks: 0, cleanups: 0 };

export const partitions: Benchmark = {
  summary: 'time, moves and calls when 100 instances start, and one joins or leaves, with up to 10,000 partitions',
  defaults: { endpoint: '' },
  run: ({ endpoint }) =>
    endpoint === '' ? withLeasehold(1, ({ endpoints }) => measure(endpoints)) : measure([endpoint]),
};

async function measure(endpoints: readonly string[]): Promise<string> {
  const rows: Row[] = [];
  for (const count of [64, 1_000, 10_000]) {
    await using group = new Group(endpoints, count);
    const steps = {
      '100 start together': () => Promise.all(Array.from({ length: instances }, () => group.join())),
      'one joins': () => group.join(),
      'the oldest leaves': () => group.leave(),
      'no change for 10 s': () => sleep(systemClock, idleMs - quietMs),
    };
    for (const [name, step] of Object.entries(steps)) {
      progress(`${count} partitions: ${name}`);
      rows.push([count, name, ...(await group.measure(step))]);
    }
  }
  return table(['Partitions', 'Change', 'Settled, s', 'Callbacks', 'Calls', 'Events', 'Checks', 'Cleanups'], rows);
}

interface Instance {
  readonly client: Client;
  readonly partitions: Partitions;
  readonly owned: ReadonlySet<number>;
}

/** All instances run in this process, each with a client of its own. */
class Group implements AsyncDisposable {
  readonly #endpoints: readonly string[];
  readonly #count: number;
  readonly #instances: Instance[] = [];
  readonly #traffic = { ...noTraffic };
  /** The keys that were deleted without a condition. */
  readonly #deleted = new Set<string>();
  #starts = 0;

  constructor(endpoints: readonly string[], count: number) {
    this.#endpoints = endpoints;
    this.#count = count;
  }

  async join(): Promise<void> {
    const connect = countTraffic(grpcConnect({ pingMs: 60_000 }), this.#traffic, (path, request) =>
      this.#countTimed(path, request),
    );
    // One event loop does the work of 100 machines, so it needs more time than each of them would.
    const client = new Client({ endpoints: this.#endpoints, connect, timeout: '1m' });
    const owned = new Set<number>();
    const options = { count: this.#count, ttl: '1m' };
    const partitions = await client.partitions(`bench-${this.#count}`, options, async ({ partition, signal }) => {
      this.#starts++;
      owned.add(partition);
      await new Promise((resolve) => signal.addEventListener('abort', resolve));
      owned.delete(partition);
    });
    this.#instances.push({ client, partitions, owned });
  }

  async leave(): Promise<void> {
    const instance = this.#instances.shift();
    await instance?.partitions.close();
    await instance?.client.close();
  }

  /** Returns the seconds until the shares are equal, the callbacks that were started, and the traffic. */
  async measure(change: () => Promise<unknown>): Promise<readonly number[]> {
    const traffic = Object.assign(this.#traffic, noTraffic);
    const startMs = performance.now();
    this.#starts = 0;
    await change();
    while (!this.#isSettled()) {
      if (performance.now() - startMs > settleMsMax) throw new LoadError('the partitions have not settled');
      await sleep(systemClock, 10);
    }
    const seconds = this.#starts === 0 ? 0 : (performance.now() - startMs) / 1_000;
    await sleep(systemClock, quietMs);
    return [seconds, this.#starts, traffic.calls, traffic.events, traffic.checks, traffic.cleanups];
  }

  /**
   * Counts the calls that a timer causes, and not the change: the checks of the list of instances, and the repeated
   * deletions after a request for a lock was cancelled on its way. Returns whether it was one of those.
   */
  #countTimed(path: string, request: Uint8Array): boolean {
    if (path === calls.range && decode('RangeRequest', request).keysOnly) {
      this.#traffic.checks++;
      return true;
    }
    const txn = path === calls.txn ? decode('TxnRequest', request) : undefined;
    const key = txn?.compare.length === 0 ? txn.success[0]?.requestDeleteRange?.key : undefined;
    if (key === undefined) return false;
    const isRepeated = this.#deleted.has(keyId(key));
    this.#deleted.add(keyId(key));
    this.#traffic.cleanups += Number(isRepeated);
    return isRepeated;
  }

  #isSettled(): boolean {
    const sizes = this.#instances.map(({ owned }) => owned.size);
    return sizes.reduce((sum, size) => sum + size) === this.#count && Math.max(...sizes) - Math.min(...sizes) <= 1;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#instances.slice().map(() => this.leave()));
  }
}
