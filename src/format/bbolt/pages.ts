/**
 * The pages of a bbolt file, the format in which etcd stores its keys and writes its snapshots. Integers are little-endian.
 *
 *     page     id u64 · flags u16 · elements u16 · overflow pages u32 · the elements · their bytes
 *     leaf     per element: flags u32 (1: a bucket) · position u32, from this element on · key length u32 · value length u32
 *     branch   per element: position u32 · key length u32 · page u64; the key is the first key of that child page
 *     meta     pages 0 and 1: magic · version · page size · 0 (u32 each) · root bucket · freelist's page · end · txid · FNV-1a 64
 *     bucket   root page u64 · sequence u64; if the root page is 0, the bucket is inline and its only leaf follows
 */

export const pageBytes = 4096;
export const pageHeaderBytes = 16;
export const elementBytes = 16;
export const bucketBytes = 16;
export const pageFlags = { branch: 1, leaf: 2, meta: 4, freelist: 16 } as const;
/** The flag of a leaf's element whose value is a bucket. */
export const bucketFlag = 1;

const magic = 0xed0cdaed;
const version = 2;
const metaBytes = 64;
const checksummedBytes = 56;

/** The contents of a meta page. Page numbers are safe integers. */
export interface Meta {
  readonly pageBytes: number;
  /** Page of the root bucket, which holds all others. */
  readonly root: number;
  /** The first page beyond the file's end. */
  readonly end: number;
  readonly txid: bigint;
}

/** Decodes a meta page. Returns undefined if it is invalid. */
export function readMeta(page: Buffer): Meta | undefined {
  if (page.length < pageHeaderBytes + metaBytes) return undefined;
  const meta = page.subarray(pageHeaderBytes);
  if (meta.readUInt32LE(0) !== magic || meta.readUInt32LE(4) !== version) return undefined;
  if (fnv(meta.subarray(0, checksummedBytes)) !== meta.readBigUInt64LE(checksummedBytes)) return undefined;
  const [root, end] = [16, 40].map((offset) => Number(meta.readBigUInt64LE(offset))) as [number, number];
  return { pageBytes: meta.readUInt32LE(8), root, end, txid: meta.readBigUInt64LE(48) };
}

/** Encodes meta page `id`, using `id` as its transaction ID too. */
export function encodeMetaPage(id: number, { root, end }: Pick<Meta, 'root' | 'end'>): Buffer {
  const page = emptyPage(id, pageFlags.meta);
  const meta = page.subarray(pageHeaderBytes);
  meta.writeUInt32LE(magic, 0);
  meta.writeUInt32LE(version, 4);
  meta.writeUInt32LE(pageBytes, 8);
  meta.writeBigUInt64LE(BigInt(root), 16);
  meta.writeBigUInt64LE(BigInt(freelistPage), 32);
  meta.writeBigUInt64LE(BigInt(end), 40);
  meta.writeBigUInt64LE(BigInt(id), 48);
  meta.writeBigUInt64LE(fnv(meta.subarray(0, checksummedBytes)), checksummedBytes);
  return page;
}

/** The page after the two metas. */
export const freelistPage = 2;

export function emptyPage(id: number, flags: number): Buffer {
  const page = Buffer.alloc(pageBytes);
  page.writeBigUInt64LE(BigInt(id), 0);
  page.writeUInt16LE(flags, 8);
  return page;
}

function fnv(bytes: Uint8Array): bigint {
  let hash = 0xcbf29ce484222325n;
  for (const byte of bytes) hash = BigInt.asUintN(64, (hash ^ BigInt(byte)) * 0x100000001b3n);
  return hash;
}
