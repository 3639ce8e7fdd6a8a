/** Keeps a section's data current, or marks it as not current. */
import { ApiError } from '../api.ts';
import { markStale } from './availability.ts';

const intervalMsMin = 3_000;
/** A read may also have been slow because it waited for an election. */
const intervalMsMax = 8_000;
/** Reading a section may take this part of the time. */
const readTimeFraction = 0.1;
const staleAfterMs = 10_000;

export interface Section<Data> {
  readonly id: string;
  /** With `isLocal`, the cluster has no quorum, and only a member's own copy can be read. */
  read(isLocal: boolean): Promise<Data>;
  show(data: Data): void;
  /** If the error `isTemporary`, the last known data is more useful than none. */
  showFailure(error: unknown, isTemporary: boolean): void;
}

export class Refresher<Data> {
  readonly #section: Section<Data>;
  #isLocal = false;
  /** The result of any other read is discarded. */
  #read: Promise<Data> | undefined;
  #dueAtMs = 0;
  #staleAtMs = Number.POSITIVE_INFINITY;

  constructor(section: Section<Data>) {
    this.#section = section;
  }

  /** Call at every poll. */
  poll(isOutage: boolean): void {
    const [nowMs, hasChanged] = [performance.now(), isOutage !== this.#isLocal];
    this.#isLocal = isOutage;
    if (nowMs >= this.#staleAtMs) markStale(this.#section.id, true);
    if (hasChanged || (this.#read === undefined && nowMs >= this.#dueAtMs)) void this.refresh();
  }

  /** Discards a read in flight. */
  reset(): void {
    [this.#read, this.#dueAtMs, this.#staleAtMs] = [undefined, 0, Number.POSITIVE_INFINITY];
    markStale(this.#section.id, false);
  }

  async refresh(): Promise<void> {
    const startMs = performance.now();
    const read = this.#section.read(this.#isLocal);
    this.#read = read;
    const [result] = await Promise.allSettled([read]);
    if (read !== this.#read) return;
    this.reset();
    const nowMs = performance.now();
    if (result.status === 'rejected') {
      const isTemporary = result.reason instanceof ApiError && result.reason.isUnavailable;
      this.#dueAtMs = nowMs + intervalMsMin;
      markStale(this.#section.id, isTemporary);
      return this.#section.showFailure(result.reason, isTemporary);
    }
    this.#dueAtMs = nowMs + Math.min(intervalMsMax, Math.max(intervalMsMin, (nowMs - startMs) / readTimeFraction));
    this.#staleAtMs = nowMs + staleAfterMs;
    markStale(this.#section.id, this.#isLocal);
    this.#section.show(result.value);
  }
}
