/** Long lists of versions beside arrays, and versions that outlive their place in the store. */
import { expect, test } from 'vitest';
import { Prng } from '../../src/base/prng.ts';
import { NO_LEASE } from '../../src/state/command.ts';
import type { KeyVersion } from '../../src/state/key-version.ts';
import { VersionList } from '../../src/state/version-list.ts';
import { loneVersion } from '../../src/state/version-writer.ts';

const version = (n: number): KeyVersion => {
  const counts = { modRevision: n + 1, sub: 0, createRevision: n + 1, version: 1 };
  return loneVersion({ key: Buffer.from(`k${n}`), value: Buffer.alloc(n % 7), lease: NO_LEASE, ...counts });
};

test('it has what was put where, also where there is none', () => {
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
  list.shorten(5_000);
  array.length = 5_000;
  expect(Array.from(list, (each) => each?.key)).toEqual(array.map((each) => each?.key));
  expect([list.length, list.at(5_000), list.at(-1)]).toEqual([5_000, undefined, undefined]);
});
