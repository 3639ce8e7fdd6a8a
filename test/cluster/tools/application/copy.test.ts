/** @module-tag posix */
import { expect, onTestFinished, test } from 'vitest';
import { Copy } from '../../../../cluster/chaos/application/copy.ts';
import { Journal } from '../../../../cluster/chaos/application/journal.ts';

test('a copy that both a fault and --restart start again runs once', async () => {
  const journal = new Journal(() => {});
  const copy = new Copy(1, { argv: ['sleep', '20'], env: process.env, members: [], journal, onExit() {} });
  onTestFinished(() => copy.close());
  copy.start();
  const { pids } = copy;
  copy.start();
  expect(pids).toHaveLength(1);
  expect(copy.pids).toEqual(pids);
});
