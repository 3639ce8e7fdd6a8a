/** Prepares a load: leases, keys, and its requests as bytes. */
import { randomBytes } from 'node:crypto';
import type { Connection } from './connection.ts';
import type { Asked } from './loop.ts';
import { grantedId, hasKey, hasTimeLeft, paths, requests, succeeded } from './messages.ts';
import type { Told } from './meter.ts';
import type { Part } from './part.ts';
import { ClosedLoop } from './unary-loops.ts';

/** The cluster has refused calls that a load needs first. */
export class NotPrepared extends Error {}

export interface Prepared extends Asked {
  /** Requests of stream number `n` of `keepAlive`. */
  readonly ofStream: (n: number) => Asked;
  /** Resolves when there are no more requests. */
  readonly spent: Promise<void>;
}

const ttlSeconds = 3_600;
const leasesDefault = 1_000;
const prefillLanes = 128;

/** Creates leases and keys over these connections, and returns the requests. */
export async function prepared(part: Part, connections: readonly Connection[], prefix: string): Promise<Prepared> {
  const { keys = 1_000, valueBytes = 256 } = part;
  const value = Buffer.alloc(valueBytes, 'v');
  const key = (n: number): Buffer => Buffer.from(`${prefix}${String(n).padStart(8, '0')}`, 'latin1');
  const leases = ['grant', 'watch', 'list'].includes(part.kind) ? [] : await granted(part, connections);
  const withKeys = part.kind === 'timeToLive' || part.kind === 'revoke';
  if (withKeys) await callAll(connections, paths.put, (n) => requests.put(key(n), value, leases[n]), leases.length);
  // With a number of keys, all puts overwrite one.
  if (part.kind.startsWith('range') || (part.kind === 'putLease' && part.keys !== undefined))
    await callAll(connections, paths.put, (n) => requests.put(key(n), value), keys);

  const anything = (): boolean => true;
  const cycle = (path: string, made: readonly Buffer[], check: Asked['check']): Asked => {
    const all = new Cycle(path, made, check);
    return { path, next: () => all.next(), check };
  };
  const always = (asked: Asked, ofStream = (): Asked => asked): Prepared => ({
    ...asked,
    ofStream,
    spent: new Promise(() => undefined),
  });
  const each = <T>(count: number, make: (n: number) => T): T[] => Array.from({ length: count }, (_, n) => make(n));
  switch (part.kind) {
    case 'grant':
      return always(cycle(paths.grant, [requests.grant(ttlSeconds)], hasGranted));
    case 'putLease': {
      const puts = each(Math.max(keys, leases.length), (n) => requests.put(key(n), value, leases[n % leases.length]));
      return always(cycle(paths.put, puts, anything));
    }
    case 'putTtl':
      return always(putsWithTtl(each(keys, key), value));
    case 'lock':
      return always(locks(prefix, value, leases));
    case 'revoke':
      return revokes(leases);
    case 'timeToLive':
      return always(cycle(paths.timeToLive, leases.map(requests.timeToLive), hasTimeLeft));
    case 'range':
    case 'rangeSerializable': {
      const made = each(keys, (n) => requests.range(key(n), part.kind === 'rangeSerializable'));
      return always(cycle(paths.range, made, hasKey));
    }
    case 'keepAlive':
    case 'keepAliveOnce': {
      const made = leases.map(requests.keepAlive);
      const of = (n: number): Asked => new Cycle(paths.keepAlive, made, hasTimeLeft, n % made.length, part.clients);
      return { ...always(cycle(paths.keepAlive, made, hasTimeLeft)), ofStream: of };
    }
    // These make their own requests.
    case 'list':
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

/** Each put makes a new lease, and ends that of the put before it. */
function putsWithTtl(keys: readonly Buffer[], value: Buffer): Asked {
  // Nine bytes of a varint, of which the first four count up.
  const id = Buffer.from([...randomBytes(8).map((byte) => byte | 0x80), 1]);
  const made = keys.map((key) => {
    const bytes = requests.putFor(key, value, id, ttlSeconds * 1_000);
    return { bytes, places: [bytes.indexOf(id), bytes.lastIndexOf(id)] };
  });
  let n = 0;
  const next = (): Buffer => {
    const { bytes, places } = made[n++ % made.length] as (typeof made)[number];
    for (const at of places) for (let i = 0; i < 4; i++) bytes[at + i] = (n >>> (7 * i)) | 0x80;
    return bytes;
  };
  return { path: paths.leasedTxn, next, check: succeeded };
}

function revokes(leases: readonly Buffer[]): Prepared {
  let spend: () => void = () => undefined;
  const spent = new Promise<void>((resolve) => {
    spend = resolve;
  });
  let n = 0;
  const next = (): Buffer | undefined => {
    const lease = leases[n++];
    if (lease === undefined) spend();
    return lease === undefined ? undefined : requests.revoke(lease);
  };
  const asked: Asked = { path: paths.revoke, next, check: () => true };
  return { ...asked, ofStream: () => asked, spent };
}

async function granted(part: Part, connections: readonly Connection[]): Promise<readonly Buffer[]> {
  const leases: Buffer[] = [];
  const grant = requests.grant(ttlSeconds);
  await callAll(
    connections,
    paths.grant,
    () => grant,
    part.leases ?? leasesDefault,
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
  lanes = prefillLanes,
): Promise<void> {
  let n = 0;
  const problems: string[] = [];
  const told: Told = { done: () => undefined, failed: (text) => problems.push(text), errors: 0 };
  const next = (): Buffer | undefined => (n < count ? request(n++) : undefined);
  const loop = new ClosedLoop(told, connections, Math.min(count, lanes, prefillLanes), { path, next, check });
  loop.start();
  await loop.finished();
  if (problems.length > 0) throw new NotPrepared(`preparing for the load: ${problems[0]} (${problems.length} times)`);
}
