import { execFile } from 'node:child_process';
import { statSync } from 'node:fs';
import { statfs } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, test, vi } from 'vitest';
import { makeLogDirectory } from '../../../src/storage/wal/fs-wal.ts';
import { scratchDirectory } from '../scratch.ts';

vi.mock('node:child_process', async (original) => ({ ...(await original()), execFile: vi.fn() }));
vi.mock('node:fs/promises', async (original) => ({ ...(await original()), statfs: vi.fn() }));

test('disables copy-on-write for a new WAL directory on btrfs only, and ignores a failure', async () => {
  const root = await scratchDirectory();
  const commands: string[][] = [];
  vi.mocked(execFile).mockImplementation((program, args, _options, done) => {
    expect(statSync(args.at(-1)).isDirectory()).toBe(true);
    commands.push([program, ...args]);
    done(new Error('not supported'));
  });
  vi.mocked(statfs).mockResolvedValueOnce({ type: 0xef53 });
  await makeLogDirectory(join(root, 'ext4'));
  expect(commands).toEqual([]);
  vi.mocked(statfs).mockResolvedValueOnce({ type: 0x9123683e });
  await makeLogDirectory(join(root, 'btrfs'));
  expect(commands).toEqual([['chattr', '+C', join(root, 'btrfs')]]);
});
