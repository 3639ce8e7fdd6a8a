/** A loaded state serves before its keys are in the hash table, and before its first puts know their slots. */
import fc from 'fast-check';
import { afterEach, expect, test, vi } from 'vitest';
import { HashedSlots } from '../../src/base/hashed-slots.ts';
import { SortedSlots } from '../../src/base/sorted-slots.ts';
import { finish } from '../../src/base/steps.ts';
import type { Command } from '../../src/state/command.ts';
import { Machine } from '../../src/state/machine.ts';
import { loadingMachine } from '../../src/state/machine-loader.ts';
import { bytes, del, Feeder, put, range } from './commands.ts';
import { piecesOf } from './packs.ts';

afterEach(() => void vi.restoreAllMocks());

const keyOf = (n: number, length = 0): string => String(n).padStart(5, '0').padEnd(length, '-');

/** A state with these commands, and the same after a start. */
function twins(commands: readonly Command[]): [Feeder, Feeder] {
  const writer = new Feeder(new Machine());
  writer.entry({ type: 'grant', id: 5n, ttlMs: 1_000 }, ...commands);
  return [writer, new Feeder(finish(loadingMachine(piecesOf(writer.machine), 7)) as Machine)];
}

const imported = (count: number, length?: number): Command[] =>
  Array.from({ length: count }, (_, n) => put(keyOf(n, length), 'value'));

function hashAll(machine: Machine): void {
  for (let steps = 0; machine.hashMoreKeys(); steps++) expect(steps).toBeLessThan(1_000);
}

test('K2, K6: changes, sweeps and steps of the hash table, in any order, give the state of a member that has not started again', {
  tags: ['slow'],
}, () => {
  const key = fc.nat(59).map((n) => keyOf(n));
  const change = fc.oneof(
    fc.tuple(key, fc.constantFrom(0n, 5n)).map(([each, lease]) => put(each, 'new', { lease, prevKv: true })),
    key.map((each) => del(each)),
    fc.tuple(key, key).map(([from, to]) => del(from, to, true)),
  );
  const step = fc.oneof(change, change, fc.constantFrom('hash' as const, 'sweep' as const));
  const trial = fc.property(
    fc.array(change, { maxLength: 5 }),
    fc.array(step, { maxLength: 40, size: 'max' }),
    (before, steps) => {
      const feeders = twins([...imported(50), ...before]);
      const [writer, loaded] = feeders;
      const both = (command: Command): void => expect(loaded.do(command)).toEqual(writer.do(command));
      // Small steps, and blocks that are emptied soon.
      for (const { machine } of feeders) machine.stepSize = 7;
      for (const each of steps) {
        if (each === 'hash') loaded.machine.hashMoreKeys();
        else if (each !== 'sweep') both(each);
        else {
          both({ type: 'compact', revision: writer.machine.revision });
          const to = writer.machine.compaction.next(100, 300);
          if (steps.length % 3 === 0) expect(loaded.machine.compaction.next(100, 300)).toEqual(to);
          if (to !== undefined) both({ type: 'sweep', ...to });
        }
      }
      const seen = ({ machine }: Feeder): unknown[] => [
        machine.digest(),
        machine.leaseKeys(5n),
        Array.from({ length: 60 }, (_, n) => machine.valueBytes(bytes(keyOf(n)))),
        machine.range(range('0', '1', { revision: Math.max(2, machine.compactRevision) })),
      ];
      if (steps.length % 2 === 0) expect(seen(loaded)).toEqual(seen(writer));
      hashAll(loaded.machine);
      expect(seen(loaded)).toEqual(seen(writer));
      expect(loaded.machine.recount()?.step(1_000)).toBe(true);
    },
  );
  fc.assert(trial, { numRuns: 200 });
});

test('K6: a sweep moves versions that know no slot', () => {
  const churn = Array.from({ length: 100 }, () => put('churn', 'old'));
  const [writer, loaded] = twins([...churn, ...imported(50)]);
  const newest = (): unknown => loaded.machine.history.changeAt(loaded.machine.revision, 0).block;
  const block = newest();
  for (const feeder of [writer, loaded]) {
    feeder.machine.stepSize = 7;
    feeder.entry({ type: 'compact', revision: 110 }, { type: 'sweep', revision: 111, sub: 0 });
  }
  expect(newest() === block, 'is in its first block').toBe(false);
  for (const command of [put(keyOf(40), 'new', { prevKv: true }), del('0', '1', true)])
    expect(loaded.do(command)).toEqual(writer.do(command));
  expect(loaded.machine.digest()).toBe(writer.machine.digest());
});

test('a sweep searches for no key that has one version', () => {
  const [, loaded] = twins(imported(1_000));
  const find = vi.spyOn(SortedSlots.prototype, 'find');
  loaded.do({ type: 'compact', revision: 900 });
  expect(loaded.do({ type: 'sweep', ...loaded.machine.compaction.next(1_000, 1)! })).toMatchObject({
    result: { touched: 0 },
  });
  expect([find.mock.calls.length, loaded.machine.compaction.position]).toEqual([0, undefined]);
});

test('a load hashes no key, and the trees are searched only until all are in the table', () => {
  const [add, find] = [vi.spyOn(HashedSlots.prototype, 'add'), vi.spyOn(SortedSlots.prototype, 'find')];
  const [, loaded] = twins(imported(5_000));
  expect(add, 'by the writer').toHaveBeenCalledTimes(5_000);
  // While the table gets its parts.
  loaded.do(put(keyOf(5_000), 'value'));
  const found = (): number =>
    Array.from({ length: 5_002 }, (_, n) => loaded.machine.valueBytes(bytes(keyOf(n)))).filter(Boolean).length;
  expect([found(), find.mock.calls.length > 5_000]).toEqual([5_001, true]);
  hashAll(loaded.machine);
  find.mockClear();
  expect([found(), find.mock.calls.length, add.mock.calls.length]).toEqual([5_001, 0, 10_001]);
});

test.each([
  [5, 256],
  [16_384, 4],
])('a step hashes keys of %i bytes, %i at most', (length, most) => {
  const [, { machine }] = twins(imported(300, length));
  const addAll = vi.spyOn(HashedSlots.prototype, 'addAll');
  hashAll(machine);
  expect(Math.max(...addAll.mock.calls.map(([, , count]) => count))).toBe(most);
});
