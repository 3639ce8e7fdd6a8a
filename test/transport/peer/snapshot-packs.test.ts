/**
 * Checks that key versions are sent in packs.
 * @module-tag slow
 */
import { expect, test, vi } from 'vitest';
import type { RecordOrPack } from '../../../src/core/store/backend.ts';
import { RecordPack } from '../../../src/core/store/records/record-pack.ts';
import { readSnapshotPacks } from '../../../src/transport/peer/wire/snapshot-codec.ts';
import { encodePack, parsePacks, recordsWithValues, recordText } from '../../core/state/support/packs.ts';
import { startPair } from './member.ts';

const header = {
  from: 1n,
  to: 2n,
  term: 1,
  meta: { index: 9, term: 1, configuration: { voters: [1n, 2n], learners: [] } },
};

async function* toChunks({ meta, versions }: ReturnType<typeof recordsWithValues>): AsyncGenerator<RecordOrPack[]> {
  yield [meta];
  yield parsePacks(encodePack(versions));
}

test('R11: packs arrive as packs, also one that is longer than a frame', async () => {
  const { a, b } = await startPair();
  const snapshot = recordsWithValues([...Array<number>(2_000).fill(200), 9_000_000, 0]);
  const chunk = vi.spyOn(b.receiver, 'chunk');
  expect(await a.peers.sendSnapshot(header, toChunks(snapshot))).toMatchObject({ ok: true });
  expect(b.receiver.records.map(recordText)).toEqual([snapshot.meta, ...snapshot.versions].map(recordText));
  expect(chunk.mock.calls.flat(2).filter((piece) => !(piece instanceof RecordPack))).toHaveLength(1);
});

test('a pack frame must hold complete versions, and is copied out of a shared read', () => {
  const { meta, versions } = recordsWithValues([3]);
  const bytes = encodePack(versions);
  for (let end = 1; end < bytes.length; end++) expect(readSnapshotPacks(bytes.subarray(0, end), true)).toBeUndefined();
  for (const rest of [Buffer.alloc(4), encodePack([meta])]) {
    expect(readSnapshotPacks(Buffer.concat([bytes, rest]), true)).toBeUndefined();
  }
  const packs = readSnapshotPacks(bytes, false);
  bytes.fill(0);
  expect(packs?.map((pack) => pack.bytes)).toEqual([encodePack(versions)]);
});
