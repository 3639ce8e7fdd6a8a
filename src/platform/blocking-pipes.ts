/**
 * Keeps inherited pipes in blocking mode. Node sets O_NONBLOCK on a pipe at the first use of `process.stdout` or
 * `process.stderr`, which its own modules also make. That affects every process that shares the pipe, and most programs
 * then fail with EAGAIN when it is full.
 */
import { fstatSync, write } from 'node:fs';
import { Writable } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { errorCode } from './error-code.ts';

const retryMs = 5;
const writeAsync = promisify(write);

/**
 * Replaces both streams, if they are pipes or sockets, with ones that write from the thread pool. A full pipe therefore
 * stops no timer, but does block `process.exit`. Call it before their first use.
 */
export function keepPipesBlocking(): void {
  if (process.platform === 'win32') return;
  // After `2>&1`, one stream keeps the output of both in order.
  const streamsByInode = new Map<bigint, Writable>();
  for (const [name, fd] of Object.entries({ stdout: 1, stderr: 2 })) {
    const stats = fstatSync(fd, { bigint: true });
    if (!stats.isFIFO() && !stats.isSocket()) continue;
    const stream = streamsByInode.get(stats.ino) ?? createStream(fd);
    if (stats.ino !== 0n) streamsByInode.set(stats.ino, stream);
    Object.defineProperty(process, name, { value: stream });
  }
}

function createStream(fd: number): Writable {
  return new Writable({
    writev: (chunks, done) =>
      void writeAll(fd, Buffer.concat(chunks.map(({ chunk }) => chunk))).then(() => done(), done),
  });
}

async function writeAll(fd: number, bytes: Buffer): Promise<void> {
  for (let offset = 0; offset < bytes.length;) {
    try {
      offset += (await writeAsync(fd, bytes, offset)).bytesWritten;
    } catch (error) {
      // Another process has made the pipe non-blocking.
      if (errorCode(error) !== 'EAGAIN') throw error;
      await sleep(retryMs);
    }
  }
}
