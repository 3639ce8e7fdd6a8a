/** A shell passes each value of a suggested command as one argument. */
import { execFileSync } from 'node:child_process';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { shell } from '../../src/base/shell.ts';

test('a Unix shell reads every word back unchanged', { tags: ['posix'] }, async () => {
  const unit = fc.constantFrom(...'a.\\\\\\ \'"$`;*~#!&|(<=%\né');
  const words = await fc.sample(fc.string({ unit, maxLength: 5 }), { numRuns: 2_000, seed: 1 });
  const script = words.map((word) => shell`printf '%s\\0' ${word} --out=${word}/x`).join('\n');
  const printed = execFileSync('sh', { input: script, encoding: 'utf8' }).split('\0');
  expect(printed).toEqual([...words.flatMap((word) => [word, `--out=${word}/x`]), '']);
});

test('plain words stay as they are, and a name is never read as a flag', () => {
  expect(shell`leasectl why ${'invoice/42'}`).toBe('leasectl why invoice/42');
  expect(shell`leasectl why ${'-x'}`).toBe('leasectl why -- -x');
  expect(shell`leasectl --cluster-file=${'C:\\Lease Keys\\a.json'}`).toBe(
    'leasectl --cluster-file="C:\\Lease Keys\\a.json"',
  );
});
