/** The planner and the hash, without a cluster. */
import { expect, test } from 'vitest';
import { Prng } from '../../../src/base/prng.ts';
import { partitionOf } from '../../../src/client/client.ts';
import { encodeInstance } from '../../../src/client/listing/partition-keys.ts';
import { decodePlan, noPlan, type Plan, Planner } from '../../../src/client/partitions/plan.ts';
import { toBytes } from '../../../src/client/values.ts';

const healthy = { isNew: false, isAvoided: false, failures: new Map(), error: undefined };

/** Tries every choice of the instances that get one partition more. */
function fewestMoves(sizes: readonly number[], count: number): number {
  const base = Math.floor(count / sizes.length);
  let fewest = count;
  for (let choice = 0; choice < 2 ** sizes.length; choice++) {
    const targets = sizes.map((_, index) => base + ((choice >> index) & 1));
    if (targets.reduce((a, b) => a + b) !== count) continue;
    fewest = Math.min(fewest, count - sizes.reduce((kept, size, index) => kept + Math.min(size, targets[index]), 0));
  }
  return fewest;
}

test('V19: after any joins and departures, shares differ by at most one, with the fewest moves', () => {
  const random = new Prng(1n);
  for (const count of [1, 2, 5, 7, 64, 101]) {
    const planner = new Planner(count, 0);
    let [last, instances, serial]: [Plan, string[], number] = [noPlan, [], 0];
    for (let step = 0; step < 300; step++) {
      instances = instances.filter(() => random.chance(0.8));
      for (let n = random.between(instances.length === 0 ? 1 : 0, 3); n > 0 && instances.length < 8; n--) {
        instances.push(`i${serial++}`);
      }
      const candidates = instances.map((id) => ({ ...healthy, id }));
      const plan = planner.observe(last, candidates, step).derive();
      const shares = instances.map((id) => plan.shares.get(id) ?? []);
      const sizes = shares.map(({ length }) => length);
      const moved = instances.flatMap((id, index) =>
        shares[index].filter((each) => !last.shares.get(id)?.includes(each)),
      );
      const sizesBefore = instances.map((id) => last.shares.get(id)?.length ?? 0);
      expect(shares.flat().sort((a, b) => a - b)).toEqual([...Array(count).keys()]);
      expect(Math.max(...sizes) - Math.min(...sizes)).toBeLessThanOrEqual(1);
      expect(moved.length).toBe(fewestMoves(sizesBefore, count));
      expect(planner.observe(plan, candidates, step).derive()).toEqual(plan);
      last = decodePlan(encodeInstance(healthy, plan), count);
    }
  }
});

test('V20: with any failures, each partition has one place, not where it failed last, and the plan comes to rest', () => {
  const random = new Prng(2n);
  for (let round = 0; round < 500; round++) {
    const count = random.pick([1, 3, 8, 20]);
    const planner = new Planner(count, 0);
    const ids = [...'abcde'].slice(0, random.between(2, 5));
    const candidates = ids.map((id) => ({ id, isAvoided: false, failures: new Map<number, number>() }));
    let plan = planner.observe(noPlan, candidates, 0).derive();
    const failedLast = new Map<number, string>();
    for (let times = 3; times < 3 + 2 * count; times++) {
      const [candidate, partition] = [random.pick(candidates), random.between(0, count - 1)];
      candidate.isAvoided = random.chance(0.3);
      candidate.failures.set(partition, times);
      failedLast.set(partition, candidate.id);
    }
    plan = planner.observe(plan, candidates, 0).derive();
    expect([...plan.shares.values()].flat().sort((a, b) => a - b)).toEqual([...Array(count).keys()]);
    for (const [partition, id] of failedLast) expect(plan.shares.get(id) ?? []).not.toContain(partition);
    expect(planner.observe(plan, candidates, 0).derive()).toEqual(plan);
  }
});

test('V20: whatever the lifetimes, gaps and hosts of a loop of joins, its share is owned for half of the time', () => {
  const [random, delayMs] = [new Prng(3n), 12];
  const stable = [...'ab'].map((id) => ({ ...healthy, id, host: id }));
  const pickMs = (): number => random.pick([1, delayMs - 1, delayMs + 1, random.between(1, 2 * delayMs)]);
  for (let round = 0; round < 200; round++) {
    const planner = new Planner(6, delayMs);
    const rhythm = Array.from({ length: random.between(1, 3) }, () => ({
      lifeMs: pickMs(),
      gapMs: pickMs() - 1,
      host: random.pick([...'ccd']),
    }));
    let [plan, nowMs, unownedMs] = [noPlan, 0, 0];
    const advance = (candidates: typeof stable, ms: number): void => {
      for (const endMs = nowMs + ms; nowMs < endMs; nowMs++) {
        plan = planner.observe(plan, candidates, nowMs).derive();
        // An instance observes its own plan too.
        expect(planner.observe(plan, candidates, nowMs).derive().shares).toEqual(plan.shares);
        if (plan.shares.keys().some((id) => !candidates.some((each) => each.id === id))) unownedMs++;
      }
    };
    for (let serial = 0; serial < 9; serial++) {
      const { lifeMs, gapMs, host } = rhythm[serial % rhythm.length];
      advance([...stable, { ...healthy, id: `i${serial}`, host }], lifeMs);
      advance(stable, gapMs);
    }
    // The first gap can use the whole delay.
    expect(unownedMs - delayMs, JSON.stringify(rhythm)).toBeLessThanOrEqual(nowMs - unownedMs);
  }
});

test('a value that does not list each partition once is no plan', () => {
  const values = ['', 'null', '{}', '{"shares":{"a":2}}', '{"shares":{"a":[0]}}', '{"shares":{"a":[0],"b":[0]}}'];
  expect(values.map((value) => decodePlan(toBytes(value), 2))).toEqual(values.map(() => undefined));
});

test('partitionOf is the CRC-32 of the UTF-8 bytes modulo the count', () => {
  // The check value of CRC-32, and the result of Python's zlib.crc32('Zürich'.encode()).
  expect(partitionOf('123456789', 10_000)).toBe(0xcbf43926 % 10_000);
  expect([partitionOf('Zürich', 1_000), partitionOf(toBytes('Zürich'), 1_000)]).toEqual([798, 798]);
});

test('partitionOf spreads consecutive keys evenly', () => {
  for (const count of [10, 64]) {
    const keys = Array.from({ length: 1_000 * count }, (_, n) => `tenant-${n}`);
    const sizes = [...Map.groupBy(keys, (key) => partitionOf(key, count)).values()].map(({ length }) => length);
    expect(sizes.filter((size) => size > 880 && size < 1_120)).toHaveLength(count);
  }
});

test('partitionOf rejects a numeric key and a wrong count', () => {
  expect(() => partitionOf(42, 64)).toThrow('key must be a string or bytes. Usage: partitionOf(key, count)');
  expect(() => partitionOf('a', 0)).toThrow("count is 0, but must be an integer from 1 to 16384. Usage: partitionOf('");
});
