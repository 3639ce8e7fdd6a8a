/** Opens a member's log while the index of its image is made, which leaves the disk and the other cores idle. Keeps S6. */
import type { Index } from '../store/entry.ts';
import type { OpenLog } from './log-disk.ts';

export class EarlyLog {
  readonly #open: (atLeast: Index) => Promise<OpenLog>;
  #begun: { readonly atLeast: Index; readonly log: Promise<OpenLog> } | undefined;

  /** `open` as in `LogDisk`. */
  constructor(open: (atLeast: Index) => Promise<OpenLog>) {
    this.#open = open;
  }

  /** Call it once at most, when the image is read: a log that is read first may seem too short, if another process still writes both. */
  begin(atLeast: Index): void {
    this.#begun = { atLeast, log: this.#open(atLeast) };
    // `take` reports it.
    this.#begun.log.catch(() => undefined);
  }

  /** The log, which the caller closes. An image that was lost after all proves nothing, so the log is judged anew then. */
  async take(atLeast: Index): Promise<OpenLog> {
    const begun = this.#begun;
    this.#begun = undefined;
    if (begun?.atLeast === atLeast) return begun.log;
    const earlier = await closed(begun?.log);
    const log = await this.#open(atLeast);
    return { ...log, notices: [...(earlier?.notices ?? []), ...log.notices] };
  }

  /** Closes a log that nobody has taken. */
  async close(): Promise<void> {
    await closed(this.#begun?.log);
  }
}

async function closed(opening: Promise<OpenLog> | undefined): Promise<OpenLog | undefined> {
  const log = await opening?.catch(() => undefined);
  await log?.wal.close();
  return log;
}
