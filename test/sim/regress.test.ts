/**
 * Replays the schedules in `test/sim/regress/*.json`, each of which once failed. The README there says how to add one.
 * @module-tag slow
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { test } from 'vitest';
import { runSchedule } from './run.ts';
import { decodeSchedule } from './schedule/schedule.ts';

const directory = fileURLToPath(new URL('regress', import.meta.url));
const names = readdirSync(directory).filter((name) => name.endsWith('.json'));

test.each(names)('%s', (name) => {
  runSchedule(decodeSchedule(readFileSync(join(directory, name), 'utf8')));
});
