/** A loaded state behaves like the one that wrote it. */
import * as fc from 'fast-check';
import { afterEach, expect, test, vi } from 'vitest';
import { SlotHashTable } from '../../../../src/base/collections/slot-hash-table.ts';
import { runToCompletion } from '../../../../src/base/steps.ts';
import { loadStateInSteps } from '../../../../src/core/state/state-loader.ts';
import { StateMachine } from '../../../../src/core/state/state-machine.ts';
import type { Command } from '../../../../src/core/store/commands/command.ts';
import { bytes, del, MachineDriver, put, range } from '../../state/support/commands.ts';
import { takePackedRecords } from '../../state/support/packs.ts';

afterEach(() => void vi.restoreAllMocks());

const keyOf = (n: number): string => String(n).padStart(5, '0');

/** Returns a state built from these commands, and a copy loaded from its backend records. */
function buildAndReload(commands: readonly Command[]): [MachineDriver, MachineDriver] {
  const writer = new MachineDriver(new StateMachine());
  writer.entry({ type: 'grant', id: 5n, ttlMs: 1_000 }, ...commands);
  return [
    writer,
    new MachineDriver(runToCompletion(loadStateInSteps(takePackedRecords(writer.machine), 7)) as StateMachine),
  ];
}

const sequentialPuts = (count: number): Command[] => Array.from({ length: count }, (_, n) => put(keyOf(n), 'value'));

test('K2, K6: any interleaving of writes and sweeps matches a member that never restarted', {
  tags: ['slow'],
}, async () => {
  const key = fc.nat(59).map((n) => keyOf(n));
  const change = fc.oneof(
    fc.tuple(key, fc.constantFrom(0n, 5n)).map(([each, lease]) => put(each, 'new', { lease, prevKv: true })),
    key.map((each) => del(each)),
    fc.tuple(key, key).map(([from, to]) => del(from, to, true)),
  );
  const step = fc.oneof(change, change, fc.constant('sweep' as const));
  const trial = fc.property(
    fc.array(change, { maxLength: 5 }),
    fc.array(step, { maxLength: 40, size: 'max' }),
    (before, steps) => {
      const drivers = buildAndReload([...sequentialPuts(50), ...before]);
      const [writer, loaded] = drivers;
      const both = (command: Command): void => expect(loaded.do(command)).toEqual(writer.do(command));
      // Use small steps, and defragment blocks early.
      for (const { machine } of drivers) machine.stepSize = 7;
      for (const each of steps) {
        if (each !== 'sweep') both(each);
        else {
          both({ type: 'compact', revision: writer.machine.revision });
          const to = writer.machine.compaction.next(100, 300);
          if (steps.length % 3 === 0) expect(loaded.machine.compaction.next(100, 300)).toEqual(to);
          if (to !== undefined) both({ type: 'sweep', ...to });
        }
      }
      const observe = ({ machine }: MachineDriver): unknown[] => [
        machine.digest(),
        machine.lessor.keysOf(5n),
        Array.from({ length: 60 }, (_, n) => machine.valueBytes(bytes(keyOf(n)))),
        machine.range(range('0', '1', { revision: Math.max(2, machine.compactRevision) })),
      ];
      expect(observe(loaded)).toEqual(observe(writer));
      expect(loaded.machine.startMemoryCheck()?.step(1_000)).toBe(true);
    },
  );
  await fc.assert(trial, { numRuns: 200 });
});

test('K6: a sweep moves loaded versions', () => {
  const churn = Array.from({ length: 100 }, () => put('churn', 'old'));
  const [writer, loaded] = buildAndReload([...churn, ...sequentialPuts(50)]);
  const newest = (): unknown => loaded.machine.history.changeAt(loaded.machine.revision, 0).block;
  const block = newest();
  for (const driver of [writer, loaded]) {
    driver.machine.stepSize = 7;
    driver.entry({ type: 'compact', revision: 110 }, { type: 'sweep', revision: 111, sub: 0 });
  }
  expect(newest() === block, 'is in its first block').toBe(false);
  for (const command of [put(keyOf(40), 'new', { prevKv: true }), del('0', '1', true)]) {
    expect(loaded.do(command)).toEqual(writer.do(command));
  }
  expect(loaded.machine.digest()).toBe(writer.machine.digest());
});

test('a sweep does not look up keys that have a single version', () => {
  const [, loaded] = buildAndReload(sequentialPuts(1_000));
  const find = vi.spyOn(SlotHashTable.prototype, 'find');
  loaded.do({ type: 'compact', revision: 900 });
  expect(loaded.do({ type: 'sweep', ...loaded.machine.compaction.next(1_000, 1)! })).toMatchObject({
    result: { touched: 0 },
  });
  expect([find.mock.calls.length, loaded.machine.compaction.position]).toEqual([0, undefined]);
});
