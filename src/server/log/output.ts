/**
 * Writes log lines to a file descriptor asynchronously, and never throws. New lines are *buffered*. When no write is in
 * flight, all of them become the next *batch*, which may take several writes.
 *
 * Lines that cannot be written (full disk, closed pipe, stalled reader) are dropped and counted. Before any further
 * line, a batch of its own then reports this *gap*. `flushSync` writes the rest before the process exits.
 */
import { write, writeSync } from 'node:fs';
import { errorCode } from '../../platform/error-code.ts';

/** When the buffer exceeds this size, the lines in it are dropped. */
const bufferedBytesMax = 1024 * 1024;
/** Delay before a failed write is tried again; a new line triggers it earlier. */
const retryMs = 1_000;
/** Delay between writes to a full pipe. */
const fullPipeMs = 20;
const flushMsMax = 500;
/** If the write in flight has taken longer than this, `flushSync` gives up, because its own write would hang too. */
const hangingMs = 1_000;

/** Formats the line that reports a gap. */
export type GapFormatter = (lines: number, reason: string) => string;

export class LogOutput {
  readonly #fd: number;
  readonly #formatGap: GapFormatter;
  /** Buffered whole lines. */
  #buffered: string[] = [];
  #bufferedBytes = 0;
  /** The bytes being written, or what remains of them. */
  #batch: Buffer = Buffer.alloc(0);
  /** If the batch is the report of a gap, the number of dropped lines in that report; otherwise 0. */
  #reportedDrops = 0;
  /** Dropped lines whose report has not been written yet. They include `#reportedDrops`, the report in progress. */
  #droppedLines = 0;
  #dropReason = '';
  /** Whether the output ends with a part of a line. The next batch then begins with a newline. */
  #endsMidLine = false;
  /** Set while an asynchronous write is in flight. */
  #writingSinceMs: number | undefined;
  #retry: NodeJS.Timeout | undefined;

  constructor(fd: number, formatGap: GapFormatter) {
    this.#fd = fd;
    this.#formatGap = formatGap;
  }

  /** `line` must end with a newline. */
  write(line: string): void {
    if (this.#bufferedBytes + line.length > bufferedBytesMax) this.#dropBuffered('the reader is stalled');
    this.#buffered.push(line);
    this.#bufferedBytes += line.length;
    // A pending batch is in flight or has a retry timer. Either one sends this line afterwards.
    if (this.#batch.length === 0) this.#send();
  }

  /** Returns once everything is written or fails, at the latest after half a second. */
  flushSync(): void {
    const endMs = performance.now() + flushMsMax;
    if (this.#writingSinceMs !== undefined) {
      if (performance.now() - this.#writingSinceMs > hangingMs) return;
      // An asynchronous write is in flight, and its callback cannot run while we block. Wait briefly, and assume that
      // the write succeeded.
      sleepSync(10);
      // If it has failed after all, an earlier partial line still needs its newline. So `#endsMidLine` keeps its value.
      const endedMidLine = this.#endsMidLine;
      this.#onWritten(this.#batch.length);
      this.#endsMidLine = endedMidLine;
    }
    while (this.#fillBatch()) {
      try {
        this.#onWritten(writeSync(this.#fd, this.#batch));
      } catch (error) {
        if (!isPipeFull(error)) this.#onError(error);
        if (!isPipeFull(error) || performance.now() >= endMs) return;
        sleepSync(5);
      }
    }
  }

  #send(): void {
    if (this.#writingSinceMs !== undefined || !this.#fillBatch()) return;
    clearTimeout(this.#retry);
    const batch = this.#batch;
    const reportedDrops = this.#reportedDrops;
    this.#writingSinceMs = performance.now();
    write(this.#fd, batch, 0, batch.length, null, (error, byteCount) => {
      this.#writingSinceMs = undefined;
      if (this.#batch !== batch) {
        // `flushSync` has run meanwhile, and counted this batch as written. If it was not, its lines are dropped.
        if (error !== null) {
          this.#droppedLines += reportedDrops > 0 ? reportedDrops : countLines(batch);
          this.#dropReason ||= 'the reader is stalled';
        }
        return this.#send();
      }
      if (error === null) this.#onWritten(byteCount);
      else if (isPipeFull(error)) return this.#retryAfter(fullPipeMs);
      else {
        this.#onError(error);
        return this.#retryAfter(retryMs);
      }
      this.#send();
    });
  }

  #retryAfter(ms: number): void {
    this.#retry = setTimeout(() => this.#send(), ms).unref();
  }

  /** Fills the batch if it is empty. Returns false if there is nothing to write. */
  #fillBatch(): boolean {
    if (this.#batch.length > 0) return true;
    const reportedDrops = this.#droppedLines;
    if (reportedDrops === 0 && this.#buffered.length === 0) return false;
    const text = reportedDrops > 0 ? this.#formatGap(reportedDrops, this.#dropReason) : this.#buffered.join('');
    this.#batch = Buffer.from(this.#endsMidLine ? `\n${text}` : text);
    this.#reportedDrops = reportedDrops;
    // The buffered lines wait for the batch after the report.
    if (reportedDrops > 0) return true;
    this.#buffered = [];
    this.#bufferedBytes = 0;
    return true;
  }

  #onWritten(byteCount: number): void {
    if (byteCount > 0) this.#endsMidLine = this.#batch[byteCount - 1] !== newline;
    this.#batch = this.#batch.subarray(byteCount);
    if (this.#batch.length > 0) return;
    this.#droppedLines -= this.#reportedDrops;
    this.#reportedDrops = 0;
  }

  /** Drops the batch and the buffer. If the batch was the report of a gap, its lines are still counted. */
  #onError(error: unknown): void {
    if (this.#reportedDrops === 0) this.#droppedLines += countLines(this.#batch);
    this.#reportedDrops = 0;
    this.#batch = Buffer.alloc(0);
    this.#dropBuffered(errorCode(error));
  }

  #dropBuffered(reason: string): void {
    this.#droppedLines += this.#buffered.length;
    this.#dropReason = reason;
    this.#buffered = [];
    this.#bufferedBytes = 0;
  }
}

const newline = 0x0a;

/** Skips a leading newline, which only terminates an earlier partial line. */
function countLines(batch: Buffer): number {
  return batch.subarray(1).filter((byte) => byte === newline).length;
}

function isPipeFull(error: unknown): boolean {
  return errorCode(error) === 'EAGAIN';
}

function sleepSync(ms: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
}
