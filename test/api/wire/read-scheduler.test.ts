/** Tests that reads run immediately within the budget, and round-robin beyond it. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { readsPerIterationMax } from '../../../src/base/limits.ts';
import { type Steps, stepsMsMax } from '../../../src/base/steps.ts';
import { ReadScheduler } from '../../../src/transport/rpc/read-scheduler.ts';

const nextIteration = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

test('reads within the budget do not wait', async () => {
  const scheduler = new ReadScheduler(100);
  let completed = 0;
  for (let at = 0; at < 1_000; at++) {
    scheduler.acquire('a').then(() => {
      completed++;
      scheduler.charge(20);
    });
    await Promise.resolve();
    await Promise.resolve();
    expect(completed).toBe(at + 1);
    if (at % 4 === 3) await nextIteration();
  }
});

test('a burst of reads is limited before their response sizes are known', async () => {
  const scheduler = new ReadScheduler(100);
  let released = 0;
  const all = Array.from({ length: 10 * readsPerIterationMax }, () => scheduler.acquire('a').then(() => released++));
  await Promise.resolve();
  await Promise.resolve();
  expect(released).toBe(readsPerIterationMax);
  await nextIteration();
  expect(released).toBeLessThanOrEqual(3 * readsPerIterationMax);
  await Promise.all(all);
});

test('a light caller does not wait behind the backlog of a heavy one', async () => {
  const scheduler = new ReadScheduler(100);
  const completed: string[] = [];
  const read = async (caller: string, bytes: number): Promise<void> => {
    await scheduler.acquire(caller);
    completed.push(caller);
    scheduler.charge(bytes);
  };
  scheduler.charge(100);
  const all = [...Array.from({ length: 20 }, () => read('heavy', 100)), read('light', 1)];
  expect(completed).toEqual([]);
  for (let iteration = 0; iteration < 3; iteration++) await nextIteration();
  expect(completed.slice(0, 2).sort()).toEqual(['heavy', 'light']);
  expect(completed.length).toBeLessThan(8);
  await Promise.all(all);
  expect(completed).toHaveLength(21);
});

test('small reads are released in runs, and each iteration serves several callers', async () => {
  const scheduler = new ReadScheduler();
  const completed: string[] = [];
  const callers = Array.from({ length: 100 }, (_, n) => `c${n}`);
  const all = Array.from({ length: readsPerIterationMax }, () => scheduler.acquire('first'));
  for (let round = 0; round < 20; round++)
    for (const caller of callers) all.push(scheduler.acquire(caller).then(() => void completed.push(caller)));
  await nextIteration();
  expect([completed.length, new Set(completed).size]).toEqual([readsPerIterationMax, 8]);
  await Promise.all(all);
});

test.each([
  { stepMs: 0, perTurn: 4 },
  { stepMs: 2 * stepsMsMax, perTurn: 1 },
])('steps of $stepMs ms run $perTurn per iteration', async ({ stepMs, perTurn }) => {
  let nowMs = 0;
  const clock = vi.spyOn(performance, 'now').mockImplementation(() => nowMs);
  onTestFinished(() => clock.mockRestore());
  let completed = 0;
  function* steps(): Steps<void> {
    for (; completed < 40; completed++) {
      nowMs += stepMs;
      yield;
    }
  }
  const work = new ReadScheduler().runSteps(steps(), 'a');
  await nextIteration();
  const before = completed;
  for (let iteration = 0; iteration < 5; iteration++) await nextIteration();
  expect(completed - before).toBe(5 * perTurn);
  await work;
});

test('the last steps of many jobs are limited like other steps', async () => {
  const scheduler = new ReadScheduler();
  let ended = 0;
  function* job(): Steps<void> {
    yield;
    ended++;
  }
  for (let n = 0; n < 128; n++) void scheduler.runSteps(job(), `caller ${n}`);
  await nextIteration();
  const batchSizes: number[] = [];
  while (ended < 128 && batchSizes.length < 1_000) {
    const before = ended;
    await nextIteration();
    batchSizes.push(ended - before);
  }
  expect([ended, Math.max(...batchSizes)]).toEqual([128, 4]);
});
