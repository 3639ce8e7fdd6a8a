/**
 * `npm run verify` and the rule that a skipped test fails.
 * @module-tag slow
 */
import { spawnSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { parse } from 'yaml';
import { permittedSkips } from '../../scripts/skips.ts';
import { root } from '../../scripts/steps.ts';
import { allParts, sampleParts, selectParts } from '../../scripts/verify/parts.ts';
import { formatReport, readReport, runParts } from '../../scripts/verify/run.ts';
import { tempDir } from '../support/temp.ts';

test('runs the parts after a failure, keeps their output, and names the command that failed', {
  tags: ['posix'],
}, async () => {
  const folder = tempDir();
  const parts = [
    { name: 'a:bad', command: 'echo broken >&2; exit 3' },
    { name: 'b', command: 'test "$FAIL_ON_SKIP" = 1' },
    { name: 'c', command: 'true' },
  ];
  await runParts(parts.slice(0, 2), { source: 'abc', seed: 7, results: {} }, folder, () => {});
  expect(readFileSync(join(folder, 'a-bad.log'), 'utf8')).toBe('broken\n');
  expect(readReport(folder, 'another commit')).toBeUndefined();
  const text = formatReport(parts, readReport(folder, 'abc'), folder);
  expect(text).toMatch(/^a:bad +FAILED .*\nb +passed .*\nc +not run +true$/m);
  expect(text).toContain('To repeat it: echo broken >&2; exit 3\n1 of 3 parts have passed on abc\n');
});

test('selects parts by name or group, and rejects other names', () => {
  const parts = ['sim:usual', 'sim:leases', 'simple'].map((name) => ({ name, command: '' }));
  expect(selectParts(parts, ['sim'])).toEqual(parts.slice(0, 2));
  expect(selectParts(parts, ['sim:leases', 'simple'])).toEqual(parts.slice(1));
  expect(() => selectParts(parts, ['si'])).toThrow('there is no part "si"');
});

test('the sample depends on the seed alone', () => {
  expect(sampleParts(1, 2)).toEqual(sampleParts(1, 2));
  for (const name of ['mutants', 'matrix']) {
    expect(selectParts(sampleParts(1, 2), [name])).not.toEqual(selectParts(sampleParts(2, 2), [name]));
  }
});

test('every part runs a script that exists', () => {
  const { scripts } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
  const exists = ([program, , script]) => (program === 'npm' ? script in scripts : existsSync(join(root, program)));
  expect([...allParts(1, 2), ...sampleParts(1, 2)].filter(({ command }) => !exists(command.split(' ')))).toEqual([]);
});

test('the scheduled workflow runs every part', () => {
  const { jobs } = parse(readFileSync(join(root, '.github/workflows/verify.yml'), 'utf8'));
  const names = jobs.verify.strategy.matrix.parts.join(' ').split(' ');
  expect(selectParts(allParts(1, 2), names)).toEqual(allParts(1, 2));
});

test.each(permittedSkips)('$file still has its permitted skip', ({ file, reason }) => {
  expect(readFileSync(join(root, file), 'utf8')).toContain(`skip('${reason}')`);
});

test.each([
  ['0', 0, /^\d+ passed, 0 failed, 1 skipped$/],
  ['1', 1, /^\d+ passed, 1 failed$/],
])(
  'with FAIL_ON_SKIP=%s, a test without its tool ends with exit code %i',
  { timeout: 180_000 },
  (value, code, lastLine) => {
    const env = { PATH: tempDir(), FAIL_ON_SKIP: value };
    const args = ['--import=tsx', 'scripts/test.ts', 'test/server/api/reflection.test.ts'];
    const { status, stdout } = spawnSync(process.execPath, args, { cwd: root, env, encoding: 'utf8' });
    expect(stdout).toContain('protoc is not installed');
    expect(stdout.trimEnd().split('\n').at(-1)).toMatch(lastLine);
    expect(status).toBe(code);
  },
);
