/**
 * Tests that did not run must never count as passed.
 * @module-tag slow
 */
import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { filesInLane, laneOf, lanePrefixes } from '../../scripts/lanes.ts';
import { runStep, stepLine } from '../../scripts/steps.ts';
import { hasTestsOf } from '../../scripts/test-tags.ts';
import { finalCounts, sum, summaryLine } from '../../scripts/vitest-run.ts';

it('a run without counts is one failure', () => {
  expect(finalCounts(undefined, true)).toEqual({ passed: 0, failed: 1, skipped: 0 });
});

it('a bad exit without a failed test is one failure', () => {
  expect(finalCounts({ passed: 5, failed: 0, skipped: 0 }, false)).toEqual({ passed: 5, failed: 1, skipped: 0 });
  expect(finalCounts({ passed: 5, failed: 2, skipped: 0 }, false)).toEqual({ passed: 5, failed: 2, skipped: 0 });
});

it('a run in which no test passed is one failure', () => {
  expect(finalCounts({ passed: 0, failed: 0, skipped: 3 }, true)).toEqual({ passed: 0, failed: 1, skipped: 3 });
});

it('the counts of a successful run are unchanged', () => {
  expect(finalCounts({ passed: 7, failed: 0, skipped: 1 }, true)).toEqual({ passed: 7, failed: 0, skipped: 1 });
});

it('a broken run is not hidden by a successful one', () => {
  const runs = [finalCounts({ passed: 7, failed: 0, skipped: 1 }, true), finalCounts(undefined, false)];
  expect(sum(runs)).toEqual({ passed: 7, failed: 1, skipped: 1 });
});

it('ends with the line CI reads', () => {
  expect(summaryLine({ passed: 12, failed: 0, skipped: 0 })).toBe('12 passed, 0 failed');
  expect(summaryLine({ passed: 12, failed: 3, skipped: 2 })).toBe('12 passed, 3 failed, 2 skipped');
  expect(stepLine(true, 'types', 1.25)).toMatch(/^ok {3}types +1\.[23] s$/);
});

it.each([
  ["test('a', () => {})", ['quick']],
  ["test('a', { tags: ['linux'] }, () => {})", ['quick']],
  ["test('a', { timeout: 1, tags: ['linux', 'slow'] }, () => {})", ['quick', 'slow']],
  [`/** @${'module-tag'} etcd */`, ['slow']],
  [`/** @${'module-tag'} extended */`, ['extended']],
])('a file with %s is loaded by the suites %j', (text, suites) => {
  expect(['quick', 'slow', 'extended'].filter((suite) => hasTestsOf(suite, text))).toEqual(suites);
});

describe('lanes', () => {
  it('isolates files that mock or measure their process, or start clusters', () => {
    expect(laneOf('test/storage/a.test.ts', 'await vi.waitFor(done);')).toBe('shared');
    for (const text of ["vi.spyOn(space, 'measure')", 'process.memoryUsage()', "import './suspend.ts';"]) {
      expect(laneOf('test/storage/a.test.ts', text)).toBe('isolated');
    }
    expect(laneOf('test/cluster/a.test.ts', '')).toBe('isolated');
    expect(laneOf('test/sim/a.test.ts', "process.env['SEED']")).toBe('deterministic');
  });

  it.each(Object.entries(lanePrefixes))('has a test file for every prefix of the %s lane', (lane, prefixes) => {
    const files = ['quick', 'slow', 'extended'].flatMap((suite) => filesInLane(suite, lane));
    expect(prefixes.filter((prefix) => !files.some((file) => file.startsWith(`test/${prefix}`)))).toEqual([]);
  });

  it('assigns every test file to exactly one lane and filter', async () => {
    const args = ['node_modules/vitest/vitest.mjs', 'list', '--filesOnly'];
    const known = (await runStep({ name: 'list', args })).output.trim().split('\n');
    const filters = ['isolated', 'shared', 'deterministic'].flatMap((lane) => [
      ...new Set(['quick', 'slow', 'extended'].flatMap((suite) => filesInLane(suite, lane))),
    ]);
    expect(known.length).toBeGreaterThan(400);
    expect(known.filter((file) => filters.filter((filter) => file.includes(filter)).length !== 1)).toEqual([]);
  });
});

it('each filter of `npm run upgrades` selects a test file', () => {
  const script = readFileSync(new URL('../../scripts/upgrades.ts', import.meta.url), 'utf8');
  const files = filesInLane('slow', 'isolated');
  const filters = script.match(/(?<=')test\/[^']+/g);
  expect(filters.filter((filter) => !files.some((file) => file.includes(filter)))).toEqual([]);
});
