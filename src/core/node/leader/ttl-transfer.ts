/** Encodes the remaining TTLs that a leader sends to its successor (see `RemainingTtls`). */
import { defineLayout } from '../../../base/binary/layout.ts';
import { asBuffer } from '../../../base/bytes.ts';
import { NO_SLOT } from '../../../base/collections/id-table.ts';
import type { LeaseTable } from '../../lessor/primary/lease-table.ts';
import type { RemainingTtl } from '../../lessor/primary/remaining-ttls.ts';

const U48 = 6;
/** Big-endian. */
const ttlLayout = defineLayout({ id: 8, stamp: U48, remainingMs: U48 });
/** The size of the chunk in one message: 50,000 leases, which makes 1 MB. */
const chunkBytesMax = 50_000 * ttlLayout.size;

/** Returns one chunk per message, and none if there are no leases. */
export function encodeTtls(table: LeaseTable, ttls: readonly RemainingTtl[]): Uint8Array[] {
  const bytes = Buffer.alloc(ttls.length * ttlLayout.size);
  for (const [i, { slot, stamp, remainingMs }] of ttls.entries()) {
    const offset = i * ttlLayout.size;
    bytes.writeBigInt64BE(table.idAt(slot), offset + ttlLayout.id);
    bytes.writeUIntBE(stamp, offset + ttlLayout.stamp, U48);
    bytes.writeUIntBE(remainingMs, offset + ttlLayout.remainingMs, U48);
  }
  const chunks: Uint8Array[] = [];
  for (let at = 0; at < bytes.length; at += chunkBytesMax) chunks.push(bytes.subarray(at, at + chunkBytesMax));
  return chunks;
}

/** Decodes a chunk, skipping leases that are not in `table`. */
export function* decodeTtls(table: LeaseTable, chunk: Uint8Array): Generator<RemainingTtl> {
  const bytes = asBuffer(chunk);
  for (let offset = 0; offset + ttlLayout.size <= bytes.length; offset += ttlLayout.size) {
    const slot = table.slotOf(bytes.readBigInt64BE(offset + ttlLayout.id));
    if (slot !== NO_SLOT) {
      yield {
        slot,
        stamp: bytes.readUIntBE(offset + ttlLayout.stamp, U48),
        remainingMs: bytes.readUIntBE(offset + ttlLayout.remainingMs, U48),
      };
    }
  }
}
