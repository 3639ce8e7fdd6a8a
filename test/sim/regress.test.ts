/**
 * Replays the fault plans in `test/sim/regress/*.json`, each of which once failed. The README there says how to add
 * one.
 * @module-tag slow
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { test } from 'vitest';
import { decodeFaultPlan } from './fault-plan/fault-plan.ts';
import { runFaultPlan } from './run.ts';

const directory = fileURLToPath(new URL('regress', import.meta.url));
const names = readdirSync(directory).filter((name) => name.endsWith('.json'));

test.each(names)('%s', (name) => {
  runFaultPlan(decodeFaultPlan(readFileSync(join(directory, name), 'utf8')));
});
