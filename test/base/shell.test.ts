/** A shell passes each value of a suggested command as one argument. */
import { execFileSync } from 'node:child_process';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { formatCommand, shell } from '../../src/base/shell.ts';

test('a Unix shell reads every word back unchanged', { tags: ['posix'] }, async () => {
  const unit = fc.constantFrom(...'a.\\\\\\ \'"$`;*~#!&|(<=%\né');
  const words = await fc.sample(fc.string({ unit, maxLength: 5 }), { numRuns: 2_000, seed: 1 });
  const script = words.map((word) => shell`printf '%s\\0' ${word} --out=${word}/x`).join('\n');
  const printed = execFileSync('sh', { input: script, encoding: 'utf8' }).split('\0');
  expect(printed).toEqual([...words.flatMap((word) => [word, `--out=${word}/x`]), '']);
});

test('a command has no control characters, and Bash reads its name back unchanged', { tags: ['posix'] }, () => {
  const name = "-a'\\b\n\u001b1\u202e é";
  const command = formatCommand('unlock', { name, token: 7n, connection: ['--cluster-file=my team/client.json'] });
  expect(command).not.toMatch(/[\p{Cc}\u202e]/u);
  const printed = execFileSync('bash', { input: command.replace('leasectl', "printf '%s\\0'"), encoding: 'utf8' });
  expect(printed.split('\0')).toEqual(['--cluster-file=my team/client.json', 'unlock', '--token=7', '--', name, '']);
});

test('plain words stay as they are, and a name is never read as a flag', () => {
  expect(shell`leasectl why ${'invoice/42'}`).toBe('leasectl why invoice/42');
  expect(shell`leasectl why ${'-x'}`).toBe('leasectl why -- -x');
  expect(shell`leasectl --cluster-file=${'C:\\Lease Keys\\a.json'}`).toBe(
    'leasectl --cluster-file="C:\\Lease Keys\\a.json"',
  );
});
