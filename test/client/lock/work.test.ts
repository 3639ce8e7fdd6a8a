/**
 * Bounds the code that a free lock runs, which decides its latency at an ordinary load.
 * @module-tag slow
 */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';

/** Lower it when a change removes work. */
const callsPerLockMax = 13_650;

test('a free lock takes a bounded number of function calls', async () => {
  const script = join(import.meta.dirname, 'work-process.ts');
  const { stdout } = await promisify(execFile)(process.execPath, [script]);
  expect(Number(stdout)).toBeGreaterThan(1_000);
  expect(Number(stdout)).toBeLessThanOrEqual(callsPerLockMax);
});
