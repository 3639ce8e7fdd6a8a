/** The pages of a bbolt file, in which etcd stores its keys and writes its snapshots. Integers are little-endian. */
import { defineLayout } from '../../../base/binary/layout.ts';

export const pageBytes = 4096;
/** `count` elements follow, and then their keys and values. */
export const pageHeader = defineLayout({ id: 8, flags: 2, count: 2, overflowPages: 4 });
/** `position` is the distance from the element to its key. */
export const leafElement = defineLayout({ flags: 4, position: 4, keyLength: 4, valueLength: 4 });
/** Its key is the first one of the child page. */
export const branchElement = defineLayout({ position: 4, keyLength: 4, child: 8 });
/** Both kinds of element have this size. */
export const elementBytes = leafElement.size;
/** If `root` is 0, the bucket is inline and its only leaf follows. */
export const bucketHeader = defineLayout({ root: 8, sequence: 8 });
/** Follows the header of pages 0 and 1. `checksum` is the FNV-1a of the other fields. */
export const metaBody = defineLayout({
  magic: 4,
  version: 4,
  pageBytes: 4,
  flags: 4,
  root: 8,
  sequence: 8,
  freelist: 8,
  end: 8,
  txid: 8,
  checksum: 8,
});
export const pageFlags = { branch: 1, leaf: 2, meta: 4, freelist: 16 } as const;
/** The flag of a leaf's element whose value is a bucket. */
export const bucketFlag = 1;

const magic = 0xed0cdaed;
const version = 2;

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
  if (page.length < pageHeader.size + metaBody.size) return undefined;
  const meta = page.subarray(pageHeader.size);
  if (meta.readUInt32LE(metaBody.magic) !== magic || meta.readUInt32LE(metaBody.version) !== version) return undefined;
  if (fnv(meta.subarray(0, metaBody.checksum)) !== meta.readBigUInt64LE(metaBody.checksum)) return undefined;
  const root = Number(meta.readBigUInt64LE(metaBody.root));
  const end = Number(meta.readBigUInt64LE(metaBody.end));
  return { pageBytes: meta.readUInt32LE(metaBody.pageBytes), root, end, txid: meta.readBigUInt64LE(metaBody.txid) };
}

/** Encodes meta page `id`, using `id` as its transaction ID too. */
export function encodeMetaPage(id: number, { root, end }: Pick<Meta, 'root' | 'end'>): Buffer {
  const page = emptyPage(id, pageFlags.meta);
  const meta = page.subarray(pageHeader.size);
  meta.writeUInt32LE(magic, metaBody.magic);
  meta.writeUInt32LE(version, metaBody.version);
  meta.writeUInt32LE(pageBytes, metaBody.pageBytes);
  meta.writeBigUInt64LE(BigInt(root), metaBody.root);
  meta.writeBigUInt64LE(BigInt(freelistPage), metaBody.freelist);
  meta.writeBigUInt64LE(BigInt(end), metaBody.end);
  meta.writeBigUInt64LE(BigInt(id), metaBody.txid);
  meta.writeBigUInt64LE(fnv(meta.subarray(0, metaBody.checksum)), metaBody.checksum);
  return page;
}

/** The page after the two metas. */
export const freelistPage = 2;

export function emptyPage(id: number, flags: number): Buffer {
  const page = Buffer.alloc(pageBytes);
  page.writeBigUInt64LE(BigInt(id), pageHeader.id);
  page.writeUInt16LE(flags, pageHeader.flags);
  return page;
}

function fnv(bytes: Uint8Array): bigint {
  let hash = 0xcbf29ce484222325n;
  for (const byte of bytes) hash = BigInt.asUintN(64, (hash ^ BigInt(byte)) * 0x100000001b3n);
  return hash;
}
