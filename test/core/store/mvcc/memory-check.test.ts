import { expect, test } from 'vitest';
import { Prng } from '../../../../src/base/prng.ts';
import { StateMachine } from '../../../../src/core/state/state-machine.ts';
import type { Command } from '../../../../src/core/store/commands/command.ts';
import type { KeyVersion } from '../../../../src/core/store/mvcc/memory/key-version.ts';
import { commandEntry } from '../../node/harness.ts';

/** Creates a state machine and a random writer. It uses few keys, so each has many versions. */
function setUp(seed: bigint) {
  const prng = new Prng(seed, 'recount');
  const machine = new StateMachine();
  const apply = (command: Command): void => {
    machine.apply(commandEntry(machine.appliedIndex + 1, 1, command, 1n, machine.appliedIndex + 1));
  };
  const key = (): Buffer => Buffer.from(`${prng.below(12)}${prng.chance(0.2) ? '\0' : ''}`);
  const write = (): void => {
    const flags = { lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: false };
    const roll = prng.below(20);
    if (roll < 13) apply({ type: 'put', key: key(), value: Buffer.from(`${prng.uint32()}`), ...flags });
    else if (roll < 17) apply({ type: 'deleteRange', key: key(), rangeEnd: Buffer.alloc(0), prevKv: false });
    else if (roll < 18) apply({ type: 'compact', revision: machine.revision - prng.below(10) });
    else {
      const next = machine.compaction.next(1 + prng.below(8), 1_000_000);
      if (next !== undefined) apply({ type: 'sweep', ...next });
    }
  };
  return { prng, machine, write };
}

test('D6: concurrent writes, compactions and sweeps cause no false alarm', {
  tags: ['slow'],
}, () => {
  let counts = 0;
  for (let seed = 1n; seed <= 150n; seed++) {
    const { prng, machine, write } = setUp(seed);
    for (let i = 0; i < 60; i++) write();
    for (let round = 0; round < 3; round++) {
      const check = machine.startMemoryCheck();
      let isIntact: boolean | undefined;
      while (isIntact === undefined) {
        isIntact = check?.step(1 + prng.below(6));
        for (let i = prng.below(5); i > 0; i--) write();
      }
      expect(isIntact, `seed ${seed}`).toBe(true);
      counts++;
    }
  }
  expect(counts).toBe(450);
});

test('D6: detects a flipped bit in an idle value and in the digest sum of the alarms', () => {
  const runCheck = (machine: StateMachine): boolean | undefined => machine.startMemoryCheck()?.step(1_000_000);
  const { machine, write } = setUp(1n);
  for (let i = 0; i < 60; i++) write();
  expect(runCheck(machine)).toBe(true);
  const newest = machine.history.revision;
  let version: KeyVersion | undefined;
  for (let revision = newest; version === undefined; revision--) {
    version = [...machine.history.versionsAt(revision)].find((change) => change.version > 0);
  }
  const { valueBytes } = version;
  valueBytes[0] = (valueBytes[0] as number) ^ 1;
  expect(runCheck(machine)).toBe(false);
  valueBytes[0] = (valueBytes[0] as number) ^ 1;
  expect(runCheck(machine)).toBe(true);
  const { lanes } = machine.alarms.records.sum;
  lanes[2] = (lanes[2] as number) ^ 1;
  expect(machine.startMemoryCheck()).toBeUndefined();
});

test.each([1, 20])('steps are bounded by bytes for large values, with %i keys', (keys) => {
  const machine = new StateMachine();
  const put = { type: 'put', lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: false } as const;
  for (let index = 1; index <= 20; index++) {
    const command = { ...put, key: Buffer.from(`${index % keys}`), value: Buffer.alloc(600_000, index) };
    machine.apply(commandEntry(index, 1, command, 1n, index));
  }
  const check = machine.startMemoryCheck();
  // Each step hashes two values, and a final step finds the end.
  expect(Array.from({ length: 11 }, () => check?.step(500))).toEqual([...Array(10).fill(undefined), true]);
});
