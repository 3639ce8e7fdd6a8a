import { expect, test } from 'vitest';
import { inputsPerTurnMax } from '../../../../src/base/limits.ts';
import { QueryQueue } from '../../../../src/core/lessor/primary/query-queue.ts';

test('confirmed and deferred queries are taken in order, a bounded number per turn', () => {
  const queue = new QueryQueue<number>();
  const count = 2 * inputsPerTurnMax + 7;
  for (let key = 0; key <= count; key++) {
    queue.push({ key, kind: 'keepAlive', id: 1n, ticket: key < count ? 1 : 2, receiptMs: 0 });
  }
  queue.confirmRound(1, 5);
  queue.confirmRound(2, 6);
  for (const length of [inputsPerTurnMax, inputsPerTurnMax, 8]) {
    const confirmed = queue.takeReady(4);
    expect(confirmed.length).toBe(length);
    for (const query of confirmed) queue.defer(query);
  }
  expect([queue.hasReady(4), queue.takeReady(4)]).toEqual([false, []]);
  const turns = [5, 5, 5, 6].map((applied) => ({ taken: queue.takeReady(applied), more: queue.hasReady(applied) }));
  expect(turns.map(({ taken }) => taken.length)).toEqual([inputsPerTurnMax, inputsPerTurnMax, 7, 1]);
  expect(turns.map(({ more }) => more)).toEqual([true, true, false, false]);
  expect(turns.flatMap(({ taken }) => taken).every(({ key }, at) => key === at)).toBe(true);
});
