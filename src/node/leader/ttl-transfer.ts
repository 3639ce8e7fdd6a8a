/**
 * Encodes the remaining TTLs that a leader sends to its successor (see `RemainingTtls` in `src/lessor/primary/remaining-ttls.ts`). Each
 * lease is an id (i64), a stamp (u48) and the remaining milliseconds (u48), all big-endian. A stamp is a lease's version number, which
 * changes when the id is granted or its checkpoint is cleared.
 */
import type { LeaseTable } from '../../lessor/primary/lease-table.ts';
import type { RemainingTtl } from '../../lessor/primary/remaining-ttls.ts';

const leaseBytes = 20;
/** The number of leases per message, which makes 1 MB. */
const leasesMax = 50_000;

/** Returns one chunk per message, and none if there are no leases. */
export function encodeTtls(table: LeaseTable, leases: Iterable<RemainingTtl>): Uint8Array[] {
  const chunks: Buffer[] = [];
  let offset = leasesMax * leaseBytes;
  let chunk = Buffer.alloc(0);
  for (const { slot, stamp, remainingMs } of leases) {
    if (offset === leasesMax * leaseBytes) {
      chunk = Buffer.alloc(leasesMax * leaseBytes);
      chunks.push(chunk);
      offset = 0;
    }
    chunk.writeBigInt64BE(table.idAt(slot), offset);
    chunk.writeUIntBE(stamp, offset + 8, 6);
    chunk.writeUIntBE(remainingMs, offset + 14, 6);
    offset += leaseBytes;
  }
  return chunks.map((each) => (each === chunk ? each.subarray(0, offset) : each));
}

/** Decodes a chunk, skipping leases that are not in `table`. */
export function* decodeTtls(table: LeaseTable, chunk: Uint8Array): Generator<RemainingTtl> {
  const bytes = Buffer.from(chunk.buffer, chunk.byteOffset, chunk.byteLength);
  for (let offset = 0; offset + leaseBytes <= bytes.length; offset += leaseBytes) {
    const slot = table.slotOf(bytes.readBigInt64BE(offset));
    if (slot >= 0)
      yield { slot, stamp: bytes.readUIntBE(offset + 8, 6), remainingMs: bytes.readUIntBE(offset + 14, 6) };
  }
}
