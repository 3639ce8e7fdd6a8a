/**
 * The rule that a skipped test fails.
 * @module-tag slow
 */
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { permittedSkips } from '../../scripts/skips.ts';
import { root } from '../../scripts/steps.ts';
import { tempDir } from '../support/temp.ts';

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
    const args = ['scripts/test.ts', 'test/server/api/reflection.test.ts'];
    const { status, stdout } = spawnSync(process.execPath, args, { cwd: root, env, encoding: 'utf8' });
    expect(stdout).toContain('protoc is not installed');
    expect(stdout.trimEnd().split('\n').at(-1)).toMatch(lastLine);
    expect(status).toBe(code);
  },
);
