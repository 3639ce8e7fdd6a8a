/**
 * Passes a command's error output on, and keeps its end for the job's record. Node's own pipes are sockets, which a
 * script cannot open as /dev/stderr, so this uses a named pipe.
 */
import { execFile } from 'node:child_process';
import { closeSync, constants, createWriteStream, mkdtempSync, openSync, rmSync } from 'node:fs';
import { Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { finished } from 'node:stream/promises';
import { promisify } from 'node:util';
import { stderrLengthMax } from '../../../client/once/run.ts';

/** A process that has escaped supervision may keep the pipe open, and must not delay the job's result for longer. */
const drainMsMax = 1_000;
const utf8BytesMax = 4;

/**
 * Calls `run` with the file descriptor for the command's error output. If `run` rejects, its error gets the end of that
 * output as `stderr`. Where no pipe can be made, as on Windows, the descriptor is undefined, and nothing is kept.
 */
export async function captureErrorOutput(run: (stderr: number | undefined) => Promise<void>): Promise<void> {
  const pipe = await openPipe().catch(() => undefined);
  if (pipe === undefined) return await run(undefined);
  const reader = new Socket({ fd: pipe.read, writable: false });
  // Unlike `process.stderr`, this never blocks the event loop, which renews the lock's lease.
  const writer = createWriteStream('', { fd: 2, autoClose: false });
  let [end, isRunning] = [Buffer.alloc(0), true];
  reader.on('data', (chunk: Buffer) => {
    end = Buffer.concat([end, chunk]).subarray(-stderrLengthMax * utf8BytesMax);
    if (!writer.errored && !writer.write(chunk) && isRunning) reader.pause();
  });
  for (const event of ['drain', 'error']) writer.on(event, () => reader.resume());
  const [outcome] = await Promise.allSettled([run(pipe.write)]);
  isRunning = false;
  closeSync(pipe.write);
  await finished(reader.resume(), { signal: AbortSignal.timeout(drainMsMax) }).catch(() => reader.destroy());
  // The command's output comes before leasectl's error message.
  if (!writer.errored) await new Promise((resolve) => writer.write('', resolve));
  if (outcome.status === 'rejected') throw Object.assign(outcome.reason, { stderr: end.toString() });
}

async function openPipe(): Promise<{ readonly read: number; readonly write: number }> {
  const directory = mkdtempSync(join(tmpdir(), 'leasectl-'));
  const path = join(directory, 'stderr');
  try {
    await promisify(execFile)('mkfifo', [path]);
    // The command's end is also open for reading, so that it gets no SIGPIPE during its cleanup if leasectl is killed.
    return { read: openSync(path, constants.O_RDONLY | constants.O_NONBLOCK), write: openSync(path, constants.O_RDWR) };
  } finally {
    rmSync(directory, { recursive: true });
  }
}
