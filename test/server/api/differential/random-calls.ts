/**
 * Generates valid and invalid requests for comparison with a real etcd. They use all options but few keys and leases,
 * so that they often interact. A lease with a server-assigned id is referred to by a slot, so the same request can be
 * sent to either server.
 */

import type { Prng } from '../../../../src/base/prng.ts';
import type { Sparse } from '../../../../src/server/api/wire/codec.ts';
import { type Int, toInt64 } from '../../../../src/server/api/wire/int64.ts';
import type {
  CompareMessage,
  DeleteRangeRequest,
  PutRequest,
  RangeRequest,
  RequestOp,
  TxnRequest,
  WatchCreateRequest,
} from '../../../../src/server/api/wire/messages.ts';
import { randomRequest } from '../random-requests.ts';
import { bytes } from '../wire-client.ts';

/** One step of a differential test. */
export type Step =
  | { readonly type: 'unary'; readonly path: string; readonly message: object }
  /** Raw bytes, which may be malformed. */
  | { readonly type: 'bytes'; readonly path: string; readonly request: Uint8Array }
  /** A grant whose id the server chooses, for a slot. */
  | { readonly type: 'grant'; readonly slot: number; readonly ttl: Int }
  | { readonly type: 'keepAlive'; readonly id: Int }
  /** A watcher, which then sees a put and a delete of `key`. */
  | { readonly type: 'watch'; readonly create: Sparse<WatchCreateRequest>; readonly key: Uint8Array };

/** The state observed in the responses so far. */
export interface ObservedState {
  revision: number;
  compacted: number;
  /** Whether there are too many keys for Go's sort to be stable. */
  hasManyKeys: boolean;
}

const slots = [0, 1, 2];
/** Stands for the id that the server gave the lease of a slot. */
export const leasePlaceholder = (slot: number): number => 0x7eed_0000 + slot;

const keys = ['a', 'b', 'c', 'a\xff', 'k/1', 'k/2', 'k/3'];
const rangeEnds = ['', '', '\0', 'b', 'c', 'l', 'z', 'a', 'k0'];
const everything = { key: bytes('\0'), rangeEnd: bytes('\0') };
const chosenIds: readonly Int[] = [7, 8, 9, 99, -1, toInt64(2n ** 63n - 1n), toInt64(-(2n ** 63n))];
/** Methods that can take arbitrary requests, because their results do not depend on timing. */
const anyMethods = ['KV/Range', 'KV/Put', 'KV/DeleteRange', 'KV/Txn', 'KV/Compact', 'Lease/LeaseRevoke'].concat([
  'Lease/LeaseTimeToLive',
  'Lease/LeaseLeases',
  'Maintenance/HashKV',
]);

export class RandomCalls {
  readonly #random: Prng;
  /** The raised alarms, possibly with duplicates. */
  readonly #alarms: { readonly memberID: number; readonly alarm: number }[] = [];
  readonly seen: ObservedState = { revision: 1, compacted: 0, hasManyKeys: false };

  constructor(random: Prng) {
    this.#random = random;
  }

  next(): { readonly kind: string; readonly step: Step } {
    const random = this.#random;
    if (this.seen.hasManyKeys) {
      this.seen.hasManyKeys = false;
      return { kind: 'DeleteRange', step: unary('KV/DeleteRange', everything) };
    }
    // An alarm rejects most requests, so disarm it soon.
    const [alarm] = this.#alarms;
    if (alarm !== undefined && random.chance(0.15)) {
      this.#alarms.shift();
      return { kind: 'Alarm', step: unary('Maintenance/Alarm', { ...alarm, action: 2 }) };
    }
    const generators: readonly [number, string, () => Step][] = [
      [50, 'Range', () => unary('KV/Range', this.#range(false))],
      [60, 'Put', () => unary('KV/Put', this.#put())],
      [25, 'DeleteRange', () => unary('KV/DeleteRange', this.#delete())],
      [90, 'Txn', () => unary('KV/Txn', this.#txn(1))],
      [3, 'Compact', () => unary('KV/Compact', { revision: this.#revision(), physical: random.chance(0.2) })],
      [8, 'LeaseGrant', () => unary('Lease/LeaseGrant', { ID: this.#chosenId(), TTL: random.pick(ttls) })],
      [3, 'LeaseGrant', () => ({ type: 'grant', slot: random.pick(slots), ttl: random.pick(ttls) })],
      [8, 'LeaseRevoke', () => unary('Lease/LeaseRevoke', { ID: this.#lease() })],
      [12, 'LeaseTimeToLive', () => unary('Lease/LeaseTimeToLive', { ID: this.#lease(), keys: random.chance(0.7) })],
      [4, 'LeaseLeases', () => unary('Lease/LeaseLeases', {})],
      [4, 'LeaseKeepAlive', () => ({ type: 'keepAlive', id: this.#lease() })],
      [4, 'Watch', () => this.#watch()],
      [3, 'HashKV', () => unary('Maintenance/HashKV', { revision: this.#revision() })],
      [2, 'Alarm', () => this.#alarm(random.below(3))],
      [1, 'Defragment', () => unary('Maintenance/Defragment', {})],
      [1, 'MemberList', () => unary('Cluster/MemberList', {})],
      [20, 'any message', () => this.#any()],
      [2, 'too large', () => unary('KV/Put', { key: bytes('big'), value: new Uint8Array(1_600_000) })],
    ];
    let at = random.below(generators.reduce((sum, [weight]) => sum + weight, 0));
    let chosen = 0;
    for (; at >= (generators[chosen]?.[0] ?? 0); chosen++) at -= generators[chosen]?.[0] ?? 0;
    const [, kind, generate] = generators[chosen] as (typeof generators)[number];
    return { kind, step: generate() };
  }

  /**
   * Action 0 lists, 1 raises and 2 disarms. Only one kind is raised at a time, because etcd stops enforcing an alarm
   * when another kind changes.
   */
  #alarm(action: number): Step {
    const random = this.#random;
    const kind = action === 1 ? (this.#alarms[0]?.alarm ?? random.between(1, 2)) : random.below(3);
    const alarm = { memberID: random.below(3), alarm: kind };
    if (action === 1) this.#alarms.push(alarm);
    return unary('Maintenance/Alarm', { ...alarm, action });
  }

  #any(): Step {
    const name = this.#random.pick(anyMethods.filter((one) => one !== 'KV/Txn' || this.#alarms.length === 0));
    const type = name === 'KV/Compact' ? 'Compaction' : name.slice(name.indexOf('/') + 1);
    return {
      type: 'bytes',
      path: `/etcdserverpb.${name}`,
      request: randomRequest(`etcdserverpb.${type}Request`, this.#random),
    };
  }

  #key(): Uint8Array {
    return bytes(this.#random.chance(0.01) ? '' : this.#random.pick(keys));
  }

  #chosenId(): Int {
    return this.#random.pick(chosenIds);
  }

  #lease(): Int {
    return this.#random.chance(0.2) ? leasePlaceholder(this.#random.pick(slots)) : this.#chosenId();
  }

  /** Returns a revision, usually near the current one. */
  #revision(): Int {
    const { revision } = this.seen;
    const random = this.#random;
    if (random.chance(0.1)) return random.pick<Int>([-1, -2, 1, toInt64(2n ** 63n - 1n), toInt64(-(2n ** 63n))]);
    return random.chance(0.3) ? revision : Math.max(0, revision - random.below(30) + 1);
  }

  #range(inTxn: boolean): Sparse<RangeRequest> {
    const random = this.#random;
    const bound = (): Int => (random.chance(0.9) ? 0 : random.chance(0.1) ? -5 : this.#revision());
    return {
      key: this.#key(),
      rangeEnd: bytes(random.pick(rangeEnds)),
      limit: random.chance(0.6) ? 0 : random.pick<Int>([1, 2, 3, 5, -1, toInt64(2n ** 63n - 1n)]),
      revision: random.chance(inTxn ? 0.9 : 0.6) ? 0 : this.#revision(),
      sortOrder: random.below(3),
      sortTarget: random.below(5),
      keysOnly: random.chance(0.2),
      countOnly: random.chance(0.1),
      serializable: random.chance(0.2),
      minModRevision: bound(),
      maxModRevision: bound(),
      minCreateRevision: bound(),
      maxCreateRevision: bound(),
    };
  }

  #put(): Sparse<PutRequest> {
    const random = this.#random;
    const [ignoreValue, ignoreLease] = [random.chance(0.1), random.chance(0.1)];
    return {
      key: this.#key(),
      value: bytes(ignoreValue && random.chance(0.9) ? '' : random.pick(['', '1', '2', '3', '4'])),
      lease: random.chance(ignoreLease ? 0.9 : 0.7) ? 0 : this.#lease(),
      prevKv: random.chance(0.3),
      ignoreValue,
      ignoreLease,
    };
  }

  #delete(): Sparse<DeleteRangeRequest> {
    const random = this.#random;
    return {
      key: this.#key(),
      rangeEnd: bytes(random.chance(0.7) ? '' : random.pick(rangeEnds)),
      prevKv: random.chance(0.5),
    };
  }

  #txn(depth: number): Sparse<TxnRequest> {
    const random = this.#random;
    if (depth === 1 && random.chance(0.01)) return this.#largeTxn();
    const list = <Item>(make: () => Item, max: number) => Array.from({ length: random.below(max) }, make);
    // During an alarm, etcd overlooks puts in nested txns.
    const depthMax = this.#alarms.length > 0 ? 1 : 5;
    const op = (): Sparse<RequestOp> => {
      if (depth < depthMax && random.chance(0.25)) return { requestTxn: this.#txn(depth + 1) };
      const kind = random.below(200);
      if (kind < 80) return { requestPut: this.#put() };
      if (kind < 150) return { requestRange: this.#range(true) };
      return kind < 199 ? { requestDeleteRange: this.#delete() } : {};
    };
    const readOnly = random.chance(0.15);
    const opsMax = random.chance(0.5) ? 3 : 6;
    const ops = (): Sparse<RequestOp>[] =>
      readOnly ? list(() => ({ requestRange: this.#range(true) }), opsMax) : list(op, opsMax);
    return { compare: list(() => this.#compare(), 3), success: ops(), failure: ops() };
  }

  /** Returns a txn near the limit on operations or depth. */
  #largeTxn(): Sparse<TxnRequest> {
    const random = this.#random;
    let message: Sparse<TxnRequest> = { success: [{ requestRange: { key: bytes('a') } }] };
    const width = random.pick([1, 1, 2, 10]);
    const ops = Array.from({ length: width - 1 }, () => ({ requestRange: { key: bytes('b'), countOnly: true } }));
    for (let depth = random.pick([1, Math.floor(128 / width) - 1, Math.floor(128 / width), 129]); depth > 0; depth--) {
      message = { [random.chance(0.9) ? 'success' : 'failure']: [...ops, { requestTxn: message }] };
    }
    if (random.chance(0.8)) return message;
    return { compare: Array.from({ length: random.pick([128, 129]) }, () => this.#compare()) };
  }

  #compare(): Sparse<CompareMessage> {
    const random = this.#random;
    const target = random.below(5);
    const number = random.chance(0.6) ? random.below(4) : this.#revision();
    const operands: Sparse<CompareMessage>[] = [
      { version: number },
      { createRevision: number },
      { modRevision: number },
      { value: bytes(random.pick(['', '1', '2'])) },
      { lease: random.chance(0.5) ? 0 : this.#chosenId() },
    ];
    return {
      key: this.#key(),
      rangeEnd: bytes(random.chance(0.7) ? '' : random.pick(rangeEnds)),
      result: random.below(4),
      target,
      ...operands[random.chance(0.9) ? target : random.below(5)],
    };
  }

  #watch(): Step {
    const random = this.#random;
    const filters = random.pick([[], [], [0], [1]]);
    const [key, end] = random.pick([
      ['a', ''],
      ['a', 'c'],
      ['k/', 'k0'],
      ['\0', '\0'],
      ['b', '\0'],
    ] as const);
    const start = random.chance(0.3) ? 0 : Math.max(0, this.seen.revision - random.below(30) + 3);
    const create = {
      key: bytes(key),
      rangeEnd: bytes(end),
      // From the compacted revision itself, etcd may leave out deletions.
      startRevision: start === this.seen.compacted && start > 0 ? start + 1 : start,
      filters,
      prevKv: random.chance(0.5),
      fragment: random.chance(0.2),
      progressNotify: random.chance(0.2),
    };
    return { type: 'watch', create, key: bytes(end === '' ? key : key === 'k/' ? 'k/1' : 'b') };
  }
}

/** Each TTL either outlasts the test or exceeds the maximum. */
const ttls: readonly Int[] = [50_000, 600_000, 9e9, 9e9 + 1, 2 ** 53 - 1, toInt64(2n ** 63n - 1n)];

function unary(name: string, message: object): Step {
  return { type: 'unary', path: `/etcdserverpb.${name}`, message };
}
