/**
 * Versions go to another member in packs, and one by one to a program that knows none.
 * @module-tag slow
 */
import { expect, test, vi } from 'vitest';
import { readSnapshotEnd, readSnapshotPacks, readSnapshotRecords } from '../../src/peer/snapshot-codec.ts';
import type { ImagePiece } from '../../src/store/image.ts';
import { RecordPack } from '../../src/store/record-pack.ts';
import { imageWith, packBytesOf, packsIn, textOf } from '../state/packs.ts';
import { pair, TestMember, until } from './member.ts';
import { olderMember } from './older-member.ts';

const head = {
  from: 1n,
  to: 2n,
  term: 1,
  meta: { index: 9, term: 1, configuration: { voters: [1n, 2n], learners: [] } },
};

async function* chunksOf({ meta, versions }: ReturnType<typeof imageWith>): AsyncGenerator<ImagePiece[]> {
  yield [meta];
  yield packsIn(packBytesOf(versions));
}

test('R11: packs arrive as packs, also one that is longer than a frame', async () => {
  const { a, b } = await pair();
  const image = imageWith([...Array<number>(2_000).fill(200), 9_000_000, 0]);
  const chunk = vi.spyOn(b.receiver, 'chunk');
  expect(await a.peers.sendSnapshot(head, chunksOf(image))).toMatchObject({ ok: true });
  expect(b.receiver.records.map(textOf)).toEqual([image.meta, ...image.versions].map(textOf));
  expect(chunk.mock.calls.flat(2).filter((piece) => !(piece instanceof RecordPack))).toHaveLength(1);
});

test('a program that takes no packs gets each record with its checksum', async () => {
  const { url, frames } = await olderMember();
  const a = await TestMember.listening(1n, [{ member: 2n, url }]);
  a.peers.start(1);
  const image = imageWith(Array<number>(2_000).fill(200));
  void a.peers.sendSnapshot(head, chunksOf(image));
  const bodiesOf = (wanted: string): Buffer[] => frames.flatMap(({ type, body }) => (type === wanted ? [body] : []));
  await until('the end', () => bodiesOf('snapshotEnd').length > 0);
  const records = bodiesOf('snapshotChunk').flatMap((body) => readSnapshotRecords(body, false) ?? []);
  expect(records.map(textOf)).toEqual([image.meta, ...image.versions].map(textOf));
  expect(bodiesOf('snapshotEnd').map(readSnapshotEnd)).toEqual([{ records: 2_001 }]);
});

test('a frame is malformed unless it is whole versions, and its packs keep nothing of a shared read', () => {
  const { meta, versions } = imageWith([3]);
  const bytes = packBytesOf(versions);
  for (let end = 1; end < bytes.length; end++) expect(readSnapshotPacks(bytes.subarray(0, end), true)).toBeUndefined();
  for (const rest of [Buffer.alloc(4), packBytesOf([meta])])
    expect(readSnapshotPacks(Buffer.concat([bytes, rest]), true)).toBeUndefined();
  const packs = readSnapshotPacks(bytes, false);
  bytes.fill(0);
  expect(packs?.map((pack) => pack.bytes)).toEqual([packBytesOf(versions)]);
});
