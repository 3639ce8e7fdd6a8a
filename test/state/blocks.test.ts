/** The memory of versions: it is given back after sweeps, and what somebody reads stays. */
import { expect, test } from 'vitest';
import { Machine } from '../../src/state/machine.ts';
import { commandEntry } from '../node/lone-node.ts';
import { del, put } from './commands.ts';

const keys = 500;

function written(rounds: number, size: (round: number, key: number) => number) {
  const machine = new Machine();
  const apply = (command: Parameters<typeof commandEntry>[2]): void => {
    const index = machine.appliedIndex + 1;
    machine.apply(commandEntry(index, 1, command, 1n, index));
  };
  const compact = (): void => {
    apply({ type: 'compact', revision: machine.revision });
    for (let to = machine.compaction.next(1_000, 1e9); to !== undefined; to = machine.compaction.next(1_000, 1e9))
      apply({ type: 'sweep', ...to });
  };
  const { blocks } = machine.lessor.keys;
  let most = 0;
  for (let round = 0; round < rounds; round++) {
    for (let key = 0; key < keys; key++) apply(put(`k${key}`, String(round % 10).repeat(size(round, key))));
    compact();
    most = Math.max(most, blocks.bytes);
  }
  return { machine, blocks, most, apply, compact };
}

test('blocks of swept versions are given back, while some keys are never written again', { tags: ['slow'] }, () => {
  const { machine, most } = written(60, (round, key) => (key < 10 && round > 0 ? 100 : 200));
  expect(machine.keyCount).toBe(keys);
  // Two versions of each key, half of them freed.
  expect(most).toBeLessThan(8 * keys * 300);
});

test('large values move with their versions, and stay for who reads them', () => {
  const { machine, apply, compact } = written(1, (_, key) => (key < 10 ? 200_000 : 200));
  const [first] = machine.liveVersions();
  for (let round = 0; round < 5; round++) {
    for (let key = 1; key < keys; key++) apply(put(`k${key}`, 'new'));
    compact();
  }
  expect(first?.valueBytes.equals(Buffer.alloc(200_000, '0'))).toBe(true);
  const [again] = machine.liveVersions();
  expect([again?.key, again?.valueLength, again?.block === first?.block]).toEqual(['k0', 200_000, false]);
  // Such memory goes back to the system when it is collected.
  for (const { buffer } of [first?.valueBytes, again?.valueBytes] as Buffer[])
    expect((buffer as unknown as SharedArrayBuffer).growable).toBe(true);
  let sound: boolean | undefined;
  for (const recount = machine.recount(); sound === undefined; ) sound = recount?.step(1_000);
  expect(sound).toBe(true);
});

test('a small version beside huge keys holds no block of their size', () => {
  const machine = new Machine();
  const { blocks } = machine.lessor.keys;
  const slot = (): number => machine.lessor.keys.newSlot();
  const content = { modRevision: 2, sub: 0, createRevision: 2, version: 1, value: new Uint8Array(0), lease: 0n };
  const places = Array.from({ length: 40 }, (_, i) =>
    blocks.add(slot(), { ...content, key: new Uint8Array(i % 2 === 0 ? 10 : 1_040_000) }),
  );
  expect(blocks.bytes).toBeLessThan(22e6);
  for (const place of places) blocks.free(place);
  for (let block = blocks.sparse(); block !== undefined; block = blocks.sparse()) blocks.drop(block);
  expect([blocks.bytes, blocks.givenUpBytes > 20e6]).toEqual([0, true]);
});

test.each([
  ['short', 60_000, 10],
  ['long', 100, 200_000],
  ['huge', 30, 300_000],
])(
  'S5: room is set aside to delete all keys, here %s ones, and comes back with the sweep',
  { tags: ['slow'] },
  (_, count, length) => {
    const { machine, blocks, apply, compact } = written(1, () => 20_000);
    const setAside = (): number => blocks.roomBytes - machine.lessor.keys.roomBytes;
    const before = setAside();
    for (let at = 0; at < count; at++) apply(put(`p/${at}`.padEnd(length), ''));
    const [aside, room] = [setAside() - before, blocks.roomBytes];
    apply(del('p/', 'p0'));
    expect(room - blocks.roomBytes).toBeGreaterThan(0);
    // Room is counted in whole blocks.
    expect(room - blocks.roomBytes).toBeLessThan(aside + 2 ** 20);
    apply(put('k0', ''));
    compact();
    expect(setAside()).toBe(before);
  },
);
