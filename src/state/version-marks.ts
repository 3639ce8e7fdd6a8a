/** What a load notes of each version of a run, in 16 bits. */

/** It is the first change of its revision. */
export const BEGINS = 1;
/** Its key is known to be short, and above the one before. */
export const ASCENDS = 2;
/** The bits from here on are the length of a short key, if the version is known to be a first put without a lease; else 0. */
export const PLAIN_SHIFT = 8;

/** Up to this length a key is short. Among longer ones a step of `stretch-sort.ts` would be long. */
export const shortKeyBytesMax = 255;

/** Index of the first version in [from, to) that begins a revision, or `to`. */
export function nextBeginning(marks: Uint16Array, from: number, to: number): number {
  const end = to | 0;
  let at = from | 0;
  while (at < end && ((marks[at] as number) & BEGINS) === 0) at++;
  return at;
}
