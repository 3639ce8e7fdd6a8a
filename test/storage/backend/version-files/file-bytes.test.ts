/**
 * Reading through a window of any size matches reading the whole file. Startup would hide a bug here, because it falls
 * back to another reader.
 * @module-tag slow
 */
import { truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { BufferView } from '../../../../src/base/binary/buffer-view.ts';
import { Prng } from '../../../../src/base/prng.ts';
import { StateMachine } from '../../../../src/core/state/state-machine.ts';
import { unpackRecords } from '../../../../src/core/store/records/version-pack.ts';
import { VERSION_FAMILY, versionHeader } from '../../../../src/core/store/records/version-record.ts';
import { DiskBackend } from '../../../../src/storage/backend/backend.ts';
import { VersionFileError } from '../../../../src/storage/backend/errors.ts';
import { type FileBytes, FileWindow, wholeFile } from '../../../../src/storage/backend/version-files/file-bytes.ts';
import { RunReader, RunWriter } from '../../../../src/storage/backend/version-files/runs.ts';
import { MachineDriver, put } from '../../../core/state/support/commands.ts';
import { scratchDirectory } from '../../scratch.ts';
import { backendRecords } from '../../test-member.ts';
import { BackendFixture } from './fixture.ts';

const versionCount = 60;

function generateFile(prng: Prng, valueSizes: readonly number[]): Buffer {
  const driver = new MachineDriver(new StateMachine());
  for (let n = 0; n < versionCount; n++) driver.do(put(`k${n}`, `${n}.`.repeat(prng.pick(valueSizes))));
  const versions = backendRecords(driver.machine).filter(({ key }) => key[0] === VERSION_FAMILY);
  const writer = new RunWriter();
  const runs = versions.flatMap((record) => {
    writer.add(record);
    return record === versions.at(-1) || prng.chance(0.1) ? [Buffer.from(writer.take())] : [];
  });
  return Buffer.concat(runs);
}

/** A line for each record, and one for damage. Every third revision is swept. */
function dumpFile(file: FileBytes, verifiesChecksums: boolean): string[] {
  const reader = new RunReader('file', file, verifiesChecksums);
  const isSwept = (keyStart: number): boolean =>
    file.buffer.view.getUint32(keyStart + versionHeader.modRevision + 4) % 3 === 0;
  const lines: string[] = [];
  try {
    for (let pack = reader.next(isSwept); pack !== undefined; pack = reader.next(isSwept)) {
      if (typeof pack === 'number') lines.push(`swept ${pack}`);
      else lines.push(...unpackRecords([pack]).map(({ key, value }) => Buffer.concat([key, value]).toString('latin1')));
    }
  } catch (error) {
    if (!(error instanceof VersionFileError)) throw error;
    lines.push(error.message);
  }
  return lines;
}

const createWindow = (bytes: number): FileWindow => new FileWindow(new BufferView(Buffer.alloc(bytes)));

test.each([true, false])(
  'records that end anywhere in a window, or exceed it; checksums: %s',
  async (verifiesChecksums) => {
    const prng = new Prng(1n, 'window');
    const path = join(await scratchDirectory(), 'file');
    const windows = [...[1, 3, 47, 100, 4_095, 4_096, 4_099].map(createWindow), new FileWindow()];
    for (let round = 0; round < 12; round++) {
      const bytes = generateFile(prng, round % 4 === 0 ? [0, 9_000, 70_000] : [0, 1, 30, 700]);
      // Bytes that a crash left after the committed length are not read.
      writeFileSync(path, Buffer.concat([bytes, Buffer.alloc(5_000, 7)]));
      const expected = dumpFile(wholeFile(bytes), verifiesChecksums);
      expect(expected).toHaveLength(versionCount);
      for (const window of windows) {
        expect(await window.withFile(path, bytes.length, () => dumpFile(window, verifiesChecksums))).toEqual(expected);
      }
    }
  },
);

test.each([true, false])('damage is reported identically; checksums: %s', async (verifiesChecksums) => {
  const prng = new Prng(2n, 'window');
  const path = join(await scratchDirectory(), 'file');
  const bytes = generateFile(prng, [0, 1, 30]);
  const window = createWindow(100);
  const endings = new Set<string>();
  for (let offset = 0; offset < 200; offset++) {
    for (const byte of [0, 3, 255]) {
      const corrupted = Buffer.from(bytes).fill(byte, offset, offset + 1);
      writeFileSync(path, corrupted);
      const lines = await window.withFile(path, corrupted.length, () => dumpFile(window, verifiesChecksums));
      expect(lines).toEqual(dumpFile(wholeFile(corrupted), verifiesChecksums));
      endings.add(/^file: the \w+ at byte \d+ (.*)/.exec(lines.at(-1) ?? '')?.[1] ?? 'none');
    }
  }
  const recordError = verifiesChecksums ? 'does not match its checksum' : 'has the wrong size';
  expect([...endings]).toEqual(expect.arrayContaining([recordError, 'none', 'reaches beyond the file']));
});

test('startup skips the swept versions of a file that spans many windows', async () => {
  const fixture = await BackendFixture.create(2 ** 22);
  for (let round = 0; round < 5; round++) {
    for (let n = 0; n < 100; n++) fixture.driver.do(put(n % 10 === 0 ? 'hot' : `${round}.${n}`, 'v'.repeat(2_000)));
    await fixture.write();
  }
  fixture.compact();
  await fixture.write();
  expect(fixture.paths).toHaveLength(1);
  const scan = vi.spyOn(DiskBackend.prototype, 'scan');
  onTestFinished(() => scan.mockRestore());
  expect(await fixture.reopen()).toBe(fixture.machine.digest());
  expect(scan).not.toHaveBeenCalled();
});

test('a file that is too short, or is truncated while it is read, causes an error', async () => {
  const path = join(await scratchDirectory(), 'file');
  writeFileSync(path, Buffer.alloc(1_000));
  const window = createWindow(100);
  await expect(window.withFile(path, 1_001, () => 0)).rejects.toThrow('it has 1000 bytes instead of 1001');
  const cutAndRead = (): void => {
    truncateSync(path, 50);
    window.load(0, 4);
  };
  await expect(window.withFile(path, 1_000, cutAndRead)).rejects.toThrow('it has 50 bytes instead of 1000');
});
