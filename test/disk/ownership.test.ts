import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, expect, test, vi } from 'vitest';
import { type Identity, writeIdentity } from '../../src/disk/identity.ts';
import { Ownership } from '../../src/disk/ownership.ts';

const folder = mkdtempSync(join(tmpdir(), 'leasehold-ownership-'));
const path = join(folder, 'IDENTITY');
const ours: Identity = { dataFormat: 1, clusterId: 1n, memberId: 2n, generation: 1, boot: 3, bootToken: 4n };
afterEach(() => {
  vi.restoreAllMocks();
  rmSync(path, { force: true });
});

/** What became of a write that comes so long after the last one. */
async function written(ownership: Ownership, afterMs: number): Promise<string> {
  const nowMs = performance.now() + afterMs;
  vi.spyOn(performance, 'now').mockReturnValue(nowMs);
  return new Promise((resolve) =>
    ownership.ifOurs(
      () => resolve('written'),
      (error) => resolve(error.message),
    ),
  );
}

test('who has not written for a moment looks whose directory it is, and a later start is left alone', async () => {
  await writeIdentity(path, ours);
  const ownership = new Ownership(path, ours, '/data');
  expect(await written(ownership, 5_000)).toBe('written');
  await writeIdentity(path, { ...ours, boot: 4, bootToken: 5n });
  expect(await written(ownership, 500)).toBe('written');
  expect(await written(ownership, 5_000)).toBe('--data-dir: another process has taken /data over; this one ends');
});

test('what is to be written while it looks waits for the answer, and so does IDENTITY itself', async () => {
  await writeIdentity(path, { ...ours, boot: 4, bootToken: 5n });
  const ownership = new Ownership(path, ours, '/data');
  const nowMs = performance.now() + 5_000;
  vi.spyOn(performance, 'now').mockReturnValue(nowMs);
  const said: string[] = [];
  for (const what of ['log', 'image'])
    ownership.ifOurs(
      () => said.push(`${what} written`),
      () => said.push(`${what} kept back`),
    );
  await ownership.settled();
  expect(said).toEqual(['log kept back', 'image kept back']);
  await expect(ownership.assertOurs()).rejects.toThrow('another process has taken /data over');
});

test('what cannot be read says nothing: the write finds out', async () => {
  expect(await written(new Ownership(path, ours, '/data'), 5_000)).toBe('written');
});

test('who writes without a pause looks too, and no write waits for that', async () => {
  await writeIdentity(path, { ...ours, boot: 4, bootToken: 5n });
  const ownership = new Ownership(path, ours, '/data');
  expect([await written(ownership, 600), await written(ownership, 600)]).toEqual(['written', 'written']);
  await expect.poll(() => written(ownership, 1)).toContain('another process has taken');
});
