import * as fc from 'fast-check';
import { describe, expect, it, test, vi } from 'vitest';
import { assert } from '../../../src/base/assert.ts';
import { byteString, toBytes } from '../../../src/base/bytes.ts';
import { Int32ArrayPool } from '../../../src/base/collections/int32-array-pool.ts';
import { SlotHashTable, slotsMax } from '../../../src/base/collections/slot-hash-table.ts';
import { BRANCH_MAX, SlotTree } from '../../../src/base/collections/slot-tree.ts';
import { LEAF_MAX, Leaf, type SlotKeys } from '../../../src/base/collections/slot-tree-leaf.ts';
import { Prng } from '../../../src/base/prng.ts';
import { runToCompletion } from '../../../src/base/steps.ts';

/** A tree and a hash table over keys stored in an array. */
class Slots {
  readonly keys: string[] = [];
  readonly #slots = new Map<string, number>();
  readonly #slotKeys: SlotKeys = {
    keyAt: (slot) => this.keys[slot] as string,
    compare: (slot, key, knownPrefix) => {
      const own = this.keys[slot] as string;
      if (own.slice(0, knownPrefix) !== key.slice(0, knownPrefix)) {
        throw new Error(`${own} and ${key} share less than ${knownPrefix}`);
      }
      let at = knownPrefix;
      while (at < own.length && own[at] === key[at]) at++;
      if (own === key) return 0;
      return own > key ? at + 1 : -at - 1;
    },
  };
  readonly tree = new SlotTree(this.#slotKeys);
  readonly table = new SlotHashTable({ hasKey: (slot, key) => this.keys[slot] === byteString(key) }, 7);

  add(key: string): void {
    this.#slots.set(key, this.keys.length);
    this.tree.add(key, this.keys.push(key) - 1);
  }

  delete(key: string): boolean {
    return this.tree.delete(key, this.#slots.get(key) ?? -1);
  }

  /** Asserts the shape of a subtree, and returns its height. */
  checkShape(node = this.tree.root): number {
    assert(node === this.tree.root || node.width > 0, 'only the root may be empty');
    if (node instanceof Leaf) {
      const keys = Array.from(node.slots.subarray(0, node.size), (slot) => this.keys[slot] as string);
      for (let i = 1; i < keys.length; i++) assert((keys[i - 1] as string) < (keys[i] as string), 'keys ascend');
      return 1;
    }
    assert(node.width <= BRANCH_MAX, 'no branch is too wide');
    assert(node.separators.length === node.children.length - 1, 'there is one separator between two children');
    assert(node.size === node.children.reduce((sum, { size }) => sum + size, 0), 'a branch counts the keys below it');
    const heights = node.children.map((child) => this.checkShape(child));
    assert(new Set(heights).size === 1, 'all leaves have the same depth');
    return (heights[0] as number) + 1;
  }

  between(from: string, to: string | undefined, max = Number.POSITIVE_INFINITY): string[] {
    const seen: string[] = [];
    this.tree.scan(from, to, (slot) => seen.push(this.keys[slot] as string) < max);
    return seen;
  }
}

/** A small alphabet that includes 0xff, so that keys collide and byte order matters. */
const key = fc.string({ unit: fc.constantFrom('\0', 'a', 'b', '\x7f', '\x80', '\xff'), maxLength: 4 });
const bound = fc.option(key, { nil: undefined });

describe('SlotTree', () => {
  it('behaves like a sorted Set', async () => {
    await fc.assert(
      fc.property(fc.array(fc.tuple(fc.boolean(), key), { maxLength: 600 }), key, bound, (steps, from, to) => {
        const slots = new Slots();
        const model = new Set<string>();
        for (const [adds, each] of steps) {
          if (!adds) expect(slots.delete(each)).toBe(model.delete(each));
          else if (!model.has(each)) slots.add(each);
          if (adds) model.add(each);
        }
        slots.checkShape();
        expect(slots.tree.size).toBe(model.size);
        const expected = [...model].filter((each) => each >= from && (to === undefined || each < to)).sort();
        expect(slots.between(from, to)).toEqual(expected);
        expect(slots.tree.count(from, to)).toBe(expected.length);
      }),
      { numRuns: 200 },
    );
  });

  it.each(['ascending', 'descending', 'random', 'nearly ascending', 'from four writers'])(
    'grows several levels and shrinks to nothing, %s',
    { tags: ['slow'] },
    (order) => {
      const prng = new Prng(7, order);
      const count = 20_000;
      const keys = Array.from({ length: count }, (_, i) => i.toString(36).padStart(5, '0'));
      if (order === 'descending') keys.reverse();
      if (order === 'nearly ascending') {
        for (let at = 20; at < count; at++) keys.splice(at - prng.below(20), 0, ...keys.splice(at, 1));
      }
      if (order === 'from four writers') for (let at = 0; at < count; at++) keys[at] = `${(at >>> 3) % 4}${keys[at]}`;
      if (order === 'random') keys.sort(() => (prng.chance(0.5) ? -1 : 1));
      const slots = new Slots();
      for (const each of keys) slots.add(each);
      slots.checkShape();
      const all = [...keys].sort();
      expect(slots.between('', undefined)).toEqual(all);
      for (let i = 0; i < 200; i++) {
        const [a, b] = [prng.below(count), prng.below(count)];
        expect(slots.tree.count(all[a] as string, all[b] as string)).toBe(Math.max(0, b - a));
      }
      for (let i = 0; i < count; i++) {
        expect(slots.delete(keys[(i * 7919) % count] as string)).toBe(true);
        if (i % 2500 !== 0) continue;
        slots.checkShape();
        expect(slots.tree.size).toBe(count - i - 1);
      }
      expect(slots.between('', undefined)).toEqual([]);
      expect(slots.delete('00000')).toBe(false);
    },
  );

  it('uses few leaves for descending keys after a full leaf, and reuses them after deletion', () => {
    const [acquire, release] = [
      vi.spyOn(Int32ArrayPool.prototype, 'acquire'),
      vi.spyOn(Int32ArrayPool.prototype, 'release'),
    ];
    const slots = new Slots();
    const keys = Array.from({ length: 5_000 }, (_, i) => String(i < LEAF_MAX ? i : 9_999 - i).padStart(4, '0'));
    for (const each of keys) slots.add(each);
    const leaves = acquire.mock.calls.length;
    expect(leaves).toBeLessThanOrEqual(2 + keys.length / (LEAF_MAX / 2));
    for (const each of keys) slots.delete(each);
    expect(release).toHaveBeenCalledTimes(leaves - 1);
    for (const each of keys) slots.add(each);
    expect(new Set(acquire.mock.results.map(({ value }) => value)).size).toBe(leaves);
    expect(slots.between('', undefined)).toEqual(keys.toSorted());
    vi.restoreAllMocks();
  });

  it('keeps leaves full when keys arrive nearly in order', () => {
    const acquire = vi.spyOn(Int32ArrayPool.prototype, 'acquire');
    const slots = new Slots();
    // Adjacent runs of 64 keys are swapped.
    const keys = Array.from({ length: 100 * LEAF_MAX }, (_, i) => String((i + 32) ^ 64).padStart(5, '0'));
    for (const each of keys) slots.add(each);
    slots.checkShape();
    expect(slots.between('', undefined)).toEqual(keys.toSorted());
    expect(acquire.mock.calls.length).toBeLessThan(115);
    vi.restoreAllMocks();
  });

  it('fills leaves completely on append', () => {
    const acquire = vi.spyOn(Int32ArrayPool.prototype, 'acquire');
    const [slots, prng] = [new Slots(), new Prng(7, 'append')];
    for (let from = 0; from < 100 * LEAF_MAX; from = slots.keys.length) {
      const to = from + prng.pick([0, 1, 200, LEAF_MAX, 700]);
      for (let slot = from; slot < to; slot++) slots.keys.push(String(slot).padStart(5, '0'));
      slots.tree.append(from, to);
    }
    slots.checkShape();
    expect(slots.between('', undefined)).toEqual(slots.keys);
    expect(acquire).toHaveBeenCalledTimes(Math.ceil(slots.keys.length / LEAF_MAX));
    vi.restoreAllMocks();
  });

  it('keeps a leaf of appended slots full when a higher key is added', () => {
    const [full, right] = [0, 1].map(() => new Leaf(new Int32ArrayPool(LEAF_MAX))) as [Leaf, Leaf];
    full.append(0, LEAF_MAX);
    full.split(right, LEAF_MAX, 999);
    expect([full.size, right.size, right.slots[0]]).toEqual([LEAF_MAX, 1, 999]);
  });

  it('handles appended slots with gaps, and writes to leaves that are not yet allocated', () => {
    const [slots, prng, model] = [new Slots(), new Prng(8, 'gaps'), new Set<string>()];
    for (let slot = 0; slot < 30_000; slot++) slots.keys.push(String(slot).padStart(5, '0'));
    for (let from = 3; from < 28_000; from += prng.pick([0, 0, 1, 5])) {
      const to = from + prng.pick([0, 1, 30, LEAF_MAX, 1_500]);
      slots.tree.append(from, to);
      for (; from < to; from++) model.add(slots.keys[from] as string);
    }
    for (let slot = 5_000; slot < 15_000; slot++) {
      const key = slots.keys[slot] as string;
      if (slot % 3_000 < 1_000) expect(slots.tree.delete(key, slot)).toBe(model.delete(key));
    }
    for (let slot = 0; slot < 30_000; slot += 700) {
      const key = `${slots.keys[slot]}+`;
      slots.tree.add(key, slots.keys.push(key) - 1);
      model.add(key);
    }
    slots.checkShape();
    expect(slots.between('', undefined)).toEqual([...model].sort());
  });

  it('stops a scan when the visitor returns false', () => {
    const slots = new Slots();
    for (let i = 0; i < 500; i++) slots.add(String(i).padStart(3, '0'));
    expect(slots.between('100', undefined, 3)).toEqual(['100', '101', '102']);
  });
});

test('SlotHashTable finds every key under churn', () => {
  const prng = new Prng(7, 'hashed');
  const slots = new Slots();
  const model = new Map<string, number>();
  for (let step = 0; step < 60_000; step++) {
    const each = prng.below(20_000).toString(36);
    const known = model.get(each);
    if (slots.table.find(toBytes(each)) !== (known ?? -1)) {
      throw new Error(`${each} is at ${slots.table.find(toBytes(each))}, not ${known}`);
    }
    if (known === undefined) {
      const slot = slots.keys.push(each) - 1;
      slots.table.add(slot, slots.table.hash(toBytes(each)));
      model.set(each, slot);
    } else if (prng.chance(0.7)) {
      slots.table.delete(known);
      model.delete(each);
    }
  }
  expect(model.size).toBeGreaterThan(5_000);
  for (const [each, slot] of model) expect(slots.table.find(toBytes(each))).toBe(slot);
});

test.each([1, 5_000, 2 ** 20 + 5])(
  'SlotHashTable holds %i reserved keys without splitting',
  { tags: ['slow'] },
  (count) => {
    const key = Buffer.alloc(4);
    const keyOf = (slot: number): Buffer => key.subarray(0, key.writeInt32LE(slot));
    const slots = new SlotHashTable({ hasKey: (slot) => key.readInt32LE() === slot }, 7);
    const acquire = vi.spyOn(Int32ArrayPool.prototype, 'acquire');
    const steps = [...slots.reserve(count)].length;
    const reserved = acquire.mock.calls.length;
    expect(reserved).toBeLessThan(16 * (steps + 1));
    for (let slot = 0; slot < count; slot++) slots.add(slot, slots.hash(keyOf(slot)));
    expect(acquire, 'no segment splits').toHaveBeenCalledTimes(reserved);
    acquire.mockRestore();
    let found = 0;
    while (slots.find(keyOf(found)) === found) found++;
    expect(found).toBe(count);
  },
);

test('SlotHashTable handles the overflow of a reserved segment', () => {
  // All hashes map to the first of four segments.
  const hashes = Int32Array.from({ length: 5_000 }, (_, slot) => Math.imul(slot, 0x9e37_79b1) & ~0x3_0000);
  const slots = new SlotHashTable({ hasKey: () => true }, 7);
  runToCompletion(slots.reserve(hashes.length));
  for (const [slot, hash] of hashes.entries()) slots.add(slot, hash);
  expect(Array.from(hashes, (hash) => slots.find(toBytes(''), hash))).toEqual([...hashes.keys()]);
});

test('S5: the highest slot is usable, and the next one throws', () => {
  const slots = new SlotHashTable({ hasKey: () => true }, 1);
  slots.add(slotsMax - 1, slots.hash(toBytes('last')));
  expect(slots.find(toBytes('last'))).toBe(slotsMax - 1);
  expect(() => slots.add(slotsMax, 0)).toThrow('S5');
});
