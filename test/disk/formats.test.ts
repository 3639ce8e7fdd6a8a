/**
 * D5: nothing of a data format is on a disk before IDENTITY says so. And the other side of it: a format that is not known is never
 * damage, so whoever comes too early leaves everything byte for byte, and the formats before are read.
 * @module-tag slow
 */
import { readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { crc32 } from '../../src/base/crc.ts';
import { release } from '../../src/base/data-format.ts';
import { type DataPaths, memberPaths } from '../../src/disk/data-paths.ts';
import { identityText, readIdentity } from '../../src/disk/identity.ts';
import { lookAtMeta } from '../../src/disk/meta-look.ts';
import { seal } from '../../src/disk/sealed-text.ts';
import { SnapshotRefused } from '../../src/disk/snapshot-stage.ts';
import type { SnapshotHead } from '../../src/raft/message.ts';
import { sealed } from '../../src/state/image-records.ts';
import { formerImage } from '../state/former-image.ts';
import { bytesBelow } from './bytes-below.ts';
import { inFormat, laterImageStays, sealComesFirst } from './format-scripts.ts';
import { makeFormer, metaOf, writeInto } from './old-image.ts';
import {
  boot,
  entryAt,
  freshMember,
  generationOf,
  machineAt,
  memberId,
  membership,
  recordsAt,
  run,
  stateAfterBoot,
  writeImage,
  writeLog,
} from './small-member.ts';

async function reseal(path: string, title: string): Promise<void> {
  await writeFile(path, seal(title, 77, [['something', 'new']]));
}

const later: [string, string, (paths: DataPaths) => Promise<void>][] = [
  ['IDENTITY', 'data format 77', (paths) => reseal(memberPaths(paths.member).identity, 'identity')],
  ['OWNER', 'image owner format 77', (paths) => reseal(join(generationOf(paths).image, 'OWNER'), 'image-owner')],
  [
    'the meta record of the image',
    'image format 77',
    async (paths) => {
      const { image } = generationOf(paths);
      await writeInto(image, [inFormat(77, await metaOf(image))]);
    },
  ],
  [
    'a segment of the log',
    'log format 77',
    async (paths) => {
      const { log } = generationOf(paths);
      const path = join(log, (await readdir(log)).sort()[0] ?? '');
      const bytes = await readFile(path);
      bytes.writeUInt32LE(77, 12);
      bytes.writeUInt32LE(crc32(bytes.subarray(12, 512)), 8);
      await writeFile(path, bytes);
    },
  ],
];

describe('a format of a later program', () => {
  test.each(later)('in %s: refused as such, every time, and nothing is changed', async (_where, what, raise) => {
    const paths = await freshMember();
    await run(paths, { upTo: 60, imageEvery: 10 });
    await raise(paths);
    const before = await bytesBelow(paths.root);
    for (let start = 0; start < 3; start++) {
      const refused = boot(paths);
      await expect(refused).rejects.toMatchObject({ trouble: 'format' });
      await expect(refused).rejects.toThrow(
        `written in ${what} by a newer leasehold, this is ${release}; start the leasehold that wrote it, or restore a backup`,
      );
      expect(await bytesBelow(paths.root)).toEqual(before);
    }
  });

  test('in a record behind the first: refused too, and the state stays', async () => {
    const paths = await freshMember();
    await run(paths, { upTo: 60, imageEvery: 10 });
    const { image } = generationOf(paths);
    const strange = sealed({ bytes: Buffer.from('\x09what\0\0\0\0', 'latin1'), keyLength: 1 });
    await writeInto(image, [strange]);
    for (let start = 0; start < 2; start++) {
      await expect(boot(paths)).rejects.toMatchObject({ trouble: 'format', path: image });
      expect((await lookAtMeta(image))?.type).toBe('meta');
    }
    await writeInto(image, [{ key: strange.key, value: undefined }]);
    expect(await stateAfterBoot(await boot(paths))).toEqual({ digest: machineAt(60).digest(), index: 60 });
  });

  test('in an image that a peer sends: refused at its first record, with the same words', async () => {
    const paths = await freshMember();
    const { disks } = await boot(paths);
    const { configuration } = membership.membership;
    await disks.stage.begin({ from: 8n, to: memberId, term: 1, meta: { index: 40, term: 1, configuration } });
    const [meta] = recordsAt(40);
    const chunk = disks.stage.chunk(meta === undefined ? [] : [inFormat(77, meta)]);
    await expect(chunk).rejects.toThrow(SnapshotRefused);
    await expect(chunk).rejects.toThrow(
      /it sends is written in image format 77 by a newer leasehold, .* start the leasehold/,
    );
    await disks.close();
    expect(await readdir(paths.member)).not.toContain('gen-2');
  });
});

describe('IDENTITY', () => {
  const identityOf = (paths: DataPaths) => memberPaths(paths.member).identity;

  test('is as release 0.1.0 writes it while nothing newer is there, and a later one says who wrote it', async () => {
    const paths = await freshMember();
    await run(paths, { upTo: 60, imageEvery: 10, dropLog: true });
    const { clusterId, boot: start, bootToken } = await readIdentity(identityOf(paths));
    const hex = (id: bigint) => id.toString(16).padStart(16, '0');
    const lines = `cluster ${hex(clusterId)}\nmember ${hex(memberId)}\ngeneration 1\nboot ${start}\ntoken ${hex(bootToken)}\n`;
    const body = `leasehold identity format 1\n${lines}`;
    const crc = crc32(Buffer.from(body)).toString(16).padStart(8, '0');
    expect(await readFile(identityOf(paths), 'latin1')).toBe(`${body}crc ${crc}\n`);
    const newer = identityText({ ...(await readIdentity(identityOf(paths))), dataFormat: 2 });
    expect(newer).toContain(`leasehold identity format 2\n${lines}release ${release}\n`);
  });

  test('is sealed before the first entry of a newer format is in the log, and then no more', async () => {
    const steps: string[] = [];
    const paths = await freshMember();
    const { disks, entries } = await boot(paths, { seam: (step) => void steps.push(step) });
    const group = (index: number) => ({ hardState: undefined, entries: [entryAt(index)] });
    const last = entries.length;
    await writeLog(disks, group(last + 1));
    expect(steps).toEqual([]);
    const formats: number[] = [];
    const write = disks.current.wal.write.bind(disks.current.wal);
    disks.current.wal.write = (entry, done) => {
      formats.push(disks.identity.dataFormat);
      write(entry, done);
    };
    for (const index of [last + 2, last + 3]) {
      await new Promise<void>((resolve, reject) => {
        disks.writeLog(group(index), (error) => (error === undefined ? resolve() : reject(error)), 2);
      });
    }
    expect(formats).toEqual([2, 2]);
    expect(steps).toEqual(['write new file', 'sync new file', 'rename', 'sync directory of renamed file']);
    expect(await readIdentity(identityOf(paths))).toEqual(disks.identity);
    await disks.close();
    const again = await boot(paths);
    await again.disks.close();
    expect(again.identity.dataFormat).toBe(2);
  });

  test('that cannot be sealed lets nothing newer be written', async () => {
    const paths = await freshMember();
    const { disks, entries } = await boot(paths, {
      seam: () => {
        throw new Error('EIO');
      },
    });
    const group = { hardState: undefined, entries: [entryAt(entries.length + 1)] };
    const written = new Promise<Error | undefined>((resolve) => disks.writeLog(group, resolve, 2));
    expect((await written)?.message).toBe('EIO');
    await disks.close();
    const again = await boot(paths);
    expect([again.entries.length, again.identity.dataFormat]).toEqual([entries.length, 1]);
    await again.disks.close();
  });
});

describe('an image of format 2', () => {
  test.each([false, true])('is opened whole, twice; log cut: %s', async (dropLog) => {
    const paths = await freshMember();
    const upTo = 240;
    await run(paths, { upTo, imageEvery: 20, dropLog });
    const { image } = generationOf(paths);
    await makeFormer(image);
    const { identity } = memberPaths(paths.member);
    for (const writes of [false, true]) {
      const lines: string[] = [];
      const { disks, machine, needsSnapshot } = await boot(paths, { notice: (line) => void lines.push(line) });
      expect([lines, needsSnapshot]).toEqual([[], false]);
      expect([machine.appliedIndex, machine.digest()]).toEqual([upTo, machineAt(upTo).digest()]);
      // Older programs may have it back until the first write; what it becomes then they would take for damage.
      expect((await readIdentity(identity)).dataFormat).toBe(1);
      expect(await lookAtMeta(image)).toMatchObject({ format: 2 });
      if (writes) {
        const next = entryAt(upTo + 1);
        machine.apply(next);
        await writeLog(disks, { hardState: { term: 1, vote: memberId, commit: upTo }, entries: [next] });
        const batch = machine.takeImageBatch();
        if (batch !== undefined) await writeImage(disks, batch);
        expect((await readIdentity(identity)).dataFormat).toBe(2);
      }
      await disks.close();
    }
    expect(await lookAtMeta(image)).toMatchObject({ format: 3 });
    expect(await stateAfterBoot(await boot(paths))).toEqual({ digest: machineAt(upTo + 1).digest(), index: upTo + 1 });
  });

  test('that another member sends seals IDENTITY in the rename that installs it', async () => {
    const steps: number[] = [];
    const paths = await freshMember();
    const { identity } = memberPaths(paths.member);
    const { disks } = await boot(paths);
    const index = 40;
    const { configuration } = membership.membership;
    const head: SnapshotHead = { from: 8n, to: memberId, term: 1, meta: { index, term: 1, configuration } };
    await disks.stage.begin(head);
    await disks.stage.chunk(formerImage(recordsAt(index)));
    await disks.stage.end();
    steps.push((await readIdentity(identity)).dataFormat);
    await disks.install(head, { hardState: { term: 1, vote: 0n, commit: index }, entries: [] });
    await disks.close();
    expect([...steps, (await readIdentity(identity)).dataFormat]).toEqual([1, 2]);
    expect(await stateAfterBoot(await boot(paths))).toEqual({ digest: machineAt(index).digest(), index });
  });
});

test.each([laterImageStays, sealComesFirst])('%o passes', async (script) => {
  await expect(script()).resolves.toBeUndefined();
});
