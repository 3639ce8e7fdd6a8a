import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { turnGatherMsMax, turnLooksMax } from '../../src/base/limits.ts';
import type { Node } from '../../src/node/node.ts';
import { TurnLoop, vainLooksMax } from '../../src/server/turn-loop.ts';
import { isLongTurn, longTurnMsMin } from '../../src/socket/long-turn.ts';

const tickMs = 20;
/** Of these timers, between a wake and its turn in the check phase. */
const checkMs = 1;

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

/** A loop whose node notes when it takes turns; a tick wakes it, as the real one. `inTurn` runs in the first one. */
function started(inTurn = (_loop: TurnLoop): void => {}): { readonly loop: TurnLoop; readonly turns: number[] } {
  const turns: number[] = [];
  const loop: TurnLoop = new TurnLoop(tickMs, (error) => {
    throw error;
  });
  const startMs = performance.now();
  const turn = (): void => {
    if (turns.push(performance.now() - startMs) === 1) inTurn(loop);
  };
  const node = { turn, enqueue: () => loop.wake(), queued: 0 };
  loop.start(node as unknown as Node);
  return { loop, turns };
}

test('an alarm takes a turn before the next tick, once, and of two the earlier holds', async () => {
  const { loop, turns } = started();
  loop.wakeIn(12);
  loop.wakeIn(12.4);
  loop.wakeIn(7);
  loop.wakeIn(9);
  await vi.advanceTimersByTimeAsync(2 * tickMs - 1);
  expect(turns).toEqual([7 + checkMs, tickMs + checkMs]);
  loop.stop();
});

test('alarms come to whole milliseconds, never early; after the end there is none', async () => {
  const { loop, turns } = started();
  loop.wakeIn(3.2);
  await vi.advanceTimersByTimeAsync(5);
  expect(turns).toEqual([4 + checkMs]);
  loop.wakeIn(2);
  loop.stop();
  await vi.advanceTimersByTimeAsync(100);
  expect(turns).toEqual([4 + checkMs]);
});

test.each([
  ['nothing', undefined, []],
  ['a later time', 9, [9 + checkMs]],
  ['the same time', 5, [5 + checkMs]],
  ['an earlier time', 2, [2 + checkMs]],
])('a turn before an alarm that asks for %s decides', async (_what, delayMs, later) => {
  const { loop, turns } = started((same) => delayMs === undefined || same.wakeIn(delayMs));
  loop.wakeIn(5);
  loop.wake();
  await vi.advanceTimersByTimeAsync(tickMs - 1);
  expect(turns).toEqual([0, ...later]);
  loop.stop();
});

test('a delay counts from the start of its turn, however long that takes', async () => {
  const { loop, turns } = started((same) => {
    vi.advanceTimersByTime(4);
    same.wakeIn(10);
  });
  loop.wake();
  await vi.advanceTimersByTimeAsync(tickMs - 5);
  // Once the clock was moved inside a turn, these timers give the check phase no time.
  expect(turns).toEqual([0, 10]);
  loop.stop();
});

/** Each look at the sockets takes so long and brings as many inputs as `brings` says, from the first one on; when is the turn? */
async function turnAt(
  brings: readonly number[],
  lookMs = 0,
): Promise<{ readonly looks: number; readonly inputs: number }> {
  let looks = 0;
  let queued = 0;
  let nowMs = 0;
  const clock = vi.spyOn(performance, 'now').mockImplementation(() => nowMs);
  const turns: { readonly looks: number; readonly inputs: number }[] = [];
  const loop = new TurnLoop(tickMs, (error) => {
    throw error;
  });
  const node = {
    enqueue: () => {},
    get queued(): number {
      queued += brings[looks++] ?? 0;
      nowMs += lookMs;
      return queued;
    },
    turn: () => turns.push({ looks, inputs: queued }),
  };
  loop.start(node as unknown as Node);
  loop.wake();
  await vi.advanceTimersByTimeAsync(tickMs / 2);
  loop.stop();
  clock.mockRestore();
  expect(turns).toHaveLength(1);
  return turns[0] as (typeof turns)[number];
}

test('a turn waits for the next look as long as looks bring something', async () => {
  expect(await turnAt([1])).toEqual({ looks: 2, inputs: 1 });
  expect(await turnAt([1, 2, 0, 5])).toEqual({ looks: 3, inputs: 3 });
  expect(await turnAt([0, 7])).toEqual({ looks: 1, inputs: 0 });
});

test('and for no more than so many looks, nor longer than so long', async () => {
  const steady = Array.from({ length: 2 * turnLooksMax }, () => 1);
  expect(await turnAt(steady)).toEqual({ looks: turnLooksMax, inputs: turnLooksMax });
  expect(await turnAt(steady, turnGatherMsMax)).toEqual({ looks: 2, inputs: 2 });
});

test('a lone input waits for a second look only now and then while those bring nothing, and always once one does', async () => {
  const loop = new TurnLoop(60_000, (error) => {
    throw error;
  });
  let [looks, second] = [0, 0];
  const node = {
    get queued(): number {
      return ++looks === 1 ? 1 : 1 + second;
    },
    turn: () => {},
  };
  loop.start(node as unknown as Node);
  /** In how many of so many turns it looks again. */
  const lookedAgain = async (turns: number): Promise<number> => {
    let count = 0;
    for (let turn = 0; turn < turns; turn++) {
      looks = 0;
      loop.wake();
      await vi.advanceTimersByTimeAsync(5 * checkMs);
      if (looks > 1) count++;
    }
    return count;
  };
  expect(await lookedAgain(vainLooksMax + 1)).toBe(vainLooksMax + 1);
  expect(await lookedAgain(3 * vainLooksMax)).toBe(3);
  second = 1;
  await lookedAgain(vainLooksMax);
  expect(await lookedAgain(vainLooksMax)).toBe(vainLooksMax);
  loop.stop();
});

test('no turn follows before the rest that the last one asks for is over; what comes meanwhile waits', async () => {
  const turns: number[] = [];
  const rests = [5, 0];
  const fail = (error: Error): never => {
    throw error;
  };
  const loop: TurnLoop = new TurnLoop(tickMs, fail, () => rests.shift() ?? 0);
  const startMs = performance.now();
  // It has more to do, and says so within its turn.
  const node = {
    enqueue: () => {},
    queued: 0,
    turn: () => {
      turns.push(performance.now() - startMs);
      if (turns.length < 3) loop.wake();
    },
  };
  loop.start(node as unknown as Node);
  loop.wake();
  await vi.advanceTimersByTimeAsync(tickMs);
  loop.stop();
  const [first = 0, second = 0, third = 0] = turns;
  expect(second - first).toBe(5);
  expect(third - second).toBeLessThanOrEqual(checkMs);
});

test.each([
  [longTurnMsMin - 0.5, false],
  [longTurnMsMin, true],
])('after a turn of the node of %d ms, bulk work waits: %s', (tookMs, waits) => {
  const { loop } = started(() => void vi.spyOn(performance, 'now').mockReturnValueOnce(performance.now() + tookMs));
  loop.wake();
  vi.advanceTimersByTime(0);
  expect(isLongTurn()).toBe(waits);
  vi.advanceTimersByTime(checkMs);
  expect(isLongTurn()).toBe(false);
  loop.stop();
});
