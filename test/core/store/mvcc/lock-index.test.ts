/** `onlyLockKeys` selects the same keys as a full read, at every revision, and also after a load. */
import { expect, test } from 'vitest';
import { Prng } from '../../../../src/base/prng.ts';
import { loadState } from '../../../../src/core/state/state-loader.ts';
import { parseLockKey } from '../../../../src/proto/lock-key.ts';
import { AuthFixture } from '../../state/auth/fixture.ts';
import { del, put, range } from '../../state/support/commands.ts';

const leases = [0x2an, 0x5f3a9c0b12den];
const keys = ['a', 'b', 'c'].flatMap((name) =>
  ['2a', '5f3a9c0b12de', '5f3a9c0b12de-1', 'x'].map((end) => `${name}/${end}`),
);

test.each([1, 2, 3, 4])('the index of lock keys follows random writes, seed %i', (seed) => {
  const [random, fixture] = [new Prng(seed, 'locks'), new AuthFixture()];
  for (const id of leases) fixture.as(undefined, { type: 'grant', id, ttlMs: 60_000 });
  let found = 0;
  const check = (machine, revision) => {
    const { kvs } = machine.range(range('b/', 'd', { revision }));
    const expected = kvs.filter(({ key, lease }) => parseLockKey(String(Buffer.from(key)), lease));
    expect(machine.range(range('b/', 'd', { revision, onlyLockKeys: true })).kvs).toEqual(expected);
    found += expected.length;
  };
  for (let step = 0; step < 200; step++) {
    const key = random.pick(keys);
    fixture.as(undefined, random.chance(0.2) ? del(key) : put(key, '', { lease: random.pick([0n, ...leases]) }));
    // Some locks end before any read has seen them.
    if (step % 4 === 1) continue;
    check(fixture.machine, 0);
    check(fixture.machine, random.between(1, fixture.machine.revision));
    if (step % 20 > 0) continue;
    const snapshot = fixture.machine.snapshot();
    check(loadState([...snapshot.chunks()].flat()), 0);
    snapshot.close();
  }
  expect(found).toBeGreaterThan(200);
});
