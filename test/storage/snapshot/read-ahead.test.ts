import { setImmediate as turn } from 'node:timers/promises';
import { expect, test } from 'vitest';
import type { BackendRecord } from '../../../src/core/store/backend.ts';
import { readAhead } from '../../../src/storage/snapshot/read-ahead.ts';

/** Reads `count` chunks of two numbered records, and then fails if an error is given. */
function startReading(count: number, error?: Error) {
  const seen = { read: 0, wakes: 0, errors: [] as unknown[] };
  async function* chunks() {
    for (; seen.read < count; seen.read++) {
      await turn();
      yield [0, 1].map((i) => ({ key: Uint8Array.of(2 * seen.read + i), value: Uint8Array.of() }));
    }
    if (error !== undefined) throw error;
  }
  const records = readAhead(chunks(), { onReadable: () => seen.wakes++, onError: (each) => seen.errors.push(each) });
  return { seen, records };
}

/** Consumes all records as the node does: after a gap, it waits for a notification. */
async function consume({ seen, records }: ReturnType<typeof startReading>): Promise<number[]> {
  const numbers: number[] = [];
  for (const record of records) {
    const { wakes } = seen;
    if (record === undefined) await expect.poll(() => seen.wakes, { interval: 1 }).toBe(wakes + 1);
    else numbers.push((record as BackendRecord).key[0] as number);
  }
  return numbers;
}

test('R11: records arrive in order, and each gap ends with one notification', async () => {
  expect(await consume(startReading(20))).toEqual(Array.from({ length: 40 }, (_, i) => i));
});

test('S5: only a few chunks are read ahead of the consumer', async () => {
  const { seen, records } = startReading(100);
  records[Symbol.iterator]().next();
  for (let i = 0; i < 50; i++) await turn();
  expect(seen.read).toBeLessThanOrEqual(2);
});

test('S2: a failed read is reported and ends the records', async () => {
  const error = new Error('EIO');
  const failing = startReading(2, error);
  expect(await consume(failing)).toEqual([0, 1, 2, 3]);
  expect(failing.seen.errors).toEqual([error]);
});
