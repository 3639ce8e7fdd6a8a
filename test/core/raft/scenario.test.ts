/**
 * Runs the golden files in `scenarios/`, each of which covers a classic Raft pitfall. `REWRITE=1` updates their
 * expected output.
 */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { runScenario } from './support/scenario.ts';

const folder = join(import.meta.dirname, 'scenarios');

for (const file of readdirSync(folder).sort()) {
  test(`scenario ${file}`, () => {
    const golden = readFileSync(join(folder, file), 'utf8');
    const actual = runScenario(golden);
    if (process.env['REWRITE'] === '1') writeFileSync(join(folder, file), actual);
    else expect(actual).toBe(golden);
  });
}
