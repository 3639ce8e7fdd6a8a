/** A test that needs etcd waits for its build, and not for ever. */
import { setTimeout as pause } from 'node:timers/promises';
import { expect, onTestFinished, test, vi } from 'vitest';
import { buildEnded, markBuild, markVariable } from '../../scripts/etcd/awaited.ts';

test('the wait lasts until the build ends', async () => {
  const { mark, end } = markBuild();
  onTestFinished(end);
  const ended = buildEnded(mark).then(() => 'ended');
  expect(await Promise.race([ended, pause(500, 'waits')])).toBe('waits');
  end();
  expect(await ended).toBe('ended');
});

test('a test file looks for its etcd only after the build, and its programs inherit no mark', async () => {
  const { mark, end } = markBuild();
  onTestFinished(end);
  process.env[markVariable] = mark;
  vi.resetModules();
  await import('../support/etcd-build.ts');
  expect(process.env[markVariable]).toBeUndefined();
  const looked = import('../support/etcd-programs.ts').then(() => 'looked');
  expect(await Promise.race([looked, pause(2_000, 'waits')])).toBe('waits');
  end();
  expect(await looked).toBe('looked');
});

test('without a build nobody waits', async () => {
  await expect(buildEnded(undefined, 0)).resolves.toBeUndefined();
});

test('a build that never ends is an error', async () => {
  const { mark, end } = markBuild();
  onTestFinished(end);
  await expect(buildEnded(mark, 300)).rejects.toThrow('the build of etcd has not ended after 0.3 s');
});
