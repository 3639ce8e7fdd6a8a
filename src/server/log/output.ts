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
const bufferedCharsMax = 1024 * 1024;
/** Delay before a failed write is tried again, unless a new line comes earlier. */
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

/** The number of bytes written, or the error. */
type WriteResult = number | Error;
type Outcome = 'written' | 'pipeFull' | 'failed';

/** The state of the asynchronous writes. Each says what starts the next one. */
type State =
  /** A new line. */
  | { readonly type: 'idle' }
  /** The write's callback. The write is *overtaken* if `flushSync` has run meanwhile. */
  | { readonly type: 'writing'; readonly sinceMs: number; isOvertaken: boolean }
  /** The timer. */
  | { readonly type: 'pipeFull'; readonly retry: NodeJS.Timeout }
  /** A new line or the timer. */
  | { readonly type: 'failed'; readonly retry: NodeJS.Timeout };

export class LogOutput {
  readonly #fd: number;
  readonly #formatReport: DropReportFormatter;
  #state: State = { type: 'idle' };
  #buffered: string[] = [];
  #bufferedChars = 0;
  /** What the last write has left of its batch. */
  #rest: Batch | undefined;
  /** Dropped lines that are in no drop report yet. */
  #droppedLines = 0;
  #dropReason = stalledReason;
  #endsMidLine = false;

  constructor(fd: number, formatReport: DropReportFormatter) {
    this.#fd = fd;
    this.#formatReport = formatReport;
  }

  /** `line` must end with a newline. */
  write(line: string): void {
    if (this.#bufferedChars + line.length > bufferedCharsMax) this.#dropBuffered(stalledReason);
    this.#buffered.push(line);
    this.#bufferedChars += line.length;
    if (this.#state.type === 'idle' || this.#state.type === 'failed') this.#send();
  }

  #send(): void {
    if (this.#state.type === 'failed') clearTimeout(this.#state.retry);
    const batch = this.#takeBatch();
    if (batch === undefined) {
      this.#state = { type: 'idle' };
      return;
    }
    const writing: State = { type: 'writing', sinceMs: performance.now(), isOvertaken: false };
    this.#state = writing;
    write(this.#fd, batch.bytes, 0, batch.bytes.length, null, (error, byteCount) => {
      if (writing.isOvertaken) {
        this.#dropRest(batch, error ?? byteCount);
        return this.#send();
      }
      const outcome = this.#onResult(batch, error ?? byteCount);
      if (outcome === 'written') return this.#send();
      const retry = setTimeout(() => this.#send(), outcome === 'pipeFull' ? fullPipeMs : retryMs).unref();
      this.#state = { type: outcome, retry };
    });
  }

  /**
   * Returns once everything is written or fails, at the latest after half a second. It is called before an exit, and
   * after each fatal line, so the process may continue afterwards.
   */
  flushSync(): void {
    const endMs = performance.now() + flushMsMax;
    if (this.#state.type === 'writing') {
      if (performance.now() - this.#state.sinceMs > hangingMs) return;
      // Its callback cannot run while this blocks. A brief wait lets the write itself finish, to keep the order.
      sleepSync(10);
      this.#state.isOvertaken = true;
    }
    for (let batch = this.#takeBatch(); batch !== undefined; batch = this.#takeBatch()) {
      const outcome = this.#onResult(batch, tryWriteSync(this.#fd, batch.bytes));
      if (outcome === 'written') continue;
      if (outcome === 'failed' || performance.now() >= endMs) return;
      sleepSync(5);
    }
  }

  #takeBatch(): Batch | undefined {
    const [rest, droppedLines] = [this.#rest, this.#droppedLines];
    this.#rest = undefined;
    if (rest !== undefined) return rest;
    // If the rest of the last line is lost, that line is ended before another begins.
    const encode = (text: string): Buffer => Buffer.from(this.#endsMidLine ? `\n${text}` : text);
    if (droppedLines > 0) {
      this.#droppedLines = 0;
      return { type: 'dropReport', bytes: encode(this.#formatReport(droppedLines, this.#dropReason)), droppedLines };
    }
    return this.#buffered.length > 0 ? { type: 'lines', bytes: encode(this.#takeBuffered().join('')) } : undefined;
  }

  #onResult(batch: Batch, result: WriteResult): Outcome {
    if (typeof result === 'number') {
      if (result > 0) this.#endsMidLine = batch.bytes[result - 1] !== newline;
      this.#rest = restOf(batch, result);
      return 'written';
    }
    if (isPipeFull(result)) {
      this.#rest = batch;
      return 'pipeFull';
    }
    this.#droppedLines += countLines(batch);
    this.#dropBuffered(errorCode(result));
    return 'failed';
  }

  /** Later lines may be out already, so what an overtaken write has left of its batch cannot be written. */
  #dropRest(batch: Batch, result: WriteResult): void {
    const byteCount = typeof result === 'number' ? result : 0;
    const rest = restOf(batch, byteCount);
    if (rest === undefined) return;
    this.#droppedLines += countLines(rest);
    this.#dropReason = typeof result === 'number' || isPipeFull(result) ? stalledReason : errorCode(result);
    if (byteCount > 0 && batch.bytes[byteCount - 1] !== newline) this.#endsMidLine = true;
  }

  #dropBuffered(reason: string): void {
    this.#droppedLines += this.#takeBuffered().length;
    this.#dropReason = reason;
  }

  #takeBuffered(): string[] {
    const lines = this.#buffered;
    this.#buffered = [];
    this.#bufferedChars = 0;
    return lines;
  }
}

function restOf(batch: Batch, writtenBytes: number): Batch | undefined {
  return writtenBytes < batch.bytes.length ? { ...batch, bytes: batch.bytes.subarray(writtenBytes) } : undefined;
}

/** The lines that are lost with a batch. A newline at its start ends a line whose text is written already. */
function countLines(batch: Batch): number {
  if (batch.type === 'dropReport') return batch.droppedLines;
  return batch.bytes.subarray(1).filter((byte) => byte === newline).length;
}

function tryWriteSync(fd: number, bytes: Buffer): WriteResult {
  try {
    return writeSync(fd, bytes);
  } catch (error) {
    return error as Error;
  }
}

function isPipeFull(error: unknown): boolean {
  return errorCode(error) === 'EAGAIN';
}

function sleepSync(ms: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
}
