import { expect, test } from 'vitest';
import { runToCompletion } from '../../../src/base/steps.ts';
import { StateMachine } from '../../../src/core/state/state-machine.ts';
import { toInterval } from '../../../src/core/store/mvcc/key-index.ts';
import { MachineDriver, put } from '../state/support/commands.ts';
import { checkLeaseListing } from '../state/support/listed-leases.ts';

test.each([1, 2])(
  'paging returns each stable lease exactly once while others are granted and revoked: seed %i',
  (seed) => {
    checkLeaseListing(seed);
  },
);

test('leases are ordered by unsigned id and can be filtered by key range or lack of keys', () => {
  const driver = new MachineDriver(new StateMachine());
  for (const id of [-1n, 5n, 2n, -(2n ** 63n)]) driver.do({ type: 'grant', id, ttlMs: 1_000 });
  for (const key of ['b/2', 'a/1', 'b/1']) driver.do(put(key, '', { lease: 5n }));
  driver.do(put('b/3', '', { lease: -1n }));
  const find = (overrides: object) => {
    const all = { interval: undefined, after: 0n, countMax: 10, withoutKeys: false, keysMax: 2 };
    const { leases, next } = runToCompletion(driver.machine.findLeases({ ...all, ...overrides }));
    return [...leases.map(({ id, keyCount, keys }) => [id, keyCount, keys.map(({ key }) => key)]), next];
  };
  expect(find({ countMax: 2 })).toEqual([[2n, 0, []], [5n, 3, ['a/1', 'b/1']], 5n]);
  expect(find({ after: 5n })).toEqual([[-(2n ** 63n), 0, []], [-1n, 1, ['b/3']], 0n]);
  expect(find({ interval: toInterval('b/', 'b0') })).toEqual([[5n, 3, ['b/1', 'b/2']], [-1n, 1, ['b/3']], 0n]);
  expect(find({ withoutKeys: true })).toEqual([[2n, 0, []], [-(2n ** 63n), 0, []], 0n]);
});

test('a page ends once its keys reach a megabyte, and the next continues after it', () => {
  const driver = new MachineDriver(new StateMachine());
  for (const id of [1n, 2n, 3n]) {
    driver.do({ type: 'grant', id, ttlMs: 1_000 });
    for (const n of [1, 2]) driver.do(put(`${id}${n}`.padEnd(600_000, '.'), '', { lease: id }));
  }
  const search = { interval: undefined, after: 0n, countMax: 10, withoutKeys: false, keysMax: 10 };
  const first = runToCompletion(driver.machine.findLeases(search));
  expect([first.leases.length, first.next]).toEqual([1, 1n]);
  expect(runToCompletion(driver.machine.findLeases({ ...search, after: 2n })).leases.map(({ id }) => id)).toEqual([3n]);
});

test('listing all leases of a prefix takes steps in proportion to their number', () => {
  const countSteps = (leaseCount) => {
    const driver = new MachineDriver(new StateMachine());
    for (let n = 1; n <= leaseCount; n++) {
      const id = BigInt(n) << 20n;
      driver.entry({ type: 'grant', id, ttlMs: 1_000 }, put(`k/${n}`, '', { lease: id }));
    }
    const search = { interval: toInterval('k/', 'k0'), countMax: 500, withoutKeys: false, keysMax: 1 };
    let [steps, found, after] = [0, 0, 0n];
    do {
      const searching = driver.machine.findLeases({ ...search, after });
      let step = searching.next();
      for (; !step.done; step = searching.next()) steps++;
      [found, after] = [found + step.value.leases.length, step.value.next];
    } while (after !== 0n);
    expect(found).toBe(leaseCount);
    return steps;
  };
  expect(countSteps(20_000)).toBeLessThan(8 * countSteps(4_000));
});

test('a search for leases without keys omits one that gains a key after the scan, even if it lists no keys', () => {
  const driver = new MachineDriver(new StateMachine());
  for (let id = 1n; id <= 300n; id++) driver.do({ type: 'grant', id, ttlMs: 1_000 });
  const search = { interval: undefined, after: 0n, countMax: 300, withoutKeys: true, keysMax: 0 };
  const stepCount = [...driver.machine.findLeases(search)].length;
  const searching = driver.machine.findLeases(search);
  for (let step = 0; step < stepCount; step++) searching.next();
  driver.do(put('k', '', { lease: 300n }));
  expect(runToCompletion(searching).leases.at(-1)?.id).toBe(299n);
});

test('a search omits a lease that loses its readable keys after the scan, unless it is visible without them', () => {
  const findLastId = (isVisible: boolean): bigint | undefined => {
    const driver = new MachineDriver(new StateMachine());
    for (let id = 1n; id <= 300n; id++) {
      driver.do({ type: 'grant', id, ttlMs: 1_000 });
      driver.do(put(`k/${id}`, '', { lease: id }));
    }
    const scope = { readable: [toInterval('k/', 'k0')], isVisible: () => isVisible };
    const search = { ...scope, interval: undefined, after: 0n, countMax: 300, withoutKeys: false, keysMax: 10 };
    const stepCount = [...driver.machine.findLeases(search)].length;
    const searching = driver.machine.findLeases(search);
    for (let step = 0; step < stepCount - 1; step++) searching.next();
    driver.do(put('k/300', ''));
    return runToCompletion(searching).leases.at(-1)?.id;
  };
  expect([findLastId(true), findLastId(false)]).toEqual([300n, 299n]);
});
