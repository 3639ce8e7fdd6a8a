/**
 * Writes log lines to a file descriptor asynchronously, and never throws. New lines are *buffered*. When no write is in
 * flight, all of them become the next *batch*, which may take several writes.
 *
 *     state                    the batch    what `write` does with a new line
 *     idle                     empty        sends it
 *     a write is in flight     has bytes    buffers it; the write's callback sends it
 *     the pipe was full        has bytes    buffers it; the retry timer sends the batch, and then the line
 *     the last write failed    was dropped  tries again, without waiting for the retry timer
 *
 * Lines that cannot be written (full disk, closed pipe, stalled reader) are dropped and counted. The next batch is then
 * a *drop report*: a single line with their number and the reason. The buffered lines follow it.
 */
import { write, writeSync } from 'node:fs';
import { errorCode } from '../../platform/error-code.ts';

/** When the buffer exceeds this size, the lines in it are dropped. */
const bufferedBytesMax = 1024 * 1024;
/** Delay before a failed write is tried again. */
const retryMs = 1_000;
/** Delay between writes to a full pipe. */
const fullPipeMs = 20;
const flushMsMax = 500;
/** If the write in flight has taken longer than this, `flushSync` gives up, because its own write would hang too. */
const hangingMs = 1_000;
const stalledReason = 'the reader is stalled';

/** Formats a drop report. */
export type GapFormatter = (lines: number, reason: string) => string;

export class LogOutput {
  readonly #fd: number;
  readonly #formatReport: GapFormatter;
  /** Buffered whole lines. */
  #buffered: string[] = [];
  #bufferedBytes = 0;
  /** The bytes being written, or what remains of them. */
  #batch: Buffer = Buffer.alloc(0);
  /** Dropped lines that no report has mentioned yet. They stay counted until their report is completely written. */
  #droppedLines = 0;
  /** If the batch is a drop report, how many of `#droppedLines` it mentions; otherwise 0. */
  #dropsInReport = 0;
  #dropReason = '';
  /** Whether the output ends with a part of a line. The next batch then begins with a newline. */
  #endsMidLine = false;
  /** Set while an asynchronous write is in flight. */
  #writingSinceMs: number | undefined;
  #retry: NodeJS.Timeout | undefined;

  constructor(fd: number, formatReport: GapFormatter) {
    this.#fd = fd;
    this.#formatReport = formatReport;
  }

  /** `line` must end with a newline. */
  write(line: string): void {
    if (this.#bufferedBytes + line.length > bufferedBytesMax) this.#dropBuffered(stalledReason);
    this.#buffered.push(line);
    this.#bufferedBytes += line.length;
    if (this.#batch.length === 0) this.#send();
  }

  /**
   * Returns once everything is written or fails, at the latest after half a second. It is called before an exit, and
   * after each fatal line, so the process may continue afterwards.
   */
  flushSync(): void {
    const endMs = performance.now() + flushMsMax;
    if (this.#writingSinceMs !== undefined) {
      if (performance.now() - this.#writingSinceMs > hangingMs) return;
      this.#assumeWritten();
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

  /**
   * The callback of the write in flight cannot run while `flushSync` blocks. So this waits briefly, and counts the
   * batch as written. If the write has failed, an earlier partial line still needs its newline, so `#endsMidLine` keeps
   * its value. If it has succeeded, that costs at most an empty line.
   */
  #assumeWritten(): void {
    sleepSync(10);
    const endedMidLine = this.#endsMidLine;
    this.#onWritten(this.#batch.length);
    this.#endsMidLine = endedMidLine;
  }

  #send(): void {
    if (this.#writingSinceMs !== undefined || !this.#fillBatch()) return;
    clearTimeout(this.#retry);
    const batch = this.#batch;
    const dropsInReport = this.#dropsInReport;
    this.#writingSinceMs = performance.now();
    write(this.#fd, batch, 0, batch.length, null, (error, byteCount) => {
      this.#writingSinceMs = undefined;
      // Only `#assumeWritten` replaces a batch that is in flight.
      const wasAssumedWritten = this.#batch !== batch;
      if (wasAssumedWritten) {
        if (error !== null) this.#countAsDropped(dropsInReport > 0 ? dropsInReport : countLines(batch));
        this.#send();
      } else if (error === null) {
        this.#onWritten(byteCount);
        this.#send();
      } else if (isPipeFull(error)) {
        this.#retryAfter(fullPipeMs);
      } else {
        this.#onError(error);
        this.#retryAfter(retryMs);
      }
    });
  }

  /** Corrects a wrong assumption of `#assumeWritten`. The reason of an earlier drop is kept, if there is one. */
  #countAsDropped(lines: number): void {
    this.#droppedLines += lines;
    this.#dropReason ||= stalledReason;
  }

  #retryAfter(ms: number): void {
    this.#retry = setTimeout(() => this.#send(), ms).unref();
  }

  /** Fills the batch if it is empty. Returns false if there is nothing to write. */
  #fillBatch(): boolean {
    if (this.#batch.length > 0) return true;
    if (this.#droppedLines > 0) {
      const drops = this.#droppedLines;
      this.#setBatch(this.#formatReport(drops, this.#dropReason), drops);
      return true;
    }
    if (this.#buffered.length === 0) return false;
    this.#setBatch(this.#buffered.join(''), /* dropsInReport */ 0);
    this.#buffered = [];
    this.#bufferedBytes = 0;
    return true;
  }

  #setBatch(text: string, dropsInReport: number): void {
    this.#batch = Buffer.from(this.#endsMidLine ? `\n${text}` : text);
    this.#dropsInReport = dropsInReport;
  }

  #onWritten(byteCount: number): void {
    if (byteCount > 0) this.#endsMidLine = this.#batch[byteCount - 1] !== newline;
    this.#batch = this.#batch.subarray(byteCount);
    if (this.#batch.length > 0) return;
    this.#droppedLines -= this.#dropsInReport;
    this.#dropsInReport = 0;
  }

  /** Drops the batch and the buffer. If the batch was a drop report, the lines that it mentions stay counted. */
  #onError(error: unknown): void {
    if (this.#dropsInReport === 0) this.#droppedLines += countLines(this.#batch);
    this.#dropsInReport = 0;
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
