/** Reads ranges of keys page by page with etcd's ordinary reads, as far as the user's permissions reach. */
import { clusterTimeMs } from './jobs.ts';
import type { StoredKey } from './queues.ts';

/** As in a request: an empty `rangeEnd` selects one key, and a zero byte all keys from `key` on. */
export interface ByteRange {
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
}

export interface PageRequest extends ByteRange {
  readonly keysOnly: boolean;
  readonly limit: bigint;
  /** 0 for the current one. */
  readonly revision: bigint;
}

export interface KeyPage {
  readonly kvs: readonly StoredKey[];
  readonly more: boolean;
  readonly revision: bigint;
  /** The members' Unix times. etcd reports none. */
  readonly clocksMs: readonly number[];
}

/** Implemented over gRPC by `leasectl`, and over the JSON API by the console. */
export interface KeySource {
  read(request: PageRequest): Promise<KeyPage>;
  /** The ranges to which the server says that the user is limited. With them, no read is refused and logged. */
  readonly limits?: readonly ByteRange[] | undefined;
  isDenied(error: unknown): boolean;
  /** The ranges that the user may read; undefined if the user's name is unknown. */
  readableRanges(): Promise<readonly ByteRange[] | undefined>;
}

const zero = Uint8Array.of(0);
const namesPerPage = 5_000n;
const valuesPerPage = 200n;

/** One listing. */
export class KeyScan {
  /** False if a limit has cut it short. */
  isComplete = true;
  /** The cluster's time at the last read. */
  nowMs = Date.now();
  readonly #source: KeySource;
  #readable: Promise<readonly ByteRange[] | undefined> | undefined;

  constructor(source: KeySource) {
    this.#source = source;
  }

  /** Yields about `keysMax` at most of the keys with this prefix that the user may read. */
  scanPrefix(
    prefix: string,
    keysOnly: boolean,
    keysMax = Number.POSITIVE_INFINITY,
  ): AsyncGenerator<StoredKey, void, undefined> {
    const key = new TextEncoder().encode(prefix);
    // UTF-8 has no byte 0xff, so the last byte can be incremented.
    const range =
      prefix === '' ? { key: zero, rangeEnd: zero } : { key, rangeEnd: key.with(-1, (key.at(-1) as number) + 1) };
    return this.#scan(range, keysOnly, keysMax);
  }

  async *#scan(range: ByteRange, keysOnly: boolean, keysMax: number): AsyncGenerator<StoredKey, void, undefined> {
    let left = keysMax;
    for (const part of await this.#readableParts(range)) {
      let request = { ...part, keysOnly, limit: keysOnly ? namesPerPage : valuesPerPage, revision: 0n };
      for (let hasMore = true; hasMore;) {
        if (left <= 0) this.isComplete = false;
        if (left <= 0) return;
        const { kvs, more, revision, clocksMs } = await this.#source.read(request);
        this.nowMs = clusterTimeMs(clocksMs, Date.now());
        yield* kvs;
        [left, hasMore] = [left - kvs.length, more];
        // A run must be read together with its lock. Names alone need no fixed revision, which could be compacted.
        request = {
          ...request,
          key: successor(kvs.at(-1)?.key ?? zero),
          revision: keysOnly ? 0n : request.revision || revision,
        };
      }
    }
  }

  async #readableParts(range: ByteRange): Promise<readonly ByteRange[]> {
    const { limits = [] } = this.#source;
    if (limits.length > 0) return limits.flatMap((each) => intersect(range, each) ?? []);
    try {
      await this.#source.read({ ...range, keysOnly: true, limit: 1n, revision: 0n });
      return [range];
    } catch (error) {
      if (!this.#source.isDenied(error)) throw error;
      this.#readable ??= this.#source.readableRanges();
      const readable = await this.#readable;
      if (readable === undefined) throw error;
      return readable.flatMap((each) => intersect(range, each) ?? []);
    }
  }
}

function successor(key: Uint8Array): Uint8Array {
  return Uint8Array.from([...key, 0]);
}

function isBefore(a: Uint8Array, b: Uint8Array): boolean {
  const index = a.findIndex((byte, at) => byte !== b[at]);
  return index < 0 ? a.length < b.length : (a[index] as number) < (b[index] ?? -1);
}

function intersect(a: ByteRange, b: ByteRange): ByteRange | undefined {
  const key = isBefore(a.key, b.key) ? b.key : a.key;
  const [rangeEnd] = [a, b]
    .map((range) => (range.rangeEnd.length === 0 ? successor(range.key) : range.rangeEnd))
    .filter((end) => isBefore(zero, end))
    .sort((one, other) => (isBefore(one, other) ? -1 : 1));
  if (rangeEnd === undefined) return { key, rangeEnd: zero };
  return isBefore(key, rangeEnd) ? { key, rangeEnd } : undefined;
}
