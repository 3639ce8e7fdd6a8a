/** Tests the scheduler's budget of 1.5 ms per event loop iteration, on a clock that only its tasks advance. */
import { setImmediate as nextIteration } from 'node:timers/promises';
import { beforeEach, expect, test, vi } from 'vitest';
import { type Priority, Scheduler } from '../../src/platform/scheduler.ts';

let nowMs: number;
let ran: string[];
let scheduler: Scheduler;

beforeEach(async () => {
  // Let the previous test's tasks finish.
  for (let n = 0; n < 200; n++) await nextIteration();
  nowMs = 0;
  ran = [];
  scheduler = new Scheduler(() => nowMs);
});

function work(name: string, ms: number): void {
  nowMs += ms;
  ran.push(name);
}

function add(count: number, ms: number, priority: Priority, client: string): void {
  for (let n = 0; n < count; n++) void scheduler.run(priority, () => work(client, ms), client);
}

function spendBudget(): void {
  scheduler.startBudget();
  nowMs += 10;
}

/** Returns what ran in each of the next iterations. */
async function iterations(count: number): Promise<string[]> {
  const all: string[] = [];
  for (let n = 0; n < count; n++) {
    await nextIteration();
    all.push(ran.splice(0).join(''));
  }
  return all;
}

test('tasks run at once until the budget is spent, and the rest in later iterations', async () => {
  add(7, 0.5, 'request', 'a');
  expect(ran.splice(0)).toHaveLength(3);
  expect(await iterations(3)).toEqual(['aaa', 'a', '']);
});

test('priorities share one budget, in order', async () => {
  spendBudget();
  add(20, 0.125, 'background', 'g');
  add(20, 0.125, 'bulk', 'b');
  add(4, 0.125, 'request', 'r');
  add(3, 0.125, 'watch', 'w');
  expect(await iterations(2)).toEqual(['wwwrrrbbbggg', 'rbbbbbbggggg']);
});

test('slow tasks starve no lower priority', async () => {
  spendBudget();
  add(9, 50, 'watch', 'w');
  add(9, 50, 'background', 'g');
  expect(await iterations(2)).toEqual(['wg', 'wg']);
});

test.each([
  [2, ['h', 'l', 'h']],
  [0.125, ['hhhhhhhhlhhh', 'hhhhhhhhh', '']],
])('a light client does not wait for the backlog of a heavy one, with tasks of %d ms', async (ms, expected) => {
  spendBudget();
  add(20, ms, 'request', 'h');
  add(1, ms, 'request', 'l');
  expect(await iterations(3)).toEqual(expected);
});

test('a new task does not overtake waiting ones, even if time is left', async () => {
  spendBudget();
  for (const name of 'abc') void scheduler.run('request', () => work(name, 0.5));
  add(1, 0, 'bulk', '-');
  expect(await iterations(1)).toEqual(['ab-']);
  expect(scheduler.isSpent()).toBe(false);
  void scheduler.run('request', () => work('d', 0.5));
  expect(await iterations(1)).toEqual(['cd']);
});

test('steps keep to the share of their priority, and the first runs at once', async () => {
  function* steps() {
    for (let n = 0; n < 8; n++) yield work('s', 0.25);
    return 'result';
  }
  spendBudget();
  const result = scheduler.runSteps('bulk', steps());
  expect(ran.splice(0)).toEqual(['s']);
  add(6, 0.25, 'background', 'g');
  expect(await iterations(3)).toEqual(['sssggg', 'sssggg', 's']);
  expect(await result).toBe('result');
});

test('a task that throws fails only its own caller', async () => {
  spendBudget();
  const failing = scheduler.run('request', () => JSON.parse('{'));
  const next = scheduler.run('request', () => 7);
  await expect(failing).rejects.toThrow(SyntaxError);
  expect(await next).toBe(7);
});

test('runSoon waits for the caller to return, but not for the next iteration', async () => {
  void scheduler.runSoon('watch', () => work('w', 0));
  expect(ran).toEqual([]);
  await undefined;
  expect(ran).toEqual(['w']);
});

test('an idle scheduler lets the event loop sleep', async () => {
  add(4, 1, 'bulk', 'b');
  await iterations(3);
  const immediate = vi.spyOn(globalThis, 'setImmediate');
  await iterations(3);
  expect(immediate).not.toHaveBeenCalled();
  immediate.mockRestore();
});

test('a sequence of bulk tasks leaves time for requests', async () => {
  const send = async () => {
    for (let n = 0; n < 3; n++) await scheduler.run('bulk', () => work('b', 0.5));
  };
  void send();
  expect(await iterations(3)).toEqual(['b', 'b', 'b']);
});

test('the work after pauseInOrder is timed, however many callers wait', async () => {
  spendBudget();
  for (const name of 'abcde') void scheduler.pauseInOrder('metrics').then(() => work(name, 1));
  expect(await iterations(3)).toEqual(['ab', 'cd', 'e']);
});
