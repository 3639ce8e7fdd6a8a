/** Compares `VersionList` with an array. */
import { expect, test } from 'vitest';
import { Prng } from '../../../../../src/base/prng.ts';
import { NO_LEASE } from '../../../../../src/core/store/commands/command.ts';
import type { KeyVersion } from '../../../../../src/core/store/mvcc/memory/key-version.ts';
import { VersionList } from '../../../../../src/core/store/mvcc/memory/version-list.ts';
import { createDetachedVersion } from '../../../../../src/core/store/mvcc/memory/version-writer.ts';

const version = (n: number): KeyVersion => {
  const counts = { modRevision: n + 1, sub: 0, createRevision: n + 1, version: 1 };
  return createDetachedVersion({ key: Buffer.from(`k${n}`), value: Buffer.alloc(n % 7), lease: NO_LEASE, ...counts });
};

test('behaves like an array, including undefined elements', () => {
  const random = new Prng(7n);
  const known = Array.from({ length: 50 }, (_, n) => version(n));
  const list = new VersionList<KeyVersion | undefined>();
  const array: (KeyVersion | undefined)[] = [];
  for (let step = 0; step < 9_000; step++) {
    const each = random.chance(0.1) ? undefined : known[random.below(known.length)];
    const at = random.chance(0.8) ? array.length : random.below(array.length + 1);
    list.put(at, each);
    array[at] = each;
  }
  list.truncate(5_000);
  array.length = 5_000;
  expect(Array.from(list, (each) => each?.key)).toEqual(array.map((each) => each?.key));
  expect([list.length, list.at(5_000), list.at(-1)]).toEqual([5_000, undefined, undefined]);
});
