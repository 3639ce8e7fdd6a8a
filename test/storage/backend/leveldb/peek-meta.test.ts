/** @module-tag slow */
import { readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { Scheduler } from '../../../../src/platform/scheduler.ts';
import { DiskBackend } from '../../../../src/storage/backend/backend.ts';
import { peekMeta } from '../../../../src/storage/backend/leveldb/peek-meta.ts';
import { generationPaths } from '../../../../src/storage/datadir/paths.ts';
import { freshMember, memberGeneration, run } from '../../test-member.ts';

test('finds the current meta record in logs and tables without changing any file', async () => {
  const paths = await freshMember();
  const { backend } = memberGeneration(paths);
  expect(await peekMeta(backend, new Scheduler())).toBeUndefined();
  for (const upTo of [5, 25, 60, 600, 601]) {
    await run(paths, { upTo, backendEvery: upTo > 60 ? 100 : 1 });
    const names = await readdir(backend);
    const applied = upTo > 60 ? 600 : upTo;
    expect(await peekMeta(backend, new Scheduler()), `${names}`).toMatchObject({
      type: 'meta',
      format: 3,
      meta: { appliedIndex: applied },
    });
    expect(await readdir(backend)).toEqual(names);
    if (upTo !== 60) continue;
    // Flush everything to tables.
    const store = await DiskBackend.open(backend, new Scheduler());
    await store.compact();
    await store.close();
    expect((await peekMeta(backend, new Scheduler()))?.type).toBe('meta');
  }
});

test('no flipped bit of the manifest hides the newest meta record', async () => {
  const paths = await freshMember();
  const { backend } = memberGeneration(paths);
  for (const upTo of [5, 25]) await run(paths, { upTo, backendEvery: 1 });
  await (await DiskBackend.open(backend, new Scheduler())).close();
  const path = join(backend, (await readFile(join(backend, 'CURRENT'), 'latin1')).trim());
  const manifest = await readFile(path);
  for (const [offset, byte] of manifest.entries()) {
    await writeFile(path, Buffer.from(manifest).fill(byte ^ 1, offset, offset + 1));
    expect(await peekMeta(backend, new Scheduler()), `byte ${offset}`).toMatchObject({ meta: { appliedIndex: 25 } });
  }
});

test('a deleted meta record is not returned from a log or a table', async () => {
  const paths = await freshMember();
  await run(paths, { upTo: 25, backendEvery: 5 });
  const { backend } = generationPaths(paths.member, 1);
  for (const compacted of [false, true]) {
    const store = await DiskBackend.open(backend, new Scheduler());
    if (compacted) {
      await store.compact();
    } else {
      await new Promise<void>((resolve, reject) => {
        const ops = [{ key: Uint8Array.of(0), value: undefined }];
        store.write({ ops, appliedIndex: 25 }, (error) => (error === undefined ? resolve() : reject(error)));
      });
    }
    await store.close();
    expect(await peekMeta(backend, new Scheduler())).toBeUndefined();
  }
});
