/**
 * Reads and commands in steps: they give what they give at once, whatever happens in between.
 * @module-tag slow
 */
import { describe, expect, test, vi } from 'vitest';
import { Prng } from '../../src/base/prng.ts';
import { finish } from '../../src/base/steps.ts';
import { oldestIn } from '../../src/lock/queue.ts';
import type { Command, Range, Txn, TxnOp } from '../../src/state/command.ts';
import { Machine } from '../../src/state/machine.ts';
import type { OpenRead } from '../../src/state/open-read.ts';
import type { RangeResult, TxnResult } from '../../src/state/outcome.ts';
import { Queue } from '../../src/state/queues.ts';
import { rangeOf } from '../../src/state/range.ts';
import { del, put } from './commands.ts';

const bytes = (text: string): Uint8Array => Buffer.from(text);

class Store {
  readonly machine = new Machine();
  readonly #prng: Prng;
  #index = 0;

  constructor(seed: bigint) {
    this.#prng = new Prng(seed, 'store');
    this.machine.stepSize = 2;
    this.apply({ type: 'grant', id: 7n, ttlMs: 60_000 });
  }

  /** The steps of one entry. */
  applying(command: Command): ReturnType<Machine['applying']> {
    const entry = { index: ++this.#index, term: 1, kind: 'commands' as const, payload: new Uint8Array() };
    return this.machine.applying(entry, undefined, [{ origin: { member: 1n, boot: 1, seq: 1 }, command }]);
  }

  apply(command: Command): void {
    const steps = this.applying(command);
    while (steps.next().done !== true);
  }

  change(): Command {
    const prng = this.#prng;
    const key = bytes(`k${prng.below(30)}`);
    if (prng.below(12) === 0 && this.machine.revision > 3) {
      const { compactRevision, revision } = this.machine;
      return { type: 'compact', revision: prng.between(Math.max(2, compactRevision + 1), revision) };
    }
    if (prng.below(8) === 0) return { type: 'sweep', revision: this.machine.revision + 1, sub: 0 };
    if (prng.below(5) === 0)
      return { type: 'deleteRange', key, rangeEnd: bytes(`k${prng.below(30)}`), prevKv: prng.below(2) === 0 };
    const value = bytes(`v${prng.below(1_000)}`);
    const lease = prng.below(3) === 0 ? 7n : 0n;
    return { type: 'put', key, value, lease, prevKv: false, ignoreValue: false, ignoreLease: false };
  }

  read(): Range {
    const prng = this.#prng;
    return {
      ...rangeOf(bytes('k'), bytes(['l', '\0', 'k2'][prng.below(3)] as string)),
      limit: prng.below(2) * prng.below(20),
      sortOrder: prng.pick(['none', 'ascend', 'descend']),
      sortTarget: prng.pick(['key', 'version', 'create', 'mod', 'value']),
      minModRevision: prng.below(3) === 0 ? prng.below(this.machine.revision) : 0,
      countOnly: prng.below(8) === 0,
    };
  }

  below(limit: number): number {
    return this.#prng.below(limit);
  }
}

/** A copy of all that an answer says, as results may be made anew at each access. */
const shown = (result: object): unknown =>
  JSON.parse(JSON.stringify(result, (_, each: unknown) => (typeof each === 'bigint' ? `${each}n` : each)));

test.each([1n, 2n, 3n, 4n, 5n, 6n])('K4: a read in steps shows the revision at which it began (seed %i)', (seed) => {
  const store = new Store(seed);
  let checked = 0;
  for (let round = 0; round < 150; round++) {
    for (let i = store.below(12); i > 0; i--) store.apply(store.change());
    const { machine } = store;
    const range = store.read();
    const txn: Txn = { type: 'txn', compares: [], success: [range, { ...range, limit: 0 }], failure: [] };
    const wanted = [machine.range(range), machine.readTxn(txn)].map(shown);
    const open: OpenRead<unknown>[] = [machine.openRange(range), machine.openTxn(txn)];
    const results: unknown[] = [];
    for (const [i, read] of open.entries()) {
      for (; read.result === undefined; read.step()) {
        // A compaction here must not take what the other read has still to show.
        const steps = store.applying(store.change());
        for (let step = steps.next(); step.done !== true; step = steps.next()) if (store.below(2) === 0) read.step();
        checked++;
      }
      results[i] = shown(read.result.value as RangeResult | TxnResult);
    }
    expect(results).toEqual(wanted);
  }
  expect(checked).toBeGreaterThan(100);
});

test.each([1n, 2n, 3n])(
  'K6: a page of an older revision is what it was then, whatever happens meanwhile (seed %i)',
  (seed) => {
    const store = new Store(seed);
    const { machine } = store;
    let checked = 0;
    for (let round = 0; round < 300; round++) {
      // Enough keys for the changes since to be fewer.
      for (let i = 0; i < 15; i++) store.apply(put(`k${store.below(30)}`, 'v'));
      const { limit, rangeEnd, countOnly } = store.read();
      const page = { ...rangeOf(bytes(`k${store.below(2)}`), rangeEnd), limit, countOnly, revision: machine.revision };
      const wanted = shown(machine.range(page));
      for (let i = store.below(8); i > 0; i--) store.apply(store.change());
      if (page.revision < machine.compactRevision) continue;
      const read = machine.openRange(page);
      for (; read.result === undefined; read.step()) store.apply(store.change());
      expect(shown(read.result.value)).toEqual(wanted);
      checked++;
    }
    expect(checked).toBeGreaterThan(200);
  },
);

test('a page of an older revision takes steps for the changes since, and none for the keys behind it', () => {
  const store = new Store(1n);
  for (let n = 0; n < 1_000; n++) store.apply(put(`k${n}`, 'v'));
  const { revision } = store.machine;
  for (const command of [put('k1', 'w'), put('knew', 'v'), del('k2'), del('k3'), put('l', 'v')]) store.apply(command);
  const read = store.machine.openRange({ ...rangeOf(bytes('k'), bytes('l')), limit: 4, revision });
  let steps = 0;
  for (; read.result === undefined; read.step()) steps++;
  expect(read.result.value).toMatchObject({ count: 1_000, more: true });
  expect(steps).toBeLessThan(10);
});

test.each([
  ['writes', (): Command => put('k', 'later'), undefined],
  ['a compaction above it', (revision: number): Command => ({ type: 'compact', revision }), 'compacted'],
])('the hash of an older revision takes steps, beside %s', (_name, command, refusal) => {
  const store = new Store(1n);
  const { machine } = store;
  store.apply(put('k', 'v'));
  const then = finish(machine.hashingKv(0));
  for (let n = 0; n < 100; n++) store.apply(put(`k${n % 7}`, 'v'));
  const steps = machine.hashingKv(2);
  expect(steps.next().done).toBe(false);
  store.apply(command(machine.revision));
  store.apply({ type: 'sweep', revision: machine.revision + 1, sub: 0 });
  expect(finish(steps)).toEqual(refusal === undefined ? then : { type: 'refused', refusal });
});

test('K4: half a command does not show', () => {
  const store = new Store(1n);
  for (let i = 0; i < 20; i++)
    store.apply({
      type: 'put',
      key: bytes(`k${i}`),
      value: bytes('v'),
      lease: 7n,
      prevKv: false,
      ignoreValue: false,
      ignoreLease: false,
    });
  const { machine } = store;
  const all = rangeOf(bytes('k'), bytes('l'));
  for (const command of [
    { type: 'deleteRange', key: bytes('k0'), rangeEnd: bytes('k5'), prevKv: false },
    { type: 'revoke', id: 7n },
  ] satisfies Command[]) {
    const before = machine.range(all);
    const steps = store.applying(command);
    let seen = 0;
    while (steps.next().done !== true) {
      expect(machine.isWhole).toBe(false);
      expect(machine.range(all)).toEqual(before);
      seen++;
    }
    expect(seen).toBeGreaterThan(1);
    expect(machine.range(all)).not.toEqual(before);
  }
  expect(machine.keyCount).toBe(0);
});

test('who is first in a queue, and who is before somebody, is what a sort finds', () => {
  const store = new Store(9n);
  const { machine } = store;
  const queue = { ...rangeOf(bytes('q/'), bytes('q0')), sortTarget: 'create', limit: 1 } as const;
  const key = (): Uint8Array => bytes(`q/${store.below(3)}/${store.below(60)}`);
  let long = 0;
  for (let round = 0; round < 4_000; round++) {
    const leaves = store.below(3) === 0;
    const flags = { lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: false };
    const put = (): TxnOp => ({ type: 'put', key: key(), value: bytes('v'), ...flags });
    store.apply(
      leaves
        ? { type: 'deleteRange', key: key(), rangeEnd: bytes(''), prevKv: false }
        : { type: 'txn', compares: [], success: [put(), put()], failure: [] },
    );
    const maxCreateRevision = 1 + store.below(machine.revision);
    for (const range of [
      { ...queue, sortOrder: 'ascend' } as const,
      { ...queue, sortOrder: 'descend', maxCreateRevision } as const,
    ]) {
      const [one, all] = [machine.range(range), machine.range({ ...range, limit: 0 })];
      if (one.type === 'refused' || all.type === 'refused') throw new Error('the present is never refused');
      expect(one).toEqual({ ...all, kvs: all.kvs.slice(0, 1), more: all.kvs.length > 1 });
      if (all.count > 64) long++;
    }
  }
  expect(long).toBeGreaterThan(1_000);
});

test('thousands who enter a queue in one revision, and leave it from the end, cost a search each', () => {
  const store = new Store(2n);
  const { machine } = store;
  const flags = { lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: false };
  const put = (at: number): TxnOp => ({ type: 'put', key: bytes(`q/${10_000 + at}`), value: bytes(''), ...flags });
  const puts = (from: number, count: number): TxnOp[] => Array.from({ length: count }, (_, at) => put(from + at));
  store.apply({ type: 'txn', compares: [], success: puts(0, 100), failure: [] });
  const first: Range = { ...rangeOf(bytes('q/'), bytes('q0')), limit: 1, sortOrder: 'ascend', sortTarget: 'create' };
  machine.range(first);
  const compare = vi.spyOn(machine.lessor.keys, 'compare');
  const count = 4_000;
  store.apply({ type: 'txn', compares: [], success: puts(100, count), failure: [] });
  for (let at = count; at > 0; at--)
    store.apply({ type: 'deleteRange', key: bytes(`q/${10_099 + at}`), rangeEnd: bytes(''), prevKv: false });
  expect(machine.range(first)).toMatchObject({ count: 100, kvs: [{ key: bytes('q/10000') }] });
  expect(compare.mock.calls.length).toBeLessThan(100 * count);
});

test('K4: who is first in a queue that is not remembered yet, at whichever step a sweep takes him', () => {
  for (let before = 0, isOpen = true; isOpen; before++) {
    const store = new Store(1n);
    const { machine } = store;
    for (let n = 0; n < 600; n++) store.apply(put(`q/${(n * 7) % 600}`, 'v'));
    machine.stepSize = 50;
    const read = machine.openRange(oldestIn(bytes('q/')));
    for (let step = 0; step < before; step++) read.step();
    isOpen = read.result === undefined;
    for (const command of [del('q/0'), put('other', 'v')]) store.apply(command);
    store.apply({ type: 'compact', revision: machine.revision });
    store.apply({ type: 'sweep', revision: machine.revision + 1, sub: 0 });
    while (read.result === undefined) read.step();
    expect(read.result.value, `after ${before} steps`).toMatchObject({ kvs: [{ key: bytes('q/0') }], count: 600 });
  }
});

test('a sweep takes the steps of a read that it would harm one by one, and none of one that has ended', () => {
  const store = new Store(1n);
  const { machine } = store;
  for (let n = 0; n < 100; n++) store.apply(put(`k${n}`, 'v'));
  const read = machine.openRange(rangeOf(bytes('k'), bytes('l')));
  store.apply(put('other', 'v'));
  store.apply({ type: 'compact', revision: machine.revision });
  const sweep = store.applying({ type: 'sweep', revision: machine.revision + 1, sub: 0 });
  for (let step = 0; step < 10; step++) sweep.next();
  expect([read.result, machine.isWhole]).toEqual([undefined, false]);
  read.close();
  finish(sweep);
  expect(read.result).toBeUndefined();
});

test('a long queue is remembered in steps', () => {
  const store = new Store(3n);
  const count = 10_000;
  const flags = { lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: false };
  const success = Array.from({ length: count }, (_, at): TxnOp => {
    return { type: 'put', key: bytes(`q/${at}`), value: bytes(''), ...flags };
  });
  store.apply({ type: 'txn', compares: [], success, failure: [] });
  const push = vi.spyOn(Queue.prototype, 'push');
  const first: Range = { ...rangeOf(bytes('q/'), bytes('q0')), limit: 1, sortOrder: 'ascend', sortTarget: 'create' };
  const read = store.machine.openRange(first);
  let most = 0;
  while (read.result === undefined) {
    const before = push.mock.calls.length;
    read.step();
    most = Math.max(most, push.mock.calls.length - before);
  }
  expect(push.mock.calls.length).toBe(count);
  expect(most).toBeLessThan(count / 2);
  push.mockRestore();
});

describe('K4: what changes while a read takes its steps does not show', () => {
  const flags = { lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: false };
  const put = (key: string, value: string): Command => ({
    type: 'put',
    key: bytes(key),
    value: bytes(value),
    ...flags,
  });

  const finished = <T>(read: OpenRead<T>): T => {
    while (read.result === undefined) read.step();
    return read.result.value;
  };

  test('who is first in a queue', () => {
    const store = new Store(4n);
    const { machine } = store;
    for (let i = 0; i < 100; i++) store.apply(put(`q/${99 - i}`, 'before'));
    const first: Range = { ...rangeOf(bytes('q/'), bytes('q0')), limit: 1, sortOrder: 'ascend', sortTarget: 'create' };
    const wanted = machine.range({ ...first, revision: machine.revision - 1 });
    const read = machine.openRange(first);
    expect(read.result).toBeUndefined();
    store.apply(put('q/99', 'after'));
    store.apply({ type: 'deleteRange', key: bytes('q/98'), rangeEnd: bytes(''), prevKv: false });
    const found = finished(read);
    expect(found).toMatchObject({ kvs: [{ value: bytes('before') }], count: 100 });
    expect(wanted).toMatchObject({ kvs: [{ value: bytes('before') }] });
  });

  test('a range behind one that is being sorted, which a sweep would take', () => {
    const store = new Store(5n);
    const { machine } = store;
    const keys = 600;
    for (const value of ['a', 'b']) for (let i = 0; i < keys; i++) store.apply(put(`k/${i}`, `${value}${i % 7}`));
    const all = rangeOf(bytes('k/'), bytes('k0'));
    const old: Range = { ...all, revision: machine.revision - keys };
    const txn: Txn = { type: 'txn', compares: [], success: [{ ...all, sortTarget: 'value' }, old], failure: [] };
    const wanted = shown(machine.readTxn(txn));
    const read = machine.openTxn(txn);
    // The first range is found, and its sort has begun.
    for (let steps = 0; steps < keys / 2 + 1; steps++) read.step();
    expect(read.result).toBeUndefined();
    store.apply({ type: 'compact', revision: machine.revision });
    store.apply({ type: 'sweep', revision: machine.revision + 1, sub: 0 });
    expect(shown(finished(read))).toEqual(wanted);
  });
});
