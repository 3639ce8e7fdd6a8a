/** The payloads of recovered entries are views of their segment's bytes, and keep all of those in memory. */
import { Pauses, workOfValue } from '../base/steps.ts';
import type { Entry } from './entry.ts';

const smallCopiesPerStep = 64;

/** Replaces the entries from place `from` on, all of one file, by copies if they fill less than half of it. */
export function* copyingIfSparse(entries: Entry[], from: number, file: Uint8Array): Generator<undefined, void> {
  const own = entries.slice(from);
  if (2 * own.reduce((sum, { payload }) => sum + payload.length, 0) >= file.length) return;
  const pauses = new Pauses(smallCopiesPerStep);
  for (const [at, entry] of own.entries()) {
    if (pauses.due(workOfValue(entry.payload.length))) yield;
    if (entry.payload.buffer === file.buffer) entries[from + at] = { ...entry, payload: Buffer.from(entry.payload) };
  }
}
