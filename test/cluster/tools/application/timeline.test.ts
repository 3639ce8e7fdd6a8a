/** The holds and losses in the report of an application's chaos test. */
import { expect, test } from 'vitest';
import { HoldLog } from '../../../../cluster/chaos/application/holds.ts';
import { describeGroup, findFault, groupLosses } from '../../../../cluster/chaos/application/losses.ts';

test("a copy's holds stay apart if others held the lock between them, also if they are recorded late", () => {
  const log = new HoldLog();
  // After an outage, the events of several holders arrive together.
  const holds = [
    { copy: 1, fromMs: 0, toMs: 9_000 },
    { copy: 2, fromMs: 9_000, toMs: 9_005 },
    { copy: 1, fromMs: 9_605, toMs: 9_900 },
    { copy: 3, fromMs: 9_300, toMs: 9_605 },
    { copy: 1, fromMs: 9_005, toMs: 9_300 },
  ];
  for (const hold of holds) log.add({ ...hold, lock: 'ledger' });
  expect(log.all).toMatchObject(holds);
});

test('many short holds are merged and counted, and a long one stays as it is', () => {
  const log = new HoldLog();
  const long = { copy: 1, lock: 'a', fromMs: 0, toMs: 5_000 };
  log.add(long);
  for (let i = 0; i < 50_000; i++) {
    log.add({ copy: 1 + (i % 3), lock: 'a', fromMs: 5_000 + 9 * i, toMs: 5_008 + 9 * i });
  }
  expect(log.all.length).toBeLessThanOrEqual(2_000);
  expect(log.all.reduce((sum, { count }) => sum + count, 0)).toBe(50_001);
  expect(log.all).toContainEqual({ ...long, count: 1 });
});

test('a loss is explained by a fault that affected its holder while it had the lock', () => {
  const faults = [
    { fault: 'kill-holder', copy: 1, fromMs: 10, toMs: 20 },
    { fault: 'lose-quorum', copy: undefined, fromMs: 30, toMs: 40 },
    { fault: 'pause-holder', copy: 2, fromMs: 50, toMs: 60 },
  ];
  const explain = (copy, fromMs, toMs) => findFault(faults, { copy, fromMs, toMs })?.fault;
  expect(explain(1, 0, 55)).toBe('kill-holder');
  expect(explain(1, 15, 55)).toBe('lose-quorum');
  expect(explain(2, 0, 55)).toBe('pause-holder');
  expect(explain(2, 0, 25)).toBeUndefined();
  expect(explain(2, 61, 70)).toBeUndefined();
});

test('the losses of one lease are one line, which begins with the leadership', () => {
  const loss = (type, lock, lease, atMs) => ({ type, lock, lease, atMs, copy: 2, token: '7', cause: 'it expired' });
  const losses = [
    ...[0, 1, 2].map((partition) => loss('partitions', `partitions:p/8/${partition}`, 'a', 100)),
    loss('semaphore', 'other', 'b', 100),
    loss('election', 'boss', 'a', 300),
    loss('lock', 'later', 'a', 9_000),
  ];
  expect(groupLosses(losses).map(describeGroup)).toEqual([
    'copy 2 lost the leadership of "boss" (token 7), the lock "partitions:p/8/0" (token 7) and 2 like it: it expired',
    'copy 2 lost the semaphore "other" (token 7): it expired',
    'copy 2 lost the lock "later" (token 7): it expired',
  ]);
});
