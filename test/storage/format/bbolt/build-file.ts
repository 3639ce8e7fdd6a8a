/** Builds a file in etcd's format in memory from the items of its buckets. */
import { createHash } from 'node:crypto';
import type { FileBytes } from '../../../../src/storage/format/bbolt/reader.ts';
import { FileLayout, TreeSize, TreeWriter } from '../../../../src/storage/format/bbolt/writer.ts';

export type Items = readonly (readonly [key: Buffer, value: Buffer])[];

/** The items must be sorted by key. The file ends with a snapshot hash. */
export function buildEtcdFile(buckets: Readonly<Record<string, Items>>): Buffer {
  const layout = new FileLayout();
  const trees: Buffer[] = [];
  for (const [name, items] of Object.entries(buckets)) {
    const size = new TreeSize();
    for (const [key, value] of items) size.add(key.length, value.length);
    const tree = new TreeWriter(layout.allocate(name, size));
    for (const [key, value] of items) {
      const page = tree.add(key, value);
      if (page !== undefined) trees.push(Buffer.from(page));
    }
    for (const page of tree.finish()) trees.push(Buffer.from(page));
  }
  const { header, trailer, totalBytes } = layout.frame();
  const body = Buffer.concat([header, ...trees, trailer]);
  if (body.length !== totalBytes) throw new Error(`${body.length} bytes instead of ${totalBytes}`);
  return Buffer.concat([body, createHash('sha256').update(body).digest()]);
}

export function fileBytes(bytes: Buffer): FileBytes {
  return { length: bytes.length, read: (offset, length) => bytes.subarray(offset, offset + length) };
}
