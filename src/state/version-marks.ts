/** What a load notes of each version of a run, as bits of one byte. */

/** It is the first change of its revision. */
export const BEGINS = 1;
/** Its key is known to be short, and not below the one before. */
export const ASCENDS = 2;

/** Up to this length a key is short. Among longer ones a step of `stretch-sort.ts` would be long. */
export const shortKeyBytesMax = 256;
