import { stat } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { makeLogDirectory } from '../../../src/storage/wal/directory.ts';
import { scratchDirectory } from '../scratch.ts';

test('disables copy-on-write for a new WAL directory on btrfs only', async () => {
  const root = await scratchDirectory();
  const marked: string[] = [];
  const mark = async (directory: string): Promise<void> => {
    expect((await stat(directory)).isDirectory()).toBe(true);
    marked.push(directory);
  };
  await makeLogDirectory(join(root, 'ext4'), {
    fileSystemType: () => Promise.resolve(0xef53),
    disableCopyOnWrite: mark,
  });
  expect(marked).toEqual([]);
  await makeLogDirectory(join(root, 'btrfs'), {
    fileSystemType: () => Promise.resolve(0x9123683e),
    disableCopyOnWrite: mark,
  });
  expect(marked).toEqual([join(root, 'btrfs')]);
});
