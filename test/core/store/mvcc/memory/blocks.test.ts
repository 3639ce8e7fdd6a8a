/** Sweeps reclaim the memory of versions without invalidating readers. */
import { expect, test } from 'vitest';
import { StateMachine } from '../../../../../src/core/state/state-machine.ts';
import { commandEntry } from '../../../node/harness.ts';
import { del, put } from '../../../state/support/commands.ts';

const keys = 500;

function populate(rounds: number, size: (round: number, key: number) => number) {
  const machine = new StateMachine();
  const apply = (command: Parameters<typeof commandEntry>[2]): void => {
    const index = machine.appliedIndex + 1;
    machine.apply(commandEntry(index, 1, command, 1n, index));
  };
  const compact = (): void => {
    apply({ type: 'compact', revision: machine.revision });
    for (let to = machine.compaction.next(1_000, 1e9); to !== undefined; to = machine.compaction.next(1_000, 1e9)) {
      apply({ type: 'sweep', ...to });
    }
  };
  const { blocks } = machine.keyTable;
  let max = 0;
  for (let round = 0; round < rounds; round++) {
    for (let key = 0; key < keys; key++) apply(put(`k${key}`, String(round % 10).repeat(size(round, key))));
    compact();
    max = Math.max(max, blocks.allocatedBytes);
  }
  return { machine, blocks, max, apply, compact };
}

test('blocks are released after their versions are swept', { tags: ['slow'] }, () => {
  const { machine, max } = populate(60, (round, key) => (key < 10 && round > 0 ? 100 : 200));
  expect(machine.keyCount).toBe(keys);
  // Two versions of each key, half of them freed.
  expect(max).toBeLessThan(8 * keys * 300);
});

test('large values move with their versions and stay valid for readers', () => {
  const { machine, apply, compact } = populate(1, (_, key) => (key < 10 ? 200_000 : 200));
  const [first] = machine.liveVersions();
  for (let round = 0; round < 5; round++) {
    for (let key = 1; key < keys; key++) apply(put(`k${key}`, 'new'));
    compact();
  }
  expect(first?.valueBytes.equals(Buffer.alloc(200_000, '0'))).toBe(true);
  const [again] = machine.liveVersions();
  expect([again?.key, again?.valueLength, again?.block === first?.block]).toEqual(['k0', 200_000, false]);
  // Growable buffers return to the OS when they are collected.
  for (const { buffer } of [first?.valueBytes, again?.valueBytes] as Buffer[]) {
    expect((buffer as unknown as SharedArrayBuffer).growable).toBe(true);
  }
  let isIntact: boolean | undefined;
  for (const check = machine.startMemoryCheck(); isIntact === undefined;) isIntact = check?.step(1_000);
  expect(isIntact).toBe(true);
});

test('a small version between huge keys does not keep a huge block alive', () => {
  const machine = new StateMachine();
  const { blocks } = machine.keyTable;
  const slot = (): number => machine.keyTable.newSlot();
  const content = { modRevision: 2, sub: 0, createRevision: 2, version: 1, value: new Uint8Array(0), lease: 0n };
  const addresses = Array.from({ length: 40 }, (_, i) =>
    blocks.add(slot(), { ...content, key: new Uint8Array(i % 2 === 0 ? 10 : 1_040_000) }),
  );
  expect(blocks.allocatedBytes).toBeLessThan(22e6);
  for (const address of addresses) blocks.free(address);
  for (let block = blocks.closeNextSparse(); block !== undefined; block = blocks.closeNextSparse()) blocks.drop(block);
  expect([blocks.allocatedBytes, blocks.releasedBytes > 20e6]).toEqual([0, true]);
});

test.each([
  ['short', 60_000, 10],
  ['long', 100, 200_000],
  ['huge', 30, 300_000],
])(
  'S5: space is reserved to delete all %s keys, and is released by the sweep',
  { tags: ['slow'] },
  (_, count, length) => {
    const { machine, blocks, apply, compact } = populate(1, () => 20_000);
    const reservedBytes = (): number => blocks.availableBytes - machine.keyTable.availableBytes;
    const before = reservedBytes();
    for (let at = 0; at < count; at++) apply(put(`p/${at}`.padEnd(length), ''));
    const [reserved, available] = [reservedBytes() - before, blocks.availableBytes];
    apply(del('p/', 'p0'));
    expect(available - blocks.availableBytes).toBeGreaterThan(0);
    // Available space is counted in whole blocks.
    expect(available - blocks.availableBytes).toBeLessThan(reserved + 2 ** 20);
    apply(put('k0', ''));
    compact();
    expect(reservedBytes()).toBe(before);
  },
);
