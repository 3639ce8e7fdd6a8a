/** Opens a snapshot file for reading and verifies its hash. Reads are buffered, because access is mostly sequential. */
import { createHash } from 'node:crypto';
import { closeSync, fstatSync, openSync, readSync } from 'node:fs';
import { snapshotBlockBytes, snapshotHashBytes } from '../../base/snapshot-header.ts';
import type { FileBytes } from '../format/bbolt/reader.ts';

const readAheadBytes = 256 * 1024;

export interface OpenFile extends FileBytes {
  readonly path: string;
  close(): void;
}

export function openFile(path: string): OpenFile {
  const file = openSync(path, 'r');
  const { size } = fstatSync(file);
  let buffer = Buffer.alloc(0);
  let bufferOffset = 0;
  return {
    path,
    length: size,
    read(offset, length) {
      if (offset < bufferOffset || offset + length > bufferOffset + buffer.length) {
        buffer = Buffer.allocUnsafe(Math.min(Math.max(length, readAheadBytes), size - offset));
        bufferOffset = offset;
        for (let done = 0; done < buffer.length;) {
          const count = readSync(file, buffer, done, buffer.length - done, offset + done);
          if (count === 0) throw new Error(`${path} became shorter while it was read`);
          done += count;
        }
      }
      return buffer.subarray(offset - bufferOffset, offset - bufferOffset + length);
    },
    close: () => closeSync(file),
  };
}

/** Whether the length is that of a snapshot with a hash at its end; files without one have whole pages. */
export function hasHash({ length }: FileBytes): boolean {
  return length > snapshotHashBytes && length % snapshotBlockBytes === snapshotHashBytes;
}

/** Whether the file ends with the SHA-256 of the preceding bytes. `onProgress` receives each chunk's offset. */
export function verifyHash(file: FileBytes, onProgress: (offset: number) => void = () => undefined): boolean {
  const hash = createHash('sha256');
  const end = file.length - snapshotHashBytes;
  for (let offset = 0; offset < end; offset += readAheadBytes) {
    hash.update(file.read(offset, Math.min(readAheadBytes, end - offset)));
    onProgress(offset);
  }
  return end > 0 && hash.digest().equals(file.read(end, snapshotHashBytes));
}
