/** Unusable directories are reported in one line, and nothing is created. */
import { spawnSync } from 'node:child_process';
import { chmodSync, mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, expect, it } from 'vitest';
import { checkDataDir } from '../../../src/server/config/preflight.ts';
import { tempDir } from '../../support/temp.ts';

let dir = '';
beforeEach(() => {
  dir = tempDir('config-files-');
});

it('an existing or creatable directory passes without being created', () => {
  expect(checkDataDir(dir)).toBeUndefined();
  expect(checkDataDir(join(dir, 'a/b/c'))).toBeUndefined();
  expect(readdirSync(dir)).toEqual([]);
});

it('the path or one of its parents is a file', () => {
  writeFileSync(join(dir, 'file'), '');
  expect(checkDataDir(join(dir, 'file'))).toBe(
    `leasehold: --data-dir: ${join(dir, 'file')} is not a directory; choose another path`,
  );
  expect(checkDataDir(join(dir, 'file/x'))).toBe(
    `leasehold: --data-dir: ${join(dir, 'file/x')} cannot be created: ${join(dir, 'file')} is not a directory`,
  );
});

it('no permission', { tags: ['posix'] }, () => {
  const locked = join(dir, 'locked');
  mkdirSync(locked);
  chmodSync(locked, 0o555);
  chmodSync(dir, 0o755);
  const line = `leasehold: --data-dir: ${locked} cannot be written: no permission on ${locked}; change its owner or choose another path`;
  expect(process.getuid?.() === 0 ? checkAsNobody(locked) : checkDataDir(locked)).toBe(line);
});

/**
 * Root can write anywhere, so it runs the check as `nobody`. It loads the module first, because `nobody` may be unable
 * to read this tree.
 */
function checkAsNobody(path: string): string {
  const module = new URL('../../../src/server/config/preflight.ts', import.meta.url).href;
  const script = `const { checkDataDir } = await import(${JSON.stringify(module)});
    process.setgid(65_534);
    process.setuid(65_534);
    console.log(checkDataDir(${JSON.stringify(path)}));`;
  const run = spawnSync(process.execPath, ['--input-type=module', '-e', script], {
    encoding: 'utf8',
  });
  return run.stdout.trim() || run.stderr;
}
