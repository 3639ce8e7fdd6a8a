/**
 * Remembers the processes that claimed to be a member while one boot of that member, the original, was connected. A
 * process that has run at the same time as the original is a clone: it lacks what the original has acknowledged since
 * the copy was made.
 * Invariants: S6 (wrong data directories are rejected).
 */
import type { Hello } from './hello.ts';

type Boot = Pick<Hello, 'boot' | 'token' | 'earlierTokens'>;

const duplicatesMax = 16;

export class Duplicates {
  readonly original: Boot;
  /** When the last ping that the original answered was sent. */
  aliveAtMs = 0;
  /** By boot token, with the time of the first attempt to connect. */
  readonly #seen = new Map<bigint, { readonly boot: number; readonly sinceMs: number }>();

  constructor(original: Boot) {
    this.original = original;
  }

  /** Returns false if the process is already known. */
  add({ boot, token }: Boot): boolean {
    if (this.#seen.has(token)) return false;
    if (this.#seen.size >= duplicatesMax) this.#seen.clear();
    this.#seen.set(token, { boot, sinceMs: performance.now() });
    return true;
  }

  /** How long the original is known to have run since this process, or an earlier boot of its directory, appeared. */
  overlapMs({ boot, token, earlierTokens = [] }: Boot): number {
    let overlapMs = 0;
    for (const [age, each] of [token, ...earlierTokens].entries()) {
      const seen = this.#seen.get(each);
      if (seen?.boot === boot - age && seen.boot > this.original.boot) {
        overlapMs = Math.max(overlapMs, this.aliveAtMs - seen.sinceMs);
      }
    }
    return overlapMs;
  }
}
