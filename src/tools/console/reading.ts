/** Keeps the data of a view current, or says that it is not. */
import { useLayoutEffect, useState } from 'preact/hooks';
import { findLeader } from './availability.ts';
import { connection } from './connection.ts';
import { Pace } from './pace.ts';
import { redraw } from './redraw.ts';
import { isDenial } from './scope.ts';

export interface Reading<Data> {
  readonly data: Data | undefined;
  /** When the data was read. */
  readonly atMs: number;
  /** Of the last read. Unless it is a denial, the earlier data is kept, because it is more useful than none. */
  readonly error: unknown;
  /** The data is from one member's own copy, or can no longer be refreshed. */
  readonly isStale: boolean;
  /** It is from one member's own copy, which may be far older than `atMs`. */
  readonly isLocal: boolean;
}

/** With `isLocal`, the cluster has no quorum, and only a member's own copy can be read. */
type Read<Data> = (isLocal: boolean, previous: Data | undefined) => Promise<Data>;

/**
 * Repeats `read` while the component is shown, and at once when `key` changes. The earlier data stays until then; a
 * component that must not show it needs a `key` of its own.
 */
export function useReading<Data>(read: Read<Data>, { key = '', intervalMs = 1_500 } = {}): Reading<Data> {
  const [reader] = useState(() => new Reader<Data>(intervalMs));
  // Every poll of the status renders the page, and so gets here.
  useLayoutEffect(() => reader.poll(key, read));
  const { data, atMs, error, isLocal } = reader;
  const isStale = isLocal || error !== undefined || !connection.isConnected || connection.isPaused || isOutage();
  return { data, atMs, error, isLocal, isStale: isStale && data !== undefined };
}

const isOutage = (): boolean => connection.notice?.severity === 'outage';

class Reader<Data> {
  data: Data | undefined;
  atMs = 0;
  error: unknown;
  isLocal = false;
  readonly #pace: Pace;
  /** The circumstances of the latest read, which is the only one whose result counts. */
  #latest: { readonly key: string; readonly state: string; dueAtMs: number } | undefined;

  constructor(intervalMs: number) {
    this.#pace = new Pace(intervalMs);
  }

  poll(key: string, read: Read<Data>): void {
    const { status, isConnected, isPaused, version } = connection;
    // During an election, a read would only wait.
    if (status === undefined || !isConnected || (findLeader(status) === undefined && !isOutage())) return;
    const [latest, state] = [this.#latest, `${isOutage()} ${version}`];
    const isDue = latest?.state !== state || performance.now() >= latest.dueAtMs;
    if (latest?.key !== key || (isDue && !isPaused)) void this.#refresh(key, state, read);
  }

  async #refresh(key: string, state: string, read: Read<Data>): Promise<void> {
    const [own, isLocal, startMs] = [{ key, state, dueAtMs: Number.POSITIVE_INFINITY }, isOutage(), performance.now()];
    this.#latest = own;
    const [result] = await Promise.allSettled([read(isLocal, this.data)]);
    if (own !== this.#latest) return;
    own.dueAtMs = this.#pace.next(performance.now(), performance.now() - startMs);
    if (result.status === 'fulfilled') {
      [this.data, this.atMs, this.error, this.isLocal] = [result.value, Date.now(), undefined, isLocal];
    } else {
      [this.data, this.error] = [isDenial(result.reason) ? undefined : this.data, result.reason];
    }
    redraw();
  }
}
