/**
 * How a user's batch file starts on Windows. A process pretends to run there, and a script stands in for cmd.exe.
 * @module-tag posix
 */
import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { tempDir } from '../support/temp.ts';

test("a batch file's arguments reach cmd.exe in quotes, so that they are not its syntax", () => {
  const folder = tempDir('leasehold-batch-');
  const [comspec, batchFile] = [join(folder, 'cmd.exe'), join(folder, 'npm.cmd')];
  writeFileSync(comspec, '#!/bin/sh\nprintf "%s\\n" "$@"', { mode: 0o755 });
  writeFileSync(batchFile, '', { mode: 0o755 });
  const code = `Object.defineProperty(process, 'platform', { value: 'win32' });
    const { startProgram } = await import('${new URL('../../src/platform/find-program.ts', import.meta.url)}');
    startProgram(['npm', '-t', 'a|b', 'say "x" & y'], process.env);`;
  const options = { env: { PATH: folder, PATHEXT: '.cmd', comspec }, encoding: 'utf8' };
  const lines = execFileSync(process.execPath, ['--input-type=module', '--eval', code], options).trim().split('\n');
  expect(lines.at(-1)).toBe(`""${batchFile}" "-t" "a|b" "say ""x"" & y""`);
});
