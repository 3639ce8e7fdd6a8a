/**
 * Replays the schedules in `test/sim/regress/*.json`, each of which once failed. The README there describes the bugs.
 * @module-tag slow
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { runSchedule } from './run.ts';
import { generateSchedule } from './schedule/generate.ts';
import { decodeSchedule } from './schedule/schedule.ts';

const directory = fileURLToPath(new URL('regress', import.meta.url));
const names = readdirSync(directory).filter((name) => name.endsWith('.json'));

test.each(names)('%s', (name) => {
  runSchedule(decodeSchedule(readFileSync(join(directory, name), 'utf8')));
});

// These are kept as seeds, because their schedules are 600 kB each. They reproduce their bugs only while the generators are unchanged.
test.each([
  [0xdfdab9da72c7n, 'a corrupt member misses its verdict, and a second flip then blocks all snapshots'],
  [0x3193dd2d5f65n, 'no member verifies its memory at the second digest mismatch within a minute'],
  [0x1cb9a68a5fb5n, 'the W8 check misses a compaction in a partly applied entry'],
])('seed %s of states, which showed that %s', (seed) => {
  runSchedule(generateSchedule(seed, 'states'));
});

test('the regression schedules exist', () => {
  expect(names.length).toBeGreaterThan(0);
});
