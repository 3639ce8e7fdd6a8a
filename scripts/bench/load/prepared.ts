/** Prepares a load: leases, keys, and its requests as bytes. */
import type { Connection } from './connection.ts';
import type { Asked } from './loop.ts';
import { grantedId, hasKey, hasTimeLeft, paths, requests, succeeded } from './messages.ts';
import type { Told } from './meter.ts';
import { ClosedLoop } from './unary-loops.ts';

/** The cluster has refused calls that a load needs first. */
export class NotPrepared extends Error {}

export type LoadKind = 'grant' | 'putLease' | 'lock' | 'range' | 'keepAlive' | 'watch';

export interface Prepared extends Asked {
  /** Requests of stream number `n` of `keepAlive`. */
  readonly ofStream: (n: number) => Asked;
}

const ttlSeconds = 3_600;
const leaseCount = 1_000;
const keys = 1_000;
const valueBytes = 256;
const prefillLanes = 128;

/** Creates leases and keys over these connections, and returns the requests. */
export async function prepared(
  part: { readonly kind: LoadKind; readonly clients: number },
  connections: readonly Connection[],
  prefix: string,
): Promise<Prepared> {
  const value = Buffer.alloc(valueBytes, 'v');
  const key = (n: number): Buffer => Buffer.from(`${prefix}${String(n).padStart(8, '0')}`, 'latin1');
  const leases = ['grant', 'watch'].includes(part.kind) ? [] : await granted(connections);
  if (part.kind === 'range') await callAll(connections, paths.put, (n) => requests.put(key(n), value), keys);

  const anything = (): boolean => true;
  const cycle = (path: string, made: readonly Buffer[], check: Asked['check']): Asked => {
    const all = new Cycle(path, made, check);
    return { path, next: () => all.next(), check };
  };
  const always = (asked: Asked, ofStream = (): Asked => asked): Prepared => ({
    ...asked,
    ofStream,
  });
  const each = <T>(count: number, make: (n: number) => T): T[] => Array.from({ length: count }, (_, n) => make(n));
  switch (part.kind) {
    case 'grant':
      return always(cycle(paths.grant, [requests.grant(ttlSeconds)], hasGranted));
    case 'putLease': {
      const puts = each(Math.max(keys, leases.length), (n) => requests.put(key(n), value, leases[n % leases.length]));
      return always(cycle(paths.put, puts, anything));
    }
    case 'lock':
      return always(locks(prefix, value, leases));
    case 'range': {
      const made = each(keys, (n) => requests.range(key(n)));
      return always(cycle(paths.range, made, hasKey));
    }
    case 'keepAlive': {
      const made = leases.map(requests.keepAlive);
      const of = (n: number): Asked => new Cycle(paths.keepAlive, made, hasTimeLeft, n % made.length, part.clients);
      return { ...always(cycle(paths.keepAlive, made, hasTimeLeft)), ofStream: of };
    }
    // It creates its own requests.
    case 'watch':
      return always({ path: paths.watch, next: () => undefined, check: anything });
  }
}

/** Every `step`th of some requests, again and again. */
class Cycle implements Asked {
  readonly path: string;
  readonly check: Asked['check'];
  readonly #made: readonly Buffer[];
  readonly #from: number;
  readonly #step: number;
  #at: number;

  constructor(path: string, made: readonly Buffer[], check: Asked['check'], from = 0, step = 1) {
    this.path = path;
    this.check = check;
    this.#made = made;
    this.#from = from;
    this.#step = step;
    this.#at = from - step;
  }

  next(): Buffer {
    this.#at += this.#step;
    if (this.#at >= this.#made.length) this.#at = this.#from;
    return this.#made[this.#at] as Buffer;
  }
}

const hasGranted: Asked['check'] = (message, from, to) => grantedId(message, from, to) !== undefined;

/** Uses a new key each time, so that each lock is free. */
function locks(prefix: string, value: Buffer, leases: readonly Buffer[]): Asked {
  const name = `${prefix}lock/########`;
  const digits = 8;
  const made = leases.map((lease) => {
    const bytes = requests.lock(Buffer.from(name, 'latin1'), value, lease);
    const places: number[] = [];
    for (let at = bytes.indexOf('########'); at >= 0; at = bytes.indexOf('########', at + 1)) places.push(at);
    return { bytes, places };
  });
  let n = 0;
  const next = (): Buffer => {
    const { bytes, places } = made[n % made.length] as (typeof made)[number];
    const text = String(n++).padStart(digits, '0');
    for (const at of places) bytes.write(text, at, 'latin1');
    return bytes;
  };
  return { path: paths.txn, next, check: succeeded };
}

async function granted(connections: readonly Connection[]): Promise<readonly Buffer[]> {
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
  check: Asked['check'] = () => true,
): Promise<void> {
  let n = 0;
  const problems: string[] = [];
  const told: Told = { done: () => undefined, failed: (text) => problems.push(text), errors: 0 };
  const next = (): Buffer | undefined => (n < count ? request(n++) : undefined);
  const loop = new ClosedLoop(told, connections, Math.min(count, prefillLanes), { path, next, check });
  loop.start();
  await loop.finished();
  if (problems.length > 0) throw new NotPrepared(`preparing for the load: ${problems[0]} (${problems.length} times)`);
}
