/** A test that needs etcd waits for its build, and not for ever. */
import { setTimeout as pause } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import { buildEnded, markBuild } from '../../scripts/etcd/awaited.ts';

test('the wait lasts until the build ends', async () => {
  const { mark, end } = markBuild();
  onTestFinished(end);
  const ended = buildEnded(mark).then(() => 'ended');
  expect(await Promise.race([ended, pause(500, 'waits')])).toBe('waits');
  end();
  expect(await ended).toBe('ended');
});

test('without a build nobody waits', async () => {
  await expect(buildEnded(undefined, 0)).resolves.toBeUndefined();
});

test('a build that never ends is an error', async () => {
  const { mark, end } = markBuild();
  onTestFinished(end);
  await expect(buildEnded(mark, 300)).rejects.toThrow('the build of etcd has not ended after 0.3 s');
});
