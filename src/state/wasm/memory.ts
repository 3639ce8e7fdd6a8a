/** Where things stand in the memory of `fast-packs.ts`, in bytes. */
import { SIZE_BYTES } from '../../store/record-pack.ts';
import { VERSION_HEAD_BYTES } from '../version-record.ts';

/** The largest pack that is taken. None of its values is so large that it is kept apart. */
export const PACK_BYTES = 128 * 1024;
export const versionsMax = Math.ceil(PACK_BYTES / (SIZE_BYTES + VERSION_HEAD_BYTES));
/** The loops read and write up to so far behind the last byte. */
const slackBytes = 64;

/** Files are read to here. It is 0, so that its bytes have one index for both sides. */
export const WINDOW = 0;
/** A pack that stands elsewhere is copied to here. */
export const COPY = WINDOW + PACK_BYTES;
/** Versions, as a block has them. */
export const VERSIONS = COPY + PACK_BYTES + slackBytes;
/** A word and half a word for each of those. */
export const PLACES = VERSIONS + PACK_BYTES + slackBytes;
export const MARKS = PLACES + 4 * versionsMax;
/** Four words that a function leaves besides its result. */
export const RESULTS = MARKS + 4 * Math.ceil(versionsMax / 2);
export const MEMORY_BYTES = RESULTS + 16;
