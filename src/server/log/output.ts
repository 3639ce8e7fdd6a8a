/**
 * Writes log lines to a file descriptor asynchronously, and never throws. New lines are *buffered*. When no write is in
 * flight, all of them become the next *batch*. What a write leaves of its batch is written first the next time.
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

const newline = 0x0a;

export type DropReportFormatter = (lines: number, reason: string) => string;

type Batch =
  | { readonly type: 'lines'; readonly bytes: Buffer }
  | { readonly type: 'dropReport'; readonly bytes: Buffer; readonly droppedLines: number };

interface WriteInFlight {
  readonly sinceMs: number;
  /** `flushSync` has not waited for this write. Later lines may be out already, so its rest cannot be written. */
  isOvertaken: boolean;
}

export class LogOutput {
  readonly #fd: number;
  readonly #formatReport: DropReportFormatter;
  /** Buffered whole lines. */
  #buffered: string[] = [];
  #bufferedBytes = 0;
  #inFlight: WriteInFlight | undefined;
  /** What the last write has left of its batch, because the pipe was full. */
  #rest: Batch | undefined;
  /** Dropped lines that are in no drop report yet. */
  #droppedLines = 0;
  #dropReason = stalledReason;
  /** Whether the output ends with a part of a line. The next batch then begins with a newline. */
  #endsMidLine = false;
  #retry: NodeJS.Timeout | undefined;

  constructor(fd: number, formatReport: DropReportFormatter) {
    this.#fd = fd;
    this.#formatReport = formatReport;
  }

  /** `line` must end with a newline. */
  write(line: string): void {
    if (this.#bufferedBytes + line.length > bufferedBytesMax) this.#dropBuffered(stalledReason);
    this.#buffered.push(line);
    this.#bufferedBytes += line.length;
    // While the pipe is full, only the retry timer tries again.
    if (this.#rest === undefined) this.#send();
  }

  #send(): void {
    if (this.#inFlight !== undefined) return;
    const batch = this.#takeBatch();
    if (batch === undefined) return;
    clearTimeout(this.#retry);
    const inFlight = { sinceMs: performance.now(), isOvertaken: false };
    this.#inFlight = inFlight;
    write(this.#fd, batch.bytes, 0, batch.bytes.length, null, (error, byteCount) => {
      this.#inFlight = undefined;
      if (inFlight.isOvertaken) {
        this.#dropRest(batch, error === null ? byteCount : 0);
        this.#send();
      } else if (error === null) {
        this.#onWritten(batch, byteCount);
        this.#send();
      } else {
        this.#onError(batch, error);
        this.#retry = setTimeout(() => this.#send(), isPipeFull(error) ? fullPipeMs : retryMs).unref();
      }
    });
  }

  /**
   * Returns once everything is written or fails, at the latest after half a second. It is called before an exit, and
   * after each fatal line, so the process may continue afterwards.
   */
  flushSync(): void {
    const endMs = performance.now() + flushMsMax;
    const inFlight = this.#inFlight;
    if (inFlight !== undefined) {
      if (performance.now() - inFlight.sinceMs > hangingMs) return;
      // Its callback cannot run while this blocks. A brief wait lets the write itself finish, to keep the order.
      sleepSync(10);
      inFlight.isOvertaken = true;
    }
    for (let batch = this.#takeBatch(); batch !== undefined; batch = this.#takeBatch()) {
      try {
        this.#onWritten(batch, writeSync(this.#fd, batch.bytes));
      } catch (error) {
        this.#onError(batch, error);
        if (!isPipeFull(error) || performance.now() >= endMs) return;
        sleepSync(5);
      }
    }
  }

  /** Removes and returns what is to be written next. */
  #takeBatch(): Batch | undefined {
    const rest = this.#rest;
    if (rest !== undefined) {
      this.#rest = undefined;
      return rest;
    }
    const droppedLines = this.#droppedLines;
    if (droppedLines > 0) {
      this.#droppedLines = 0;
      return {
        type: 'dropReport',
        bytes: this.#encode(this.#formatReport(droppedLines, this.#dropReason)),
        droppedLines,
      };
    }
    if (this.#buffered.length === 0) return undefined;
    return { type: 'lines', bytes: this.#encode(this.#takeBuffered().join('')) };
  }

  #encode(text: string): Buffer {
    return Buffer.from(this.#endsMidLine ? `\n${text}` : text);
  }

  #onWritten(batch: Batch, byteCount: number): void {
    if (byteCount > 0) this.#endsMidLine = batch.bytes[byteCount - 1] !== newline;
    this.#rest = restOf(batch, byteCount);
  }

  #onError(batch: Batch, error: unknown): void {
    if (isPipeFull(error)) {
      this.#rest = batch;
      return;
    }
    this.#droppedLines += countLines(batch);
    this.#dropBuffered(errorCode(error));
  }

  /** Drops what an overtaken write has left of its batch. */
  #dropRest(batch: Batch, byteCount: number): void {
    const rest = restOf(batch, byteCount);
    if (rest === undefined) return;
    this.#droppedLines += countLines(rest);
    if (byteCount > 0 && batch.bytes[byteCount - 1] !== newline) this.#endsMidLine = true;
  }

  #dropBuffered(reason: string): void {
    this.#droppedLines += this.#takeBuffered().length;
    this.#dropReason = reason;
  }

  #takeBuffered(): string[] {
    const lines = this.#buffered;
    this.#buffered = [];
    this.#bufferedBytes = 0;
    return lines;
  }
}

function restOf(batch: Batch, writtenBytes: number): Batch | undefined {
  return writtenBytes < batch.bytes.length ? { ...batch, bytes: batch.bytes.subarray(writtenBytes) } : undefined;
}

/** The lines that are lost with a batch. A leading newline only terminates an earlier partial line. */
function countLines(batch: Batch): number {
  if (batch.type === 'dropReport') return batch.droppedLines;
  return batch.bytes.subarray(1).filter((byte) => byte === newline).length;
}

function isPipeFull(error: unknown): boolean {
  return errorCode(error) === 'EAGAIN';
}

function sleepSync(ms: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
}
