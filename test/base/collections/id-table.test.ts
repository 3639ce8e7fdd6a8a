/** @module-tag slow */
import { describe, expect, it, onTestFinished } from 'vitest';
import { Int32Column } from '../../../src/base/collections/columns.ts';
import { hashId, IdTable, NO_SLOT } from '../../../src/base/collections/id-table.ts';
import { Prng } from '../../../src/base/prng.ts';

const MIN = -(2n ** 63n);
const MAX = 2n ** 63n - 1n;

describe('IdTable', () => {
  it('keeps every bit of an id', () => {
    const table = new IdTable();
    const ids = [
      0n,
      1n,
      -1n,
      MIN,
      MAX,
      7587861231231231231n,
      7587861231231231232n,
      1n << 32n,
      (1n << 32n) + 1n,
      -(1n << 32n),
    ];
    const slots = ids.map((id) => table.add(id));
    expect(new Set(slots).size).toBe(ids.length);
    ids.forEach((id, i) => {
      expect(table.find(id)).toBe(slots[i]);
      expect(table.idAt(slots[i] as number)).toBe(id);
    });
    expect(table.find(2n)).toBe(NO_SLOT);
    expect(table.findHalves(-1, -1)).toBe(table.find(-1n));
    expect(() => table.add(MIN)).toThrow('added only once');
  });

  it.each([1, 2, 3, 4])('behaves like a Map under churn, seed %i', (seed) => {
    const prng = new Prng(seed, 'id-table');
    const table = new IdTable();
    const model = new Map<bigint, number>();
    // A few clustered ids produce long probe sequences, and removals from their middle.
    const randomId = () =>
      BigInt.asIntN(64, (BigInt(prng.below(3)) << 40n) - BigInt(prng.below(400)) * (seed % 2 === 0 ? 1n : 4096n));
    for (let i = 0; i < 20_000; i++) {
      const id = randomId();
      const slot = model.get(id);
      expect(table.find(id), `seed ${seed} step ${i}`).toBe(slot ?? NO_SLOT);
      if (slot === undefined) model.set(id, table.add(id));
      else {
        table.remove(slot);
        model.delete(id);
      }
    }
    expect(table.size).toBe(model.size);
    expect(new Set(model.values()).size).toBe(model.size);
    for (const [id, slot] of model) expect(table.idAt(slot)).toBe(id);
    expect(table.slotCount).toBeLessThanOrEqual(1_200);
  });

  it('does not grow beyond its peak size under churn (C46)', () => {
    const table = new IdTable();
    for (let i = 0; i < 1_000_000; i++) {
      const slot = table.add(BigInt(i) * 0x9e3779b97f4an);
      table.remove(slot);
    }
    expect(table.slotCount).toBe(1);
    expect(table.size).toBe(0);
  });

  it('restores ids to their slots and leaves the gaps free', () => {
    const table = new IdTable();
    expect(table.restoreHalves(3, 0, 7)).toBe(true);
    expect(table.restoreHalves(70, -1, -7)).toBe(true);
    expect(table.restoreHalves(71, 0, 7)).toBe(false);
    expect([table.find(7n), table.find(-7n), table.size, table.slotCount]).toEqual([3, 70, 2, 71]);
    const newSlots = Array.from({ length: 70 }, (_, i) => table.add(BigInt(100 + i)));
    expect(new Set([...newSlots, 3, 70]).size).toBe(72);
    expect([Math.min(...newSlots), Math.max(...newSlots)]).toEqual([0, 71]);
    expect(newSlots.slice(0, -1).every((slot) => slot < 70)).toBe(true);
    expect(() => table.restoreHalves(5, 0, 1_000)).toThrow('ascending');
  });

  it('throws when a free slot is removed', () => {
    const table = new IdTable();
    const slot = table.add(5n);
    table.remove(slot);
    expect(() => table.remove(slot)).toThrow('must be occupied');
  });
});

it('ids crafted to collide under one seed do not collide under another', () => {
  const defaultSeed = 0x297a2d39;
  const collidingIds = Array.from({ length: 8_000 }, (_, i): [number, number] => {
    const lo = i + 1;
    const first = Math.imul(lo ^ defaultSeed, 0x2c1b3c6d);
    return [first ^ (first >>> 16), lo];
  });
  // Counts the distinct home cells in a table of 2^14 cells.
  const homes = (seed: number): number => new Set(collidingIds.map(([hi, lo]) => hashId(hi, lo, seed) & 0x3fff)).size;
  expect(homes(defaultSeed)).toBe(1);
  for (const seed of [1, 0x1234_5678, 0xffff_ffff]) expect(homes(seed), `seed ${seed}`).toBeGreaterThan(4_000);
});

describe('incremental rehashing', () => {
  it.each([1, 2, 3])('behaves like a Map while the table grows, seed %i', (seed) => {
    const prng = new Prng(seed, 'id-table');
    const table = new IdTable(seed);
    const model = new Map<bigint, number>();
    const wrong: bigint[] = [];
    for (let i = 0; i < 150_000; i++) {
      const id = BigInt(prng.below(1_000 + i));
      const slot = model.get(id);
      if (table.find(id) !== (slot ?? NO_SLOT)) wrong.push(id);
      if (slot === undefined) model.set(id, table.add(id));
      else {
        table.remove(slot);
        model.delete(id);
      }
    }
    for (const [id, slot] of model) if (table.find(id) !== slot) wrong.push(id);
    expect(wrong).toEqual([]);
    expect(model.size).toBeGreaterThan(40_000);
  });

  it.each([1, 7, 300])('finds restored ids when one slot in %i is occupied', (every) => {
    const table = new IdTable();
    const ids = Array.from({ length: 20_000 }, (_, n) => n + 1);
    expect(ids.filter((id) => !table.restoreHalves(id * every, 0, id))).toEqual([]);
    expect(ids.filter((id) => table.findHalves(0, id) !== id * every)).toEqual([]);
    expect(table.findHalves(0, 0)).toBe(NO_SLOT);
  });

  it('reads a bounded number of ids per insertion', () => {
    const table = new IdTable();
    let reads = 0;
    const { get } = Int32Column.prototype;
    Int32Column.prototype.get = function (slot) {
      reads++;
      return get.call(this, slot);
    };
    onTestFinished(() => {
      Int32Column.prototype.get = get;
    });
    let readsMax = 0;
    for (let id = 1; id <= 300_000; id++) {
      reads = 0;
      table.addHalves(0, id);
      if (id > 5_000) readsMax = Math.max(readsMax, reads);
    }
    expect(readsMax).toBeGreaterThan(0);
    expect(readsMax).toBeLessThan(64);
  });
});
