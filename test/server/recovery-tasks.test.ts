/** The last tasks of a start. */
import { expect, test } from 'vitest';
import { RecoveryTasks } from '../../src/server/recovery-tasks.ts';

test('a member that begins to stop during the tasks does not become ready', async () => {
  const config = { clusterFile: undefined, listenClientUrls: [], listenClientHttpUrls: [], listenPeerUrls: [] };
  const tasks = new RecoveryTasks(config, { isFounding: false, isCopy: false, lastWriteMs: undefined });
  let isStopping = false;
  const recovered = tasks.recover({}, {}, () => isStopping);
  isStopping = true;
  expect(await recovered).toBe(false);
});
