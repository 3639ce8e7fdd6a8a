/** Keeps the latest log lines in memory for status reports. */
import type { LogFields, Logger } from './logger.ts';

export interface RecentLine {
  /** When the line was logged, in Unix time. */
  readonly atMs: number;
  readonly level: 'info' | 'warn' | 'error';
  readonly text: string;
  readonly fields: LogFields;
}

/** Covers at least several minutes of normal operation. */
const linesMax = 60;

export class RecentLines {
  readonly #lines: RecentLine[] = [];

  /** Oldest first. */
  get lines(): readonly RecentLine[] {
    return this.#lines;
  }

  /** Returns a logger that forwards to `log` and also records info, warn and error lines. */
  wrap(log: Logger): Logger {
    const record =
      (level: RecentLine['level']) =>
      (text: string, fields: LogFields = {}): void => {
        if (this.#lines.push({ atMs: Date.now(), level, text, fields }) > linesMax) this.#lines.shift();
        log[level](text, fields);
      };
    return {
      ...log,
      info: record('info'),
      warn: record('warn'),
      error: record('error'),
      child: (caller) => this.wrap(log.child(caller)),
    };
  }
}
