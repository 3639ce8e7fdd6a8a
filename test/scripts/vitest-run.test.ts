/** Nothing may look green that was not run. */
import { expect, it } from 'vitest';
import { runStep, stepLine } from '../../scripts/steps.ts';
import { settle, sum, summaryLine } from '../../scripts/vitest-run.ts';

it('a run without counts is one failure', () => {
  expect(settle(undefined, true)).toEqual({ passed: 0, failed: 1, skipped: 0 });
});

it('a bad exit without a failed test is one failure', () => {
  expect(settle({ passed: 5, failed: 0, skipped: 0 }, false)).toEqual({ passed: 5, failed: 1, skipped: 0 });
  expect(settle({ passed: 5, failed: 2, skipped: 0 }, false)).toEqual({ passed: 5, failed: 2, skipped: 0 });
});

it('a run of nothing is one failure', () => {
  expect(settle({ passed: 0, failed: 0, skipped: 3 }, true)).toEqual({ passed: 0, failed: 1, skipped: 3 });
});

it('a good run stays as it is', () => {
  expect(settle({ passed: 7, failed: 0, skipped: 1 }, true)).toEqual({ passed: 7, failed: 0, skipped: 1 });
});

it('a run that broke is not hidden by the one beside it', () => {
  const runs = [settle({ passed: 7, failed: 0, skipped: 1 }, true), settle(undefined, false)];
  expect(sum(runs)).toEqual({ passed: 7, failed: 1, skipped: 1 });
});

it('a step that yields has the lowest priority', async () => {
  const args = ['-e', 'setTimeout(() => console.log(os.getPriority()), 500)'];
  expect((await runStep({ name: 'priority', args, yields: true })).output).toMatch(/\b19\b/);
});

it('ends with the line CI reads', () => {
  expect(summaryLine({ passed: 12, failed: 0, skipped: 0 })).toBe('12 passed, 0 failed');
  expect(summaryLine({ passed: 12, failed: 3, skipped: 2 })).toBe('12 passed, 3 failed, 2 skipped');
  expect(stepLine(true, 'types', 1.25)).toMatch(/^ok {3}types +1\.[23] s$/);
});
