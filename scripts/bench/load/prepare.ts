/** Prepares a load: leases, keys, and its requests as bytes. */
import type { Connection } from './connection.ts';
import type { RequestSource } from './loop.ts';
import { grantedId, hasKey, hasPositiveTtl, paths, requests, succeeded } from './messages.ts';
import type { Recorder } from './meter.ts';
import { ClosedLoop } from './unary-loops.ts';

/** The cluster rejected a setup request. */
export class SetupError extends Error {}

export type LoadKind = 'grant' | 'putLease' | 'lock' | 'range' | 'keepAlive' | 'watch';

export interface PreparedLoad extends RequestSource {
  /** Requests of stream number `n` of `keepAlive`. */
  readonly forStream: (n: number) => RequestSource;
}

const ttlSeconds = 3_600;
const leaseCount = 1_000;
const keys = 1_000;
const valueBytes = 256;
const setupConcurrency = 128;

/** Creates leases and keys over these connections, and returns the requests. */
export async function prepareLoad(
  spec: { readonly kind: LoadKind; readonly clients: number },
  connections: readonly Connection[],
  prefix: string,
): Promise<PreparedLoad> {
  const value = Buffer.alloc(valueBytes, 'v');
  const key = (n: number): Buffer => Buffer.from(`${prefix}${String(n).padStart(8, '0')}`, 'latin1');
  const leases = ['grant', 'watch'].includes(spec.kind) ? [] : await grantLeases(connections);
  if (spec.kind === 'range') await callAll(connections, paths.put, (n) => requests.put(key(n), value), keys);

  const acceptAny = (): boolean => true;
  const cycle = (path: string, encoded: readonly Buffer[], check: RequestSource['check']): RequestSource => {
    const all = new Cycle(path, encoded, check);
    return { path, next: () => all.next(), check };
  };
  const forAllStreams = (source: RequestSource, forStream = (): RequestSource => source): PreparedLoad => ({
    ...source,
    forStream,
  });
  const generate = <T>(count: number, make: (n: number) => T): T[] => Array.from({ length: count }, (_, n) => make(n));
  switch (spec.kind) {
    case 'grant':
      return forAllStreams(cycle(paths.grant, [requests.grant(ttlSeconds)], hasGranted));
    case 'putLease': {
      const puts = generate(Math.max(keys, leases.length), (n) =>
        requests.put(key(n), value, leases[n % leases.length]),
      );
      return forAllStreams(cycle(paths.put, puts, acceptAny));
    }
    case 'lock':
      return forAllStreams(lockRequests(prefix, value, leases));
    case 'range': {
      const encoded = generate(keys, (n) => requests.range(key(n)));
      return forAllStreams(cycle(paths.range, encoded, hasKey));
    }
    case 'keepAlive': {
      const encoded = leases.map(requests.keepAlive);
      const streamSource = (n: number): RequestSource =>
        new Cycle(paths.keepAlive, encoded, hasPositiveTtl, n % encoded.length, spec.clients);
      return { ...forAllStreams(cycle(paths.keepAlive, encoded, hasPositiveTtl)), forStream: streamSource };
    }
    // `watchLoad` creates its own requests.
    case 'watch':
      return forAllStreams({ path: paths.watch, next: () => undefined, check: acceptAny });
  }
}

/** Cycles through every `step`th request. */
class Cycle implements RequestSource {
  readonly path: string;
  readonly check: RequestSource['check'];
  readonly #encoded: readonly Buffer[];
  readonly #from: number;
  readonly #step: number;
  #index: number;

  constructor(path: string, encoded: readonly Buffer[], check: RequestSource['check'], from = 0, step = 1) {
    this.path = path;
    this.check = check;
    this.#encoded = encoded;
    this.#from = from;
    this.#step = step;
    this.#index = from - step;
  }

  next(): Buffer {
    this.#index += this.#step;
    if (this.#index >= this.#encoded.length) this.#index = this.#from;
    return this.#encoded[this.#index] as Buffer;
  }
}

const hasGranted: RequestSource['check'] = (message, from, to) => grantedId(message, from, to) !== undefined;

/** Uses a new key each time, so that each lock is free. */
function lockRequests(prefix: string, value: Buffer, leases: readonly Buffer[]): RequestSource {
  const name = `${prefix}lock/########`;
  const digits = 8;
  const encoded = leases.map((lease) => {
    const bytes = requests.lock(Buffer.from(name, 'latin1'), value, lease);
    const offsets: number[] = [];
    for (let offset = bytes.indexOf('########'); offset >= 0; offset = bytes.indexOf('########', offset + 1))
      offsets.push(offset);
    return { bytes, offsets };
  });
  let n = 0;
  const next = (): Buffer => {
    const { bytes, offsets } = encoded[n % encoded.length] as (typeof encoded)[number];
    const text = String(n++).padStart(digits, '0');
    for (const offset of offsets) bytes.write(text, offset, 'latin1');
    return bytes;
  };
  return { path: paths.txn, next, check: succeeded };
}

async function grantLeases(connections: readonly Connection[]): Promise<readonly Buffer[]> {
  const leases: Buffer[] = [];
  const grant = requests.grant(ttlSeconds);
  await callAll(
    connections,
    paths.grant,
    () => grant,
    leaseCount,
    (message, from, to) => {
      const id = grantedId(message, from, to);
      if (id !== undefined) leases.push(id);
      return id !== undefined;
    },
  );
  return leases;
}

/** Makes `count` calls, many in parallel; rejects if one fails. */
export async function callAll(
  connections: readonly Connection[],
  path: string,
  request: (n: number) => Buffer,
  count: number,
  check: RequestSource['check'] = () => true,
): Promise<void> {
  let n = 0;
  const errors: string[] = [];
  const recorder: Recorder = { done: () => undefined, failed: (text) => errors.push(text), errors: 0 };
  const next = (): Buffer | undefined => (n < count ? request(n++) : undefined);
  const loop = new ClosedLoop(recorder, connections, Math.min(count, setupConcurrency), { path, next, check });
  loop.start();
  await loop.finished();
  if (errors.length > 0) throw new SetupError(`preparing for the load: ${errors[0]} (${errors.length} times)`);
}
