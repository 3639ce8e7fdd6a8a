/** Has V8 collect the memory of states, or of their blocks, that nobody holds any more. */

/** More than 64 MiB outside the heap make V8 collect. Untouched memory costs nothing. In pieces, each would cost a scavenge. */
const nudgeBytes = 96 * 1024 * 1024;

/**
 * Makes V8 collect soon, with concurrent marking. It does so by itself only when its heap has grown, and knows nothing of the memory that
 * the state has given up.
 */
export function collectSoon(): void {
  try {
    void new ArrayBuffer(nudgeBytes);
    // The next buffer costs a scavenge: in this turn, and not on top of the work of a busy one.
    void new ArrayBuffer(1_024);
  } catch {
    // If even address space is short, V8 is collecting already.
  }
}
