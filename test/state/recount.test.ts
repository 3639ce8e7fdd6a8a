import { expect, test } from 'vitest';
import { Prng } from '../../src/base/prng.ts';
import type { Command } from '../../src/state/command.ts';
import type { KeyVersion } from '../../src/state/key-version.ts';
import { Machine } from '../../src/state/machine.ts';
import { commandEntry } from '../node/lone-node.ts';

/** A machine that is written to at random: few keys, so that each has many versions. */
function busy(seed: bigint) {
  const prng = new Prng(seed, 'recount');
  const machine = new Machine();
  const apply = (command: Command): void => {
    machine.apply(commandEntry(machine.appliedIndex + 1, 1, command, 1n, machine.appliedIndex + 1));
  };
  const key = (): Buffer => Buffer.from(`${prng.below(12)}${prng.chance(0.2) ? '\0' : ''}`);
  const write = (): void => {
    const flags = { lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: false };
    const dice = prng.below(20);
    if (dice < 13) apply({ type: 'put', key: key(), value: Buffer.from(`${prng.uint32()}`), ...flags });
    else if (dice < 17) apply({ type: 'deleteRange', key: key(), rangeEnd: Buffer.alloc(0), prevKv: false });
    else if (dice < 18) apply({ type: 'compact', revision: machine.revision - prng.below(10) });
    else {
      const next = machine.compaction.next(1 + prng.below(8), 1_000_000);
      if (next !== undefined) apply({ type: 'sweep', ...next });
    }
  };
  return { prng, machine, write };
}

test('D6: all that is written, deleted, compacted and swept meanwhile leaves a sound memory sound', {
  tags: ['slow'],
}, () => {
  let counts = 0;
  for (let seed = 1n; seed <= 150n; seed++) {
    const { prng, machine, write } = busy(seed);
    for (let i = 0; i < 60; i++) write();
    for (let round = 0; round < 3; round++) {
      const recount = machine.recount();
      let sound: boolean | undefined;
      while (sound === undefined) {
        sound = recount?.step(1 + prng.below(6));
        for (let i = prng.below(5); i > 0; i--) write();
      }
      expect(sound, `seed ${seed}`).toBe(true);
      counts++;
    }
  }
  expect(counts).toBe(450);
});

test('D6: a flipped bit is found: in a value that nobody touches, in a sum, in an alarm', () => {
  const soundness = (machine: Machine): boolean | undefined => machine.recount()?.step(1_000_000);
  const { machine, write } = busy(1n);
  for (let i = 0; i < 60; i++) write();
  expect(soundness(machine)).toBe(true);
  const newest = machine.history.revision;
  let version: KeyVersion | undefined;
  for (let revision = newest; version === undefined; revision--)
    version = [...machine.history.changesOf(revision)].find((change) => change.version > 0);
  const { valueBytes } = version;
  valueBytes[0] = (valueBytes[0] as number) ^ 1;
  expect(soundness(machine)).toBe(false);
  valueBytes[0] = (valueBytes[0] as number) ^ 1;
  expect(soundness(machine)).toBe(true);
  const { lanes } = machine.alarms.records.sum;
  lanes[2] = (lanes[2] as number) ^ 1;
  expect(machine.recount()).toBeUndefined();
});

test.each([1, 20])('a step is as long with large values as with small ones, of %i keys', (keys) => {
  const machine = new Machine();
  const put = { type: 'put', lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: false } as const;
  for (let index = 1; index <= 20; index++) {
    const command = { ...put, key: Buffer.from(`${index % keys}`), value: Buffer.alloc(600_000, index) };
    machine.apply(commandEntry(index, 1, command, 1n, index));
  }
  const recount = machine.recount();
  // Two values a step, and one step that finds no more.
  expect(Array.from({ length: 11 }, () => recount?.step(500))).toEqual([...Array(10).fill(undefined), true]);
});
