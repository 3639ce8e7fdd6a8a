/**
 * Reads and commands that run in steps have the same results as when run at once, whatever happens between steps.
 * @module-tag slow
 */
import { describe, expect, test, vi } from 'vitest';
import { Prng } from '../../../src/base/prng.ts';
import { runToCompletion } from '../../../src/base/steps.ts';
import { oldestKeyRange } from '../../../src/core/state/lock/queue.ts';
import { StateMachine } from '../../../src/core/state/state-machine.ts';
import type { Command, Range, Txn, TxnOp } from '../../../src/core/store/commands/command.ts';
import type { RangeResult, TxnResult } from '../../../src/core/store/commands/outcome.ts';
import type { OpenRead } from '../../../src/core/store/mvcc/open-read.ts';
import { Queue } from '../../../src/core/store/mvcc/queue-cache.ts';
import { defaultRange } from '../../../src/core/store/mvcc/range.ts';
import { readTxn } from './support/at-once.ts';
import { del, put } from './support/commands.ts';

const bytes = (text: string): Uint8Array => Buffer.from(text);

class Store {
  readonly machine = new StateMachine();
  readonly #prng: Prng;
  #index = 0;

  constructor(seed: bigint) {
    this.#prng = new Prng(seed, 'store');
    this.machine.stepSize = 2;
    this.apply({ type: 'grant', id: 7n, ttlMs: 60_000 });
  }

  /** The steps of one entry. */
  applyInSteps(command: Command): ReturnType<StateMachine['applyInSteps']> {
    const entry = { index: ++this.#index, term: 1, kind: 'commands' as const, payload: new Uint8Array() };
    return this.machine.applyInSteps(entry, undefined, [{ origin: { member: 1n, boot: 1, seq: 1 }, command }]);
  }

  apply(command: Command): void {
    const steps = this.applyInSteps(command);
    while (steps.next().done !== true);
  }

  randomChange(): Command {
    const prng = this.#prng;
    const key = bytes(`k${prng.below(30)}`);
    if (prng.below(12) === 0 && this.machine.revision > 3) {
      const { compactRevision, revision } = this.machine;
      return { type: 'compact', revision: prng.between(Math.max(2, compactRevision + 1), revision) };
    }
    if (prng.below(8) === 0) return { type: 'sweep', revision: this.machine.revision + 1, sub: 0 };
    if (prng.below(5) === 0) {
      return { type: 'deleteRange', key, rangeEnd: bytes(`k${prng.below(30)}`), prevKv: prng.below(2) === 0 };
    }
    const value = bytes(`v${prng.below(1_000)}`);
    const lease = prng.below(3) === 0 ? 7n : 0n;
    return { type: 'put', key, value, lease, prevKv: false, ignoreValue: false, ignoreLease: false };
  }

  read(): Range {
    const prng = this.#prng;
    return {
      ...defaultRange(bytes('k'), bytes(['l', '\0', 'k2'][prng.below(3)] as string)),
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

/** Deep-copies a result, because large results are computed on each access. */
const deepCopy = (result: object): unknown =>
  JSON.parse(JSON.stringify(result, (_, each: unknown) => (typeof each === 'bigint' ? `${each}n` : each)));

test.each([1n, 2n, 3n, 4n, 5n, 6n])('K4: a read in steps shows the revision at which it began (seed %i)', (seed) => {
  const store = new Store(seed);
  let checked = 0;
  for (let round = 0; round < 150; round++) {
    for (let i = store.below(12); i > 0; i--) store.apply(store.randomChange());
    const { machine } = store;
    const range = store.read();
    const txn: Txn = { type: 'txn', compares: [], success: [range, { ...range, limit: 0 }], failure: [] };
    const expected = [machine.range(range), readTxn(machine, txn)].map(deepCopy);
    const open: OpenRead<unknown>[] = [machine.openRange(range), machine.openTxn(txn)];
    const results: unknown[] = [];
    for (const [i, read] of open.entries()) {
      for (; read.result === undefined; read.step()) {
        // A compaction here must not remove versions that the other read still needs.
        const steps = store.applyInSteps(store.randomChange());
        for (let step = steps.next(); step.done !== true; step = steps.next()) if (store.below(2) === 0) read.step();
        checked++;
      }
      results[i] = deepCopy(read.result.value as RangeResult | TxnResult);
    }
    expect(results).toEqual(expected);
  }
  expect(checked).toBeGreaterThan(100);
});

test.each([1n, 2n, 3n])('K6: a page at a past revision is unaffected by concurrent writes (seed %i)', (seed) => {
  const store = new Store(seed);
  const { machine } = store;
  let checked = 0;
  for (let round = 0; round < 300; round++) {
    // Keep more keys than later changes, so that `countByUndoing` is used.
    for (let i = 0; i < 15; i++) store.apply(put(`k${store.below(30)}`, 'v'));
    const { limit, rangeEnd, countOnly } = store.read();
    const page = {
      ...defaultRange(bytes(`k${store.below(2)}`), rangeEnd),
      limit,
      countOnly,
      revision: machine.revision,
    };
    const expected = deepCopy(machine.range(page));
    for (let i = store.below(8); i > 0; i--) store.apply(store.randomChange());
    if (page.revision < machine.compactRevision) continue;
    const read = machine.openRange(page);
    for (; read.result === undefined; read.step()) store.apply(store.randomChange());
    expect(deepCopy(read.result.value)).toEqual(expected);
    checked++;
  }
  expect(checked).toBeGreaterThan(200);
});

test('the cost of a page at a past revision depends on later changes, not on the remaining keys', () => {
  const store = new Store(1n);
  for (let n = 0; n < 1_000; n++) store.apply(put(`k${n}`, 'v'));
  const { revision } = store.machine;
  for (const command of [put('k1', 'w'), put('knew', 'v'), del('k2'), del('k3'), put('l', 'v')]) store.apply(command);
  const read = store.machine.openRange({ ...defaultRange(bytes('k'), bytes('l')), limit: 4, revision });
  let steps = 0;
  for (; read.result === undefined; read.step()) steps++;
  expect(read.result.value).toMatchObject({ count: 1_000, more: true });
  expect(steps).toBeLessThan(10);
});

test.each([
  ['writes', (): Command => put('k', 'later'), undefined],
  ['a compaction above it', (revision: number): Command => ({ type: 'compact', revision }), 'compacted'],
])('HashKV of a past revision runs in steps, concurrently with %s', (_name, command, reason) => {
  const store = new Store(1n);
  const { machine } = store;
  store.apply(put('k', 'v'));
  const then = runToCompletion(machine.hashKv(0));
  for (let n = 0; n < 100; n++) store.apply(put(`k${n % 7}`, 'v'));
  const steps = machine.hashKv(2);
  expect(steps.next().done).toBe(false);
  store.apply(command(machine.revision));
  store.apply({ type: 'sweep', revision: machine.revision + 1, sub: 0 });
  expect(runToCompletion(steps)).toEqual(reason === undefined ? then : { type: 'rejected', reason });
});

test('K4: a partly applied command is invisible to reads', () => {
  const store = new Store(1n);
  for (let i = 0; i < 20; i++) {
    store.apply({
      type: 'put',
      key: bytes(`k${i}`),
      value: bytes('v'),
      lease: 7n,
      prevKv: false,
      ignoreValue: false,
      ignoreLease: false,
    });
  }
  const { machine } = store;
  const all = defaultRange(bytes('k'), bytes('l'));
  for (const command of [
    { type: 'deleteRange', key: bytes('k0'), rangeEnd: bytes('k5'), prevKv: false },
    { type: 'revoke', id: 7n },
  ] satisfies Command[]) {
    const before = machine.range(all);
    const steps = store.applyInSteps(command);
    let seen = 0;
    while (steps.next().done !== true) {
      expect(machine.isBetweenEntries).toBe(false);
      expect(machine.range(all)).toEqual(before);
      seen++;
    }
    expect(seen).toBeGreaterThan(1);
    expect(machine.range(all)).not.toEqual(before);
  }
  expect(machine.keyCount).toBe(0);
});

test('cached queue lookups match a full sort', () => {
  const store = new Store(9n);
  const { machine } = store;
  const queue = { ...defaultRange(bytes('q/'), bytes('q0')), sortTarget: 'create', limit: 1 } as const;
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
      if (one.type === 'rejected' || all.type === 'rejected') throw new Error('the current revision must be readable');
      expect(one).toEqual({ ...all, kvs: all.kvs.slice(0, 1), more: all.kvs.length > 1 });
      if (all.count > 64) long++;
    }
  }
  expect(long).toBeGreaterThan(1_000);
});

test('each join or leave costs one binary search, even if thousands join in one revision', () => {
  const store = new Store(2n);
  const { machine } = store;
  const flags = { lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: false };
  const put = (at: number): TxnOp => ({ type: 'put', key: bytes(`q/${10_000 + at}`), value: bytes(''), ...flags });
  const puts = (from: number, count: number): TxnOp[] => Array.from({ length: count }, (_, at) => put(from + at));
  store.apply({ type: 'txn', compares: [], success: puts(0, 100), failure: [] });
  const first: Range = {
    ...defaultRange(bytes('q/'), bytes('q0')),
    limit: 1,
    sortOrder: 'ascend',
    sortTarget: 'create',
  };
  machine.range(first);
  const compare = vi.spyOn(machine.keyTable, 'compare');
  const count = 4_000;
  store.apply({ type: 'txn', compares: [], success: puts(100, count), failure: [] });
  for (let at = count; at > 0; at--) {
    store.apply({ type: 'deleteRange', key: bytes(`q/${10_099 + at}`), rangeEnd: bytes(''), prevKv: false });
  }
  expect(machine.range(first)).toMatchObject({ count: 100, kvs: [{ key: bytes('q/10000') }] });
  expect(compare.mock.calls.length).toBeLessThan(100 * count);
});

test('K4: an uncached queue lookup finds the owner, whichever step a sweep removes it at', () => {
  for (let before = 0, isOpen = true; isOpen; before++) {
    const store = new Store(1n);
    const { machine } = store;
    for (let n = 0; n < 600; n++) store.apply(put(`q/${(n * 7) % 600}`, 'v'));
    machine.stepSize = 50;
    const read = machine.openRange({ ...oldestKeyRange(bytes('q/')), lockNameLength: undefined });
    for (let step = 0; step < before; step++) read.step();
    isOpen = read.result === undefined;
    for (const command of [del('q/0'), put('other', 'v')]) store.apply(command);
    store.apply({ type: 'compact', revision: machine.revision });
    store.apply({ type: 'sweep', revision: machine.revision + 1, sub: 0 });
    while (read.result === undefined) read.step();
    expect(read.result.value, `after ${before} steps`).toMatchObject({ kvs: [{ key: bytes('q/0') }], count: 600 });
  }
});

test('a sweep runs an affected read step by step, and stops when the read is closed', () => {
  const store = new Store(1n);
  const { machine } = store;
  for (let n = 0; n < 100; n++) store.apply(put(`k${n}`, 'v'));
  const read = machine.openRange(defaultRange(bytes('k'), bytes('l')));
  store.apply(put('other', 'v'));
  store.apply({ type: 'compact', revision: machine.revision });
  const sweep = store.applyInSteps({ type: 'sweep', revision: machine.revision + 1, sub: 0 });
  for (let step = 0; step < 10; step++) sweep.next();
  expect([read.result, machine.isBetweenEntries]).toEqual([undefined, false]);
  read.close();
  runToCompletion(sweep);
  expect(read.result).toBeUndefined();
});

test('a long queue is cached in steps', () => {
  const store = new Store(3n);
  const count = 10_000;
  const flags = { lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: false };
  const success = Array.from({ length: count }, (_, at): TxnOp => {
    return { type: 'put', key: bytes(`q/${at}`), value: bytes(''), ...flags };
  });
  store.apply({ type: 'txn', compares: [], success, failure: [] });
  const push = vi.spyOn(Queue.prototype, 'push');
  const first: Range = {
    ...defaultRange(bytes('q/'), bytes('q0')),
    limit: 1,
    sortOrder: 'ascend',
    sortTarget: 'create',
  };
  const read = store.machine.openRange(first);
  let max = 0;
  while (read.result === undefined) {
    const before = push.mock.calls.length;
    read.step();
    max = Math.max(max, push.mock.calls.length - before);
  }
  expect(push.mock.calls.length).toBe(count);
  expect(max).toBeLessThan(count / 2);
  push.mockRestore();
});

describe('K4: changes between steps are invisible to', () => {
  const flags = { lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: false };
  const put = (key: string, value: string): Command => ({
    type: 'put',
    key: bytes(key),
    value: bytes(value),
    ...flags,
  });

  const runRead = <T>(read: OpenRead<T>): T => {
    while (read.result === undefined) read.step();
    return read.result.value;
  };

  test('a lookup of the oldest key in a queue', () => {
    const store = new Store(4n);
    const { machine } = store;
    for (let i = 0; i < 100; i++) store.apply(put(`q/${99 - i}`, 'before'));
    const first: Range = {
      ...defaultRange(bytes('q/'), bytes('q0')),
      limit: 1,
      sortOrder: 'ascend',
      sortTarget: 'create',
    };
    const expected = machine.range({ ...first, revision: machine.revision - 1 });
    const read = machine.openRange(first);
    expect(read.result).toBeUndefined();
    store.apply(put('q/99', 'after'));
    store.apply({ type: 'deleteRange', key: bytes('q/98'), rangeEnd: bytes(''), prevKv: false });
    const found = runRead(read);
    expect(found).toMatchObject({ kvs: [{ value: bytes('before') }], count: 100 });
    expect(expected).toMatchObject({ kvs: [{ value: bytes('before') }] });
  });

  test('a later range of a txn, when a sweep runs while an earlier range is being sorted', () => {
    const store = new Store(5n);
    const { machine } = store;
    const keys = 600;
    for (const value of ['a', 'b']) for (let i = 0; i < keys; i++) store.apply(put(`k/${i}`, `${value}${i % 7}`));
    const all = defaultRange(bytes('k/'), bytes('k0'));
    const old: Range = { ...all, revision: machine.revision - keys };
    const txn: Txn = { type: 'txn', compares: [], success: [{ ...all, sortTarget: 'value' }, old], failure: [] };
    const expected = deepCopy(readTxn(machine, txn));
    const read = machine.openTxn(txn);
    // Run until the first range has been read and is being sorted.
    for (let steps = 0; steps < keys / 2 + 1; steps++) read.step();
    expect(read.result).toBeUndefined();
    store.apply({ type: 'compact', revision: machine.revision });
    store.apply({ type: 'sweep', revision: machine.revision + 1, sub: 0 });
    expect(deepCopy(runRead(read))).toEqual(expected);
  });
});
