/** The limits of one `leasehold.v1.BatchRequest`, which clients and members must agree on. */
export const batchCallsMax = 128;
export const batchBytesMax = 128 * 1024;
