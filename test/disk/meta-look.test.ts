/** @module-tag slow */
import { readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { generationPaths } from '../../src/disk/data-paths.ts';
import { DiskImage } from '../../src/disk/disk-image.ts';
import { lookAtMeta } from '../../src/disk/meta-look.ts';
import { freshMember, generationOf, run } from './small-member.ts';

test('sees what LevelDB would read, wherever it lies, and opens nothing', async () => {
  const paths = await freshMember();
  const { image } = generationOf(paths);
  expect(await lookAtMeta(image)).toBeUndefined();
  for (const upTo of [5, 25, 60, 600, 601]) {
    await run(paths, { upTo, imageEvery: upTo > 60 ? 100 : 1 });
    const names = await readdir(image);
    const applied = upTo > 60 ? 600 : upTo;
    expect(await lookAtMeta(image), `${names}`).toMatchObject({
      type: 'meta',
      format: 3,
      meta: { appliedIndex: applied },
    });
    expect(await readdir(image)).toEqual(names);
    if (upTo !== 60) continue;
    // Everything in tables.
    const store = await DiskImage.open(image);
    await store.compact();
    await store.close();
    expect((await lookAtMeta(image))?.type).toBe('meta');
  }
});

test('no flipped bit of the manifest hides the newest meta record', async () => {
  const paths = await freshMember();
  const { image } = generationOf(paths);
  for (const upTo of [5, 25]) await run(paths, { upTo, imageEvery: 1 });
  await (await DiskImage.open(image)).close();
  const path = join(image, (await readFile(join(image, 'CURRENT'), 'latin1')).trim());
  const manifest = await readFile(path);
  for (const [at, byte] of manifest.entries()) {
    await writeFile(path, Buffer.from(manifest).fill(byte ^ 1, at, at + 1));
    expect(await lookAtMeta(image), `byte ${at}`).toMatchObject({ meta: { appliedIndex: 25 } });
  }
});

test('a meta record that was deleted is none, in the log and in a table', async () => {
  const paths = await freshMember();
  await run(paths, { upTo: 25, imageEvery: 5 });
  const { image } = generationPaths(paths.member, 1);
  for (const compacted of [false, true]) {
    const store = await DiskImage.open(image);
    if (compacted) await store.compact();
    else
      await new Promise<void>((resolve, reject) => {
        const ops = [{ key: Uint8Array.of(0), value: undefined }];
        store.write({ ops, appliedIndex: 25 }, (error) => (error === undefined ? resolve() : reject(error)));
      });
    await store.close();
    expect(await lookAtMeta(image)).toBeUndefined();
  }
});
