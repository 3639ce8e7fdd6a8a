/** Snapshot files in the legacy format are restored, and damaged ones rejected in one line. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import type { StateMachine } from '../../../src/core/state/state-machine.ts';
import { RestoreError } from '../../../src/server/restore/error.ts';
import { readSnapshotFile } from '../../../src/server/restore/member-source.ts';
import { openFile } from '../../../src/storage/snapshot/open-file.ts';
import { scratchDirectory } from '../../storage/scratch.ts';

/**
 * Saved by `leasectl snapshot save` of 0.1.0 from a new member of that release, after these requests: grant lease 7 for
 * an hour, put a=1, put a=2, put b=3 with lease 7, put c=4, delete c.
 */
const intact = readFileSync(new URL('snapshot-0.1.0.bin', import.meta.url));

test('restores a snapshot file in the legacy format, and rejects damage anywhere in it', async () => {
  const path = join(await scratchDirectory(), 's.db');
  const read = (bytes: Buffer): StateMachine => {
    writeFileSync(path, bytes);
    const file = openFile(path);
    try {
      return readSnapshotFile(file, () => undefined).machine;
    } finally {
      file.close();
    }
  };
  const machine = read(intact);
  const keys = [...machine.liveVersions()].map(({ key, valueBytes, version, modRevision, lease }) => {
    return [key, Buffer.from(valueBytes).toString(), version, modRevision, lease];
  });
  expect(keys).toEqual([
    ['a', '2', 2, 3, 0n],
    ['b', '3', 1, 4, 7n],
  ]);
  expect(machine.revision).toBe(6);
  expect(machine.lessor.grantedMsAt(machine.lessor.slotOf(7n))).toBe(3_600_000);
  for (let offset = 10; offset < intact.length; offset += 7) {
    const changed = Buffer.from(intact);
    changed[offset] = (changed[offset] as number) ^ 1;
    expect(() => read(changed)).toThrow(RestoreError);
    expect(() => read(intact.subarray(0, offset))).toThrow(RestoreError);
  }
});
