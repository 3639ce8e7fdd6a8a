/** Snapshot files of release 0.1.0 are restored, and damaged ones rejected in one line. */
import { createHash } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { Prng } from '../../../src/base/prng.ts';
import { formatSnapshotHeader, snapshotBodyBytes } from '../../../src/base/snapshot-header.ts';
import { StateMachine } from '../../../src/core/state/state-machine.ts';
import { RestoreError } from '../../../src/server/restore/error.ts';
import { readSnapshotFile } from '../../../src/server/restore/member-source.ts';
import { openFile } from '../../../src/storage/snapshot/open-file.ts';
import { randomLog } from '../../core/state/support/commands.ts';
import { FakeBackend } from '../../core/state/support/fake-backend.ts';
import { scratchDirectory } from '../../storage/scratch.ts';

/** Encodes the state as release 0.1.0 did. */
function encodeLegacySnapshot(machine: StateMachine): Buffer {
  const backend = new FakeBackend();
  const batch = machine.takeBackendBatch();
  if (batch !== undefined) backend.write(batch);
  const records = backend.records().map(({ key, value }) => {
    const lengths = Buffer.alloc(8);
    lengths.writeUInt32BE(key.length, 0);
    lengths.writeUInt32BE(value.length, 4);
    return Buffer.concat([lengths, key, value]);
  });
  const bytes = records.reduce((sum, { length }) => sum + length, 0);
  const { appliedIndex: index, appliedTerm: term, revision } = machine;
  const ids = { cluster: '00000000000000aa', member: 'fedcba9876543210' };
  const header = {
    ...ids,
    index,
    term,
    revision,
    digest: machine.digest(),
    versions: 0,
    records: records.length,
    bytes,
  };
  const body = Buffer.alloc(snapshotBodyBytes(bytes));
  body.write(formatSnapshotHeader(header), 'latin1');
  Buffer.concat(records).copy(body, 512);
  return Buffer.concat([body, createHash('sha256').update(body).digest()]);
}

test('restores a snapshot file of 0.1.0, and rejects damage anywhere in it', async () => {
  const machine = new StateMachine();
  Array.from(randomLog(new Prng(3), machine, 60));
  const intact = encodeLegacySnapshot(machine);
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
  expect(read(intact).digest()).toBe(machine.digest());
  for (let offset = 10; offset < intact.length; offset += 97) {
    const changed = Buffer.from(intact);
    changed[offset] = (changed[offset] as number) ^ 1;
    expect(() => read(changed)).toThrow(RestoreError);
    expect(() => read(intact.subarray(0, offset))).toThrow(RestoreError);
  }
});
