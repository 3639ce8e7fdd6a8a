/** What happened in a run, in bounded memory. Times are in ms since its start. */
import type { Readable } from 'node:stream';
import { stripVTControlCharacters } from 'node:util';
import { escapeControls } from '../../../src/client/listing/escape.ts';
import { nowMs } from '../now.ts';
import { formatClock } from '../timeline.ts';

export interface JournalEvent {
  readonly atMs: number;
  readonly type: 'fault' | 'loss' | 'failure' | 'note' | 'output';
  /** One line, without control characters. */
  readonly text: string;
  /** Whose output it is, such as `copy 2` or `check`. */
  readonly source?: string;
}

const eventsMax = 5_000;
const linesPerSourceMax = 500;
const lineLengthMax = 500;
/** Of a source's output in each interval, `keptBytesMax` are kept, and `readBytesMax` are read at all. */
const intervalMs = 100;
const keptBytesMax = 16 * 1024;
const readBytesMax = 1024 * 1024;

export class Journal {
  readonly startedMs = nowMs();
  readonly #log: (line: string) => void;
  readonly #events: JournalEvent[] = [];
  readonly #output = new Map<string, JournalEvent[]>();
  #isOutputCut = false;

  /** `log` shows the progress. */
  constructor(log: (line: string) => void) {
    this.#log = log;
  }

  get elapsedMs(): number {
    return Math.round(nowMs() - this.startedMs);
  }

  /** The latest events and lines of output, in order. */
  get events(): readonly JournalEvent[] {
    return [...this.#events, ...[...this.#output.values()].flat()].sort((a, b) => a.atMs - b.atMs);
  }

  /** Whether lines of output were dropped. */
  get isOutputCut(): boolean {
    return this.#isOutputCut;
  }

  add(type: Exclude<JournalEvent['type'], 'output'>, text: string, atMs = this.elapsedMs): void {
    const event = { atMs, type, text: escapeControls(text) };
    if (this.#events.push(event) > eventsMax) this.#events.shift();
    this.#log(`${formatClock(event.atMs).padStart(5)}  ${event.text}`);
  }

  /** The last lines that a source has printed since `sinceMs`. */
  lastLines(source: string, sinceMs: number): readonly string[] {
    return (this.#output.get(source) ?? [])
      .filter(({ atMs }) => atMs >= sinceMs)
      .slice(-15)
      .map(({ text }) => text);
  }

  /** Records the lines of a stream. A flood must not slow this process, whose proxies carry all traffic. */
  addOutput(source: string, stream: Readable): void {
    let [pending, readBytes] = ['', 0];
    let timer: NodeJS.Timeout | undefined;
    const flush = (isEnd: boolean): void => {
      clearTimeout(timer);
      const lines = pending.split(/\r?\n/);
      const partial = lines.pop() ?? '';
      pending = isEnd ? '' : partial.slice(0, lineLengthMax);
      this.#addLines(source, isEnd && partial !== '' ? [...lines, partial] : lines);
      [timer, readBytes] = [undefined, 0];
      stream.resume();
    };
    stream.setEncoding('utf8').on('data', (text: string) => {
      this.#isOutputCut ||= pending.length + text.length > keptBytesMax;
      pending = (pending + text).slice(-keptBytesMax);
      readBytes += text.length;
      if (readBytes > readBytesMax) stream.pause();
      timer ??= setTimeout(flush, intervalMs, false);
    });
    stream.on('close', () => flush(true));
  }

  #addLines(source: string, lines: readonly string[]): void {
    const atMs = this.elapsedMs;
    const added = lines.slice(-linesPerSourceMax).map((line): JournalEvent => {
      const text = escapeControls(stripVTControlCharacters(line.slice(0, lineLengthMax)), '\t');
      return { atMs, type: 'output', source, text };
    });
    const kept = this.#output.get(source) ?? [];
    this.#isOutputCut ||= kept.length + lines.length > linesPerSourceMax;
    this.#output.set(source, [...kept, ...added].slice(-linesPerSourceMax));
  }
}
