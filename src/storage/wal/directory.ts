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

/** System calls, replaceable in tests. */
export interface DirectorySyscalls {
  fileSystemType(directory: string): Promise<number>;
  /** Turns copy-on-write off for files created in `directory` later. Always resolves. */
  disableCopyOnWrite(directory: string): Promise<void>;
}

const realSyscalls: DirectorySyscalls = {
  fileSystemType: async (directory) => (await statfs(directory)).type,
  disableCopyOnWrite: (directory) =>
    new Promise((resolve) => {
      execFile('chattr', ['+C', directory], { timeout: chattrTimeoutMs }, () => resolve());
    }),
};

/** Creates the directory if it is missing. Existing files are not changed. */
export async function makeLogDirectory(directory: string, syscalls: DirectorySyscalls = realSyscalls): Promise<void> {
  await makeDirectory(directory);
  if ((await syscalls.fileSystemType(directory)) === btrfs) await syscalls.disableCopyOnWrite(directory);
}
