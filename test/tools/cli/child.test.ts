/** Tests how leasectl starts and stops a user's program. */
import { ChildProcess } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { startChild } from '../../../src/tools/cli/child.ts';
import { tempDir } from '../../support/temp.ts';

test('a program that cannot be signalled ends only when it exits', async () => {
  // This is how Node reports that the system denied the signal, as for a setuid program.
  const kill = vi.spyOn(ChildProcess.prototype, 'kill').mockImplementation(function () {
    this.emit('error', Object.assign(new Error('kill EPERM'), { code: 'EPERM' }));
    return false;
  });
  onTestFinished(() => kill.mockRestore());
  const { ended } = startChild([process.execPath, '-e', 'process.exit(7)'], process.env, AbortSignal.abort());
  expect(await ended).toEqual({ text: 'exit status 7', code: 7, shellCode: 7, hasStarted: true });
  expect(kill).toHaveBeenCalledOnce();
});

test.each([
  ['no-such-program', 'executable file not found in $PATH'],
  ['./no-such-program', 'no such file or directory'],
])('the missing program %s is reported as "%s"', async (executable, reason) => {
  expect(await startChild([executable], process.env).ended).toEqual({
    text: `exec: "${executable}": ${reason}`,
    code: 1,
    shellCode: 127,
    hasStarted: false,
  });
});

// The search fails with EACCES, as it does if $PATH has an unreadable directory, which root cannot test.
test('a file without execute permission is not found in $PATH, as in etcdctl, and is denied by its path', {
  tags: ['posix'],
}, async () => {
  const PATH = tempDir('child-');
  writeFileSync(join(PATH, 'job'), '#!/bin/sh\n', { mode: 0o644 });
  expect(await startChild(['job'], { PATH }).ended).toEqual({
    text: 'exec: "job": executable file not found in $PATH',
    code: 1,
    shellCode: 126,
    hasStarted: false,
  });
  expect((await startChild([join(PATH, 'job')], { PATH }).ended)?.text).toMatch(/: permission denied$/);
});
