/** The limits of `leasehold.v1.Batch`, which clients and members must agree on. */
export const batchCallsMax = 128;
export const batchBytesMax = 128 * 1024;
/** A client sends batches on a stream for this long after opening it. */
export const batchStreamMs = 1_000;
