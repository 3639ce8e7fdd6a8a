/**
 * Every schedule that once failed stays here and must pass: `test/sim/regress/*.json`. The README beside them names the bugs.
 * @module-tag slow
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { drawSchedule } from './draw.ts';
import { runSchedule } from './run.ts';
import { decodeSchedule } from './schedule.ts';

const directory = fileURLToPath(new URL('regress', import.meta.url));
const names = readdirSync(directory).filter((name) => name.endsWith('.json'));

test.each(names)('%s', (name) => {
  runSchedule(decodeSchedule(readFileSync(join(directory, name), 'utf8')));
});

// Seeds, as their schedules have 600 kB each. Each fails without its mend, as long as the profile draws as it does.
test.each([
  [0xdfdab9da72c7n, 'a wrong member misses its verdict, and a second flip then holds all images back'],
  [0x3193dd2d5f65n, 'nobody looks at its memory in the second dispute of a minute'],
  [0x1cb9a68a5fb5n, 'the check of W8 knows nothing of a compaction in an entry that is under way'],
])('seed %s of states, which showed that %s', (seed) => {
  runSchedule(drawSchedule(seed, 'states'));
});

test('what failed once is kept', () => {
  expect(names.length).toBeGreaterThan(0);
});
