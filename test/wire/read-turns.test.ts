/** Reads go on at once while they are few; many are let go by and by, each caller in turn. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { readsPerTurnMax } from '../../src/base/limits.ts';
import { type Steps, stepsMsMax } from '../../src/base/steps.ts';
import { ReadTurns } from '../../src/wire/read-turns.ts';

const nextTurn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

test('few wait for nothing', async () => {
  const turns = new ReadTurns(100);
  let made = 0;
  for (let at = 0; at < 1_000; at++) {
    turns.take('a').then(() => {
      made++;
      turns.spent(20);
    });
    await Promise.resolve();
    await Promise.resolve();
    expect(made).toBe(at + 1);
    if (at % 4 === 3) await nextTurn();
  }
});

test('many that ask in one go wait too, before anybody knows how large their answers are', async () => {
  const turns = new ReadTurns(100);
  let letGo = 0;
  const all = Array.from({ length: 10 * readsPerTurnMax }, () => turns.take('a').then(() => letGo++));
  await Promise.resolve();
  await Promise.resolve();
  expect(letGo).toBe(readsPerTurnMax);
  await nextTurn();
  expect(letGo).toBeLessThanOrEqual(3 * readsPerTurnMax);
  await Promise.all(all);
});

test('many wait; a turn makes its share, and a caller with little is not behind one with much', async () => {
  const turns = new ReadTurns(100);
  const made: string[] = [];
  const ask = async (caller: string, bytes: number): Promise<void> => {
    await turns.take(caller);
    made.push(caller);
    turns.spent(bytes);
  };
  turns.spent(100);
  const all = [...Array.from({ length: 20 }, () => ask('much', 100)), ask('little', 1)];
  expect(made).toEqual([]);
  for (let turn = 0; turn < 3; turn++) await nextTurn();
  expect(made.slice(0, 2).sort()).toEqual(['little', 'much']);
  expect(made.length).toBeLessThan(8);
  await Promise.all(all);
  expect(made).toHaveLength(21);
});

test('small reads of one caller go in runs, and a turn still serves several callers', async () => {
  const turns = new ReadTurns();
  const made: string[] = [];
  const callers = Array.from({ length: 100 }, (_, n) => `c${n}`);
  const all = Array.from({ length: readsPerTurnMax }, () => turns.take('first'));
  for (let round = 0; round < 20; round++)
    for (const caller of callers) all.push(turns.take(caller).then(() => void made.push(caller)));
  await nextTurn();
  expect([made.length, new Set(made).size]).toEqual([readsPerTurnMax, 8]);
  await Promise.all(all);
});

test.each([
  { stepMs: 0, perTurn: 4 },
  { stepMs: 2 * stepsMsMax, perTurn: 1 },
])('of steps that take $stepMs ms a turn makes $perTurn', async ({ stepMs, perTurn }) => {
  let nowMs = 0;
  const clock = vi.spyOn(performance, 'now').mockImplementation(() => nowMs);
  onTestFinished(() => clock.mockRestore());
  let made = 0;
  function* working(): Steps<void> {
    for (; made < 40; made++) {
      nowMs += stepMs;
      yield false;
    }
  }
  const work = new ReadTurns().work(working(), 'a');
  await nextTurn();
  const before = made;
  for (let turn = 0; turn < 5; turn++) await nextTurn();
  expect(made - before).toBe(5 * perTurn);
  await work;
});

test('the last steps of many long jobs go as few in a turn as the others', async () => {
  const turns = new ReadTurns();
  let ended = 0;
  function* job(): Steps<void> {
    yield false;
    ended++;
  }
  for (let n = 0; n < 128; n++) void turns.work(job(), `caller ${n}`);
  await nextTurn();
  const lots: number[] = [];
  while (ended < 128 && lots.length < 1_000) {
    const before = ended;
    await nextTurn();
    lots.push(ended - before);
  }
  expect([ended, Math.max(...lots)]).toEqual([128, 4]);
});
