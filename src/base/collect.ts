/** Has V8 collect the memory of states, or of their blocks, that nobody holds any more. */

/** Allocating this much outside the heap makes V8 collect. Untouched memory costs nothing. */
const nudgeBytes = 64 * 1024 * 1024;
const nudges = 4;

/**
 * Makes V8 collect soon, with concurrent marking. It does so by itself only when its heap has grown, and knows nothing of the memory that
 * the state has given up.
 */
export function collectSoon(): void {
  try {
    for (let i = 0; i < nudges; i++) void new ArrayBuffer(nudgeBytes);
  } catch {
    // If even address space is short, V8 is collecting already.
  }
}
