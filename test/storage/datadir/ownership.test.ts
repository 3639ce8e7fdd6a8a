import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, test, vi } from 'vitest';
import { type Identity, writeIdentity } from '../../../src/storage/datadir/identity.ts';
import { Ownership } from '../../../src/storage/datadir/ownership.ts';
import { tempDir } from '../../support/temp.ts';

const folder = tempDir();
const path = join(folder, 'IDENTITY');
const ours: Identity = { dataFormat: 1, clusterId: 1n, memberId: 2n, generation: 1, boot: 3, bootToken: 4n };
afterEach(() => {
  vi.restoreAllMocks();
  rmSync(path, { force: true });
});

/** Returns the outcome of a write that comes `afterMs` after the previous one. */
async function writeAfter(ownership: Ownership, afterMs: number): Promise<string> {
  const nowMs = performance.now() + afterMs;
  vi.spyOn(performance, 'now').mockReturnValue(nowMs);
  return new Promise((resolve) =>
    ownership.ifOwned(
      () => resolve('written'),
      (error) => resolve(error.message),
    ),
  );
}

test('a write after a pause checks ownership, and fails after a takeover', async () => {
  await writeIdentity(path, ours);
  const ownership = new Ownership(path, ours, '/data');
  expect(await writeAfter(ownership, 5_000)).toBe('written');
  await writeIdentity(path, { ...ours, boot: 4, bootToken: 5n });
  expect(await writeAfter(ownership, 500)).toBe('written');
  expect(await writeAfter(ownership, 5_000)).toBe('--data-dir: another process has taken /data over; exiting');
});

test('writes wait for a pending check', async () => {
  await writeIdentity(path, { ...ours, boot: 4, bootToken: 5n });
  const ownership = new Ownership(path, ours, '/data');
  const nowMs = performance.now() + 5_000;
  vi.spyOn(performance, 'now').mockReturnValue(nowMs);
  const events: string[] = [];
  for (const description of ['log', 'backend']) {
    ownership.ifOwned(
      () => events.push(`${description} written`),
      () => events.push(`${description} rejected`),
    );
  }
  await ownership.settled();
  expect(events).toEqual(['log rejected', 'backend rejected']);
  await expect(ownership.assertOwned()).rejects.toThrow('another process has taken /data over');
});

test('an unreadable IDENTITY does not block writes', async () => {
  expect(await writeAfter(new Ownership(path, ours, '/data'), 5_000)).toBe('written');
});

test('continuous writes trigger checks without waiting for them', async () => {
  await writeIdentity(path, { ...ours, boot: 4, bootToken: 5n });
  const ownership = new Ownership(path, ours, '/data');
  expect([await writeAfter(ownership, 600), await writeAfter(ownership, 600)]).toEqual(['written', 'written']);
  await expect.poll(() => writeAfter(ownership, 1)).toContain('another process has taken');
});
