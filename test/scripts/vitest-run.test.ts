/**
 * Tests that did not run must never count as passed.
 * @module-tag slow
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { filesInLane, laneOf, lanePrefixes } from '../../scripts/lanes.ts';
import { root, runStep, stepLine } from '../../scripts/steps.ts';
import { suites } from '../../scripts/test-tags.ts';
import { countsVariable, finalCounts, sum, summaryLine } from '../../scripts/vitest-run.ts';
import { tempDir } from '../support/temp.ts';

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
    const files = suites.flatMap((suite) => filesInLane(suite, lane));
    expect(prefixes.filter((prefix) => !files.some((file) => file.startsWith(`test/${prefix}`)))).toEqual([]);
  });

  it('assigns every test file to exactly one lane and filter', async () => {
    const args = ['node_modules/vitest/vitest.mjs', 'list', '--filesOnly'];
    const known = (await runStep({ name: 'list', args })).output.trim().split('\n');
    const filters = ['isolated', 'shared', 'deterministic'].flatMap((lane) => [
      ...new Set(suites.flatMap((suite) => filesInLane(suite, lane))),
    ]);
    expect(known.length).toBeGreaterThan(400);
    expect(known.filter((file) => filters.filter((filter) => file.includes(filter)).length !== 1)).toEqual([]);
  });
});

it.each([
  ["{ tags: ['slow'] }", { passed: 1, failed: 0, skipped: 0 }],
  ["{ tags: ['sl' + 'ow'] }", { passed: 0, failed: 1, skipped: 0 }],
  ["{ tags: ['extended'] }", { passed: 0, failed: 1, skipped: 0 }],
])('a test with %s fails only if its suite would not load its file', async (options, counts) => {
  const folder = tempDir();
  const config = { test: { globals: true, tags: [{ name: 'slow' }, { name: 'extended' }] } };
  writeFileSync(join(folder, 'vitest.config.mjs'), `export default ${JSON.stringify(config)};`);
  writeFileSync(join(folder, 'a.test.ts'), `test('a', ${options}, () => {});`);
  const reporter = `--reporter=${join(root, 'scripts/reporter.ts')}`;
  const args = ['node_modules/vitest/vitest.mjs', 'run', `--root=${folder}`, reporter];
  await runStep({ name: 'tests', args }, false, { [countsVariable]: join(folder, 'counts') });
  expect(JSON.parse(readFileSync(join(folder, 'counts'), 'utf8'))).toEqual(counts);
});
