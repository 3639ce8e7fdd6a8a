/**
 * A window of any size gives what the whole file gives. A start would hide a fault here, as it then reads the image another way.
 * @module-tag slow
 */
import { truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { Prng } from '../../../src/base/prng.ts';
import { Viewed } from '../../../src/base/viewed.ts';
import { DiskImage } from '../../../src/disk/disk-image.ts';
import { VersionFileDamage } from '../../../src/disk/version-files/damage.ts';
import { type FileBytes, FileWindow, wholeFile } from '../../../src/disk/version-files/file-bytes.ts';
import { RunReader, RunWriter } from '../../../src/disk/version-files/runs.ts';
import { Machine } from '../../../src/state/machine.ts';
import { unpacked } from '../../../src/state/version-pack.ts';
import { FIELD, VERSION_FAMILY } from '../../../src/state/version-record.ts';
import { Feeder, put } from '../../state/commands.ts';
import { scratchDirectory } from '../scratch.ts';
import { recordsOf } from '../small-member.ts';
import { Subject } from './subject.ts';

const versionCount = 60;

function drawFile(prng: Prng, valueSizes: readonly number[]): Buffer {
  const feeder = new Feeder(new Machine());
  for (let n = 0; n < versionCount; n++) feeder.do(put(`k${n}`, `${n}.`.repeat(prng.pick(valueSizes))));
  const versions = recordsOf(feeder.machine).filter(({ key }) => key[0] === VERSION_FAMILY);
  const writer = new RunWriter();
  const runs = versions.flatMap((record) => {
    writer.add(record);
    return record === versions.at(-1) || prng.chance(0.1) ? [Buffer.from(writer.take())] : [];
  });
  return Buffer.concat(runs);
}

/** A line for each record, and one for damage. Every third revision is swept. */
function linesOf(file: FileBytes, checks: boolean): string[] {
  const reader = new RunReader('file', file, checks);
  const isSwept = (keyStart: number): boolean => file.room.view.getUint32(keyStart + FIELD.modRevision + 4) % 3 === 0;
  const lines: string[] = [];
  try {
    for (let pack = reader.next(isSwept); pack !== undefined; pack = reader.next(isSwept)) {
      if (typeof pack === 'number') lines.push(`swept ${pack}`);
      else lines.push(...unpacked([pack]).map(({ key, value }) => Buffer.concat([key, value]).toString('latin1')));
    }
  } catch (error) {
    if (!(error instanceof VersionFileDamage)) throw error;
    lines.push(error.message);
  }
  return lines;
}

const windowOf = (bytes: number): FileWindow => new FileWindow(new Viewed(Buffer.alloc(bytes)));

test.each([true, false])('records that end anywhere in a window, or exceed it; checksums: %s', async (checks) => {
  const prng = new Prng(1n, 'window');
  const path = join(await scratchDirectory(), 'file');
  const windows = [...[1, 3, 47, 100, 4_095, 4_096, 4_099].map(windowOf), new FileWindow()];
  for (let round = 0; round < 12; round++) {
    const bytes = drawFile(prng, round % 4 === 0 ? [0, 9_000, 70_000] : [0, 1, 30, 700]);
    // What a crash has left behind the listed length is not read.
    writeFileSync(path, Buffer.concat([bytes, Buffer.alloc(5_000, 7)]));
    const wanted = linesOf(wholeFile(bytes), checks);
    expect(wanted).toHaveLength(versionCount);
    for (const window of windows) {
      expect(await window.over(path, bytes.length, () => linesOf(window, checks))).toEqual(wanted);
    }
  }
});

test.each([true, false])('damage reads alike; checksums: %s', async (checks) => {
  const prng = new Prng(2n, 'window');
  const path = join(await scratchDirectory(), 'file');
  const bytes = drawFile(prng, [0, 1, 30]);
  const window = windowOf(100);
  const endings = new Set<string>();
  for (let at = 0; at < 200; at++)
    for (const byte of [0, 3, 255]) {
      const bent = Buffer.from(bytes).fill(byte, at, at + 1);
      writeFileSync(path, bent);
      const lines = await window.over(path, bent.length, () => linesOf(window, checks));
      expect(lines).toEqual(linesOf(wholeFile(bent), checks));
      endings.add(/^file: the \w+ at byte \d+ (.*)/.exec(lines.at(-1) ?? '')?.[1] ?? 'none');
    }
  const ofRecords = checks ? 'does not match its checksum' : 'has the wrong size';
  expect([...endings]).toEqual(expect.arrayContaining([ofRecords, 'none', 'reaches beyond the file']));
});

test('a start leaves out the swept versions of a file of many windows', async () => {
  const subject = await Subject.create(2 ** 22);
  for (let round = 0; round < 5; round++) {
    for (let n = 0; n < 100; n++) subject.feeder.do(put(n % 10 === 0 ? 'hot' : `${round}.${n}`, 'v'.repeat(2_000)));
    await subject.write();
  }
  subject.compact();
  await subject.write();
  expect(subject.paths).toHaveLength(1);
  const scan = vi.spyOn(DiskImage.prototype, 'scan');
  onTestFinished(() => scan.mockRestore());
  expect(await subject.reopen()).toBe(subject.machine.digest());
  expect(scan).not.toHaveBeenCalled();
});

test('a file that is short, or is cut while it is read, is an error', async () => {
  const path = join(await scratchDirectory(), 'file');
  writeFileSync(path, Buffer.alloc(1_000));
  const window = windowOf(100);
  await expect(window.over(path, 1_001, () => 0)).rejects.toThrow('it has 1000 bytes instead of 1001');
  const cutAndRead = (): void => {
    truncateSync(path, 50);
    window.hold(0, 4);
  };
  await expect(window.over(path, 1_000, cutAndRead)).rejects.toThrow('it has 50 bytes instead of 1000');
});
