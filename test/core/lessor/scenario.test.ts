/**
 * Runs the files in `scenarios/`, each of which follows a lease through a cluster. docs/internals/tour.md quotes them.
 * `REWRITE=1` updates their expected output; check the new lines against the comments before you keep them.
 */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { runScenario } from './support/scenario.ts';

const folder = join(import.meta.dirname, 'scenarios');

for (const file of readdirSync(folder).sort()) {
  test(`scenario ${file}`, () => {
    const expected = readFileSync(join(folder, file), 'utf8');
    const actual = runScenario(expected);
    if (process.env['REWRITE'] === '1') writeFileSync(join(folder, file), actual);
    else expect(actual).toBe(expected);
  });
}

test('a mistyped command fails, and lists the valid ones', () => {
  expect(() => runScenario('> members 1\n> grant a via m1')).toThrow(/"grant a via m1".*grant LEASE TIME via MEMBER/s);
  expect(() => runScenario('> members 1\n> crash m2')).toThrow('there is no member m2');
});
