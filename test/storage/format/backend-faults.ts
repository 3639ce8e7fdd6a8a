/** Damages the records of a `MemoryBackend`. */
import { byteString } from '../../../src/base/bytes.ts';
import type { Prng } from '../../../src/base/prng.ts';
import type { MemoryBackend } from '../../../src/storage/format/memory-backend.ts';

/** Flips one bit in the key or value of a random record. Returns false if there is no record. */
export function flipRecordBit(backend: MemoryBackend, prng: Prng): boolean {
  if (backend.recordCount === 0) return false;
  const { key, value } = prng.pick(backend.scan());
  const bytes = Buffer.concat([key, value]);
  const offset = prng.below(bytes.length);
  bytes[offset] = (bytes[offset] as number) ^ (1 << prng.below(8));
  const records = new Map(backend.copy());
  records.delete(byteString(key));
  records.set(byteString(bytes.subarray(0, key.length)), new Uint8Array(bytes.subarray(key.length)));
  backend.restore(records);
  return true;
}
