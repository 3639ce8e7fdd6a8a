/**
 * Creates the WAL's directory. On btrfs it also tries to disable copy-on-write, because otherwise every write allocates new blocks and a
 * preallocated segment reserves no space.
 */
import { execFile } from 'node:child_process';
import { statfs } from 'node:fs/promises';
import { makeDirectory } from '../fs/durable.ts';

/** The type that `statfs` reports for btrfs. */
const btrfs = 0x9123683e;
const chattrTimeoutMs = 5_000;

/** Creates the directory if it is missing. `chattr +C` affects only the files that are created afterwards. */
export async function makeLogDirectory(directory: string): Promise<void> {
  await makeDirectory(directory);
  if ((await statfs(directory)).type !== btrfs) return;
  await new Promise((resolve) => execFile('chattr', ['+C', directory], { timeout: chattrTimeoutMs }, resolve));
}
