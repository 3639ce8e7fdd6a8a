import { setImmediate as turn } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { readAhead } from '../../src/disk/read-ahead.ts';
import type { ImageRecord } from '../../src/store/image.ts';

/** Reads `count` chunks of two numbered records, and then fails if an error is given. */
function reading(count: number, error?: Error) {
  const seen = { read: 0, wakes: 0, errors: [] as unknown[] };
  async function* chunks() {
    for (; seen.read < count; seen.read++) {
      await turn();
      yield [0, 1].map((at) => ({ key: Uint8Array.of(2 * seen.read + at), value: Uint8Array.of() }));
    }
    if (error !== undefined) throw error;
  }
  const records = readAhead(chunks(), { more: () => seen.wakes++, failed: (each) => seen.errors.push(each) });
  return { seen, records };
}

/** Takes all records as the node does: after a gap, only once it is woken. */
async function taken({ seen, records }: ReturnType<typeof reading>): Promise<number[]> {
  const numbers: number[] = [];
  for (const record of records) {
    const { wakes } = seen;
    if (record === undefined) await expect.poll(() => seen.wakes, { interval: 1 }).toBe(wakes + 1);
    else numbers.push((record as ImageRecord).key[0] as number);
  }
  return numbers;
}

test('R11: all records come in order, and each gap ends with one wake', async () => {
  expect(await taken(reading(20))).toEqual(Array.from({ length: 40 }, (_, at) => at));
});

test('S5: only a few chunks are read while nobody takes them', async () => {
  const { seen, records } = reading(100);
  records[Symbol.iterator]().next();
  for (let i = 0; i < 50; i++) await turn();
  expect(seen.read).toBeLessThanOrEqual(2);
});

test('S2: a failed read ends the records, and is told', async () => {
  const error = new Error('EIO');
  const failing = reading(2, error);
  expect(await taken(failing)).toEqual([0, 1, 2, 3]);
  expect(failing.seen.errors).toEqual([error]);
});
