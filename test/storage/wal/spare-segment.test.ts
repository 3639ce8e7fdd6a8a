/** Failures to create the next segment of a log. */
import { readdirSync } from 'node:fs';
import { promisify } from 'node:util';
import { expect, onTestFinished, test, vi } from 'vitest';
import { PAGE_BYTES, segmentName } from '../../../src/storage/format/wal-segment.ts';
import { FsWal } from '../../../src/storage/wal/fs-wal.ts';
import { realWalSyscalls, SegmentFiles, type WalSyscalls } from '../../../src/storage/wal/segment-files.ts';
import { tempDir } from '../../support/temp.ts';
import { entry, hardState } from '../format/wal-model.ts';

test('after a rollover has failed, no later segment is created, which would leave a gap', async () => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  onTestFinished(() => void vi.useRealTimers());
  const directory = tempDir('leasehold-spare-');
  const calls: WalSyscalls = {
    ...realWalSyscalls,
    open: (path, flags, mode, done) => {
      if (path.includes(segmentName(2))) done(Object.assign(new Error('no space'), { code: 'ENOSPC' }), -1);
      else realWalSyscalls.open(path, flags, mode, done);
    },
  };
  const wal = await FsWal.create(directory, {
    identity: { clusterId: 1n, memberId: 2n, generation: 1 },
    base: { index: 0, term: 0 },
    initial: { hardState: hardState(1, 0n, 1), entries: [entry(1, 1)] },
    segmentBytes: 4 * PAGE_BYTES,
    calls,
  });
  const fill = async (): Promise<void> => {
    for (let index = 2; ; index++) {
      await promisify(wal.write).call(wal, { hardState: undefined, entries: [entry(index, 1)] });
    }
  };
  await expect(fill()).rejects.toThrow('no space');
  await vi.runOnlyPendingTimersAsync();
  await wal.close();
  expect(readdirSync(directory)).toEqual([segmentName(1)]);
});

test('after a takeover, the temporary file is not removed, because it may be that of the new owner', async () => {
  const files = new SegmentFiles(tempDir('leasehold-spare-'));
  files.assertOwned = vi.fn().mockResolvedValueOnce(undefined).mockRejectedValue(new Error('taken over'));
  const created = files.create({ type: 'create', segment: 2, sizeBytes: PAGE_BYTES, header: Buffer.alloc(PAGE_BYTES) });
  await expect(created).rejects.toThrow('taken over');
  expect(readdirSync(files.directory)).toEqual([`${segmentName(2)}.new`]);
});
