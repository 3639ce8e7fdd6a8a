/** `FsWal` behind the `LogDisk` interface, which boot and snapshot install use. */
import { FsWal, type FsWalOptions } from './fs-wal.ts';
import type { LogDisk } from './log-disk.ts';

/** Opens all logs with the same options. */
export function fsLogDisk(options: FsWalOptions = {}): LogDisk {
  return {
    create: (directory, identity, base, initial) => FsWal.create(directory, { ...options, identity, base, initial }),
    async open(directory, identity, atLeast, fences = false) {
      const { wal, loaded, droppedTornGroup } = await FsWal.open(directory, {
        ...options,
        identity,
        lastAtLeast: atLeast,
        fences,
      });
      const torn = `${directory}: the last write was torn and is dropped; nothing in it was acknowledged`;
      return { wal, loaded, notices: droppedTornGroup ? [torn] : [] };
    },
  };
}
