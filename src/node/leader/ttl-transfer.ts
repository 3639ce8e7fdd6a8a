/**
 * Encodes the remaining TTLs that a leader sends to its successor (see `RemainingTtls` in `src/lessor/primary/remaining-ttls.ts`). Each
 * lease is an id (i64), a stamp (u48) and the remaining milliseconds (u48), all big-endian. A stamp is a lease's version number, which
 * changes when the id is granted or its checkpoint is cleared.
 */
import { asBuffer } from '../../base/bytes.ts';
import { NO_SLOT } from '../../base/collections/id-table.ts';
import type { LeaseTable } from '../../lessor/primary/lease-table.ts';
import type { RemainingTtl } from '../../lessor/primary/remaining-ttls.ts';

const leaseBytes = 20;
/** The size of the chunk in one message: 50,000 leases, which makes 1 MB. */
const chunkBytesMax = 50_000 * leaseBytes;

/** Returns one chunk per message, and none if there are no leases. */
export function encodeTtls(table: LeaseTable, ttls: readonly RemainingTtl[]): Uint8Array[] {
  const bytes = Buffer.alloc(ttls.length * leaseBytes);
  for (const [i, { slot, stamp, remainingMs }] of ttls.entries()) {
    const offset = i * leaseBytes;
    bytes.writeBigInt64BE(table.idAt(slot), offset);
    bytes.writeUIntBE(stamp, offset + 8, 6);
    bytes.writeUIntBE(remainingMs, offset + 14, 6);
  }
  const chunks: Uint8Array[] = [];
  for (let at = 0; at < bytes.length; at += chunkBytesMax) chunks.push(bytes.subarray(at, at + chunkBytesMax));
  return chunks;
}

/** Decodes a chunk, skipping leases that are not in `table`. */
export function* decodeTtls(table: LeaseTable, chunk: Uint8Array): Generator<RemainingTtl> {
  const bytes = asBuffer(chunk);
  for (let offset = 0; offset + leaseBytes <= bytes.length; offset += leaseBytes) {
    const slot = table.slotOf(bytes.readBigInt64BE(offset));
    if (slot !== NO_SLOT)
      yield { slot, stamp: bytes.readUIntBE(offset + 8, 6), remainingMs: bytes.readUIntBE(offset + 14, 6) };
  }
}
