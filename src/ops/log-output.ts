/**
 * Writes log lines to a file descriptor: perhaps a full disk, a closed pipe, or a pipe with a stalled reader. Writes asynchronously, one
 * batch at a time. Drops and counts lines that cannot be written; the next successful write reports the gap. Owns the limits on buffered
 * bytes and on the time of a flush. Never throws.
 */
import { write, writeSync } from 'node:fs';

/** Buffer for a slow reader. When full, it drops the older lines. */
const waitingBytesMax = 1024 * 1024;
/** Delay before a failed write is tried again; a new line triggers it earlier. */
const retryMs = 1_000;
/** Delay between writes to a full pipe. */
const fullPipeMs = 20;
const flushMsMax = 500;
/** A write that takes longer counts as hanging; another one would hang too. */
const hangingMs = 1_000;

/** Formats the line that reports a gap. */
export type GapLine = (lines: number, why: string) => string;

/** Output to this process's stderr or stdout. */
export function standardOutput(name: 'stderr' | 'stdout', gapLine: GapLine): LogOutput {
  // Accessing the stream makes a full pipe return an error instead of blocking. The listener keeps errors of other writers from ending the
  // process.
  process[name].on('error', () => {});
  return new LogOutput(name === 'stdout' ? 1 : 2, gapLine);
}

export class LogOutput {
  readonly #fd: number;
  readonly #gapLine: GapLine;
  /** Buffered whole lines. */
  #waiting: string[] = [];
  #waitingBytes = 0;
  /** The bytes being written, or what remains of them. */
  #batch: Buffer = Buffer.alloc(0);
  /** How many of the missing lines the current batch reports. */
  #tells = 0;
  #missing = 0;
  #why = '';
  /** The last write ended within a line. */
  #torn = false;
  #writingSinceMs: number | undefined;
  #retry: NodeJS.Timeout | undefined;

  constructor(fd: number, gapLine: GapLine) {
    this.#fd = fd;
    this.#gapLine = gapLine;
  }

  /** Takes one line, with its line end. */
  write(line: string): void {
    if (this.#waitingBytes + line.length > waitingBytesMax) this.#drop('nobody reads them');
    this.#waiting.push(line);
    this.#waitingBytes += line.length;
    // A pending batch has a timer of its own.
    if (this.#batch.length === 0) this.#send();
  }

  /** Returns once everything is written or fails, at the latest after half a second. */
  flushSync(): void {
    const endMs = performance.now() + flushMsMax;
    if (this.#writingSinceMs !== undefined) {
      if (performance.now() - this.#writingSinceMs > hangingMs) return;
      // The write finishes on its own thread; its callback cannot run meanwhile.
      sleep(10);
      // It may have failed, and then a torn line still needs its end.
      const wasTorn = this.#torn;
      this.#written(this.#batch.length);
      this.#torn = wasTorn;
    }
    while (this.#compose()) {
      try {
        this.#written(writeSync(this.#fd, this.#batch));
      } catch (error) {
        if (!isBusy(error)) this.#failed(error);
        if (!isBusy(error) || performance.now() >= endMs) return;
        sleep(5);
      }
    }
  }

  #send(): void {
    if (this.#writingSinceMs !== undefined || !this.#compose()) return;
    clearTimeout(this.#retry);
    const batch = this.#batch;
    const tells = this.#tells;
    this.#writingSinceMs = performance.now();
    write(this.#fd, batch, 0, batch.length, null, (error, bytes) => {
      this.#writingSinceMs = undefined;
      if (this.#batch !== batch) {
        // A flush took it for written.
        if (error !== null) {
          this.#missing += tells > 0 ? tells : linesIn(batch);
          this.#why ||= 'nobody reads them';
        }
        return this.#send();
      }
      if (error === null) this.#written(bytes);
      else if (isBusy(error)) return this.#again(fullPipeMs);
      else {
        this.#failed(error);
        return this.#again(retryMs);
      }
      this.#send();
    });
  }

  #again(ms: number): void {
    this.#retry = setTimeout(() => this.#send(), ms);
    this.#retry.unref();
  }

  /** Fills the batch if it is empty. Returns false if there is nothing to write. */
  #compose(): boolean {
    if (this.#batch.length > 0) return true;
    const tells = this.#missing;
    if (tells === 0 && this.#waiting.length === 0) return false;
    const text = tells > 0 ? this.#gapLine(tells, this.#why) : this.#waiting.join('');
    this.#batch = Buffer.from(this.#torn ? `\n${text}` : text);
    this.#tells = tells;
    if (tells > 0) return true;
    this.#waiting = [];
    this.#waitingBytes = 0;
    return true;
  }

  #written(bytes: number): void {
    if (bytes > 0) this.#torn = this.#batch[bytes - 1] !== lineEnd;
    this.#batch = this.#batch.subarray(bytes);
    if (this.#batch.length > 0) return;
    this.#missing -= this.#tells;
    this.#tells = 0;
  }

  #failed(error: unknown): void {
    if (this.#tells === 0) this.#missing += linesIn(this.#batch);
    this.#tells = 0;
    this.#batch = Buffer.alloc(0);
    this.#drop(codeOf(error));
  }

  /** Drops all buffered lines. */
  #drop(why: string): void {
    this.#missing += this.#waiting.length;
    this.#why = why;
    this.#waiting = [];
    this.#waitingBytes = 0;
  }
}

const lineEnd = 0x0a;

/** A leading line end completes an earlier line. */
function linesIn(batch: Buffer): number {
  return batch.subarray(1).filter((byte) => byte === lineEnd).length;
}

function codeOf(error: unknown): string {
  return error instanceof Error && 'code' in error ? String(error.code) : String(error);
}

/** The pipe is full. */
function isBusy(error: unknown): boolean {
  return codeOf(error) === 'EAGAIN';
}

function sleep(ms: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
}
