/**
 * Loading sorts versions by key, rebuilds the original state and detects inconsistent versions.
 * @module-tag slow
 */
import * as fc from 'fast-check';
import { describe, expect, it, vi } from 'vitest';
import { snapshotStepsPerTurnMax } from '../../../../src/base/limits.ts';
import { Prng } from '../../../../src/base/prng.ts';
import { runToCompletion } from '../../../../src/base/steps.ts';
import { Lessor } from '../../../../src/core/lessor/lessor.ts';
import { loadStateInSteps } from '../../../../src/core/state/state-loader.ts';
import { StateMachine } from '../../../../src/core/state/state-machine.ts';
import type { BackendRecord } from '../../../../src/core/store/backend.ts';
import { allocSortScratch, KeySort } from '../../../../src/core/store/load/key-sort.ts';
import { KeyTable } from '../../../../src/core/store/mvcc/memory/key-table.ts';
import { writeUint64, writeWord } from '../../../../src/core/store/records/fields.ts';
import { type MetaRecord, metaRecord } from '../../../../src/core/store/records/meta-record.ts';
import { sealRecord } from '../../../../src/core/store/records/records.ts';
import { stateDigest } from '../../../../src/core/store/records/state-digest.ts';
import { BackendCorruption, BackendVerifier } from '../../../../src/core/store/records/verifier.ts';
import { VERSION_KEY_BYTES } from '../../../../src/core/store/records/version-record.ts';
import { bytes, del, MachineDriver, put, range, txn } from '../../state/support/commands.ts';
import { takePackedRecords, takeRecords } from '../../state/support/packs.ts';
import { expectedOrder, storeKeys } from './sort-fixture.ts';

describe('KeySort', () => {
  /** Returns the indexes of the keys in sorted order. */
  function sorted(keys: readonly string[]): number[] {
    const { blocks, addresses } = storeKeys(keys);
    expect(
      [...new KeySort(blocks, addresses, allocSortScratch(addresses.length)).sort()].filter((work) => !(work > 0)),
    ).toEqual([]);
    return Array.from(addresses, (address) => blocks.at(address).slot);
  }

  it('sorts stably in byte order', async () => {
    const part = fc.constantFrom('\0', 'a', 'b', '\x80', '\xff', 'p'.repeat(255), 'p'.repeat(600));
    const keys = fc.array(fc.string({ unit: part, maxLength: 4 }), { minLength: 1, maxLength: 200, size: 'max' });
    await fc.assert(fc.property(keys, (all) => void expect(sorted(all)).toEqual(expectedOrder(all))));
  });

  it.each([
    ['ascending', (i: number) => i],
    ['descending', (i: number) => 9_999 - i],
    ['ascending within each step', (i: number) => (i % 1_024) * 8],
    ['scattered', (i: number) => (i * 7_919) % 3_000],
  ])('sorts a group that spans several steps: %s', (_, numberAt) => {
    const keys = Array.from({ length: 8_192 }, (__, i) => `/shared/${String(numberAt(i)).padStart(4, '0')}`);
    expect(sorted(keys)).toEqual(expectedOrder(keys));
  });
});

describe('a loaded state', () => {
  const prng = new Prng(1n, 'load');
  const keyOf = (n: number): string => `/${n % 7}/${'k'.repeat(n % 5)}${n}`;
  /** Uses enough keys for several hash table segments and tree leaves. */
  function change(drivers: readonly MachineDriver[], count: number): void {
    for (let i = 0; i < count; i++) {
      const key = keyOf(prng.below(12_000));
      const value = prng.chance(0.001) ? 'L'.repeat(140_000) : 'v'.repeat(prng.pick([0, 3, 100, 900]));
      const command = prng.chance(0.1) ? del(key) : put(key, value, { lease: prng.pick([0n, 5n, -6n]) });
      for (const driver of drivers) driver.do(command);
    }
  }
  const observe = (machine: StateMachine): unknown[] => [
    [machine.digest(), machine.sizeBytes, machine.keyCount],
    // The space reserved for tombstones.
    machine.keyTable.blocks.availableBytes - machine.keyTable.availableBytes,
    [...machine.liveVersions()].map(({ key, modRevision, lease }) => `${key} ${modRevision} ${lease}`).join(),
    Array.from({ length: 12_000 }, (_, n) => machine.valueBytes(bytes(keyOf(n)))).join(),
    [5n, -6n].map((id) => Buffer.concat(machine.lessor.keysOf(id)).toString()),
    machine.range(range('/', '0', { revision: 9_000, countOnly: true })),
  ];

  function loadInShortSteps(writer: StateMachine, run?: number): StateMachine {
    const steps = loadStateInSteps(takePackedRecords(writer), 99, run);
    let step = steps.next();
    for (; step.done !== true; step = steps.next()) {
      if (!(step.value > 0 && step.value <= snapshotStepsPerTurnMax)) throw new Error(`a step of ${step.value}`);
    }
    return step.value as StateMachine;
  }

  it('is built in short steps from many small versions', () => {
    const driver = new MachineDriver(new StateMachine());
    for (let i = 0; i < 25_000; i++) driver.do(put(i.toString(36), ''));
    expect(loadInShortSteps(driver.machine).digest()).toBe(driver.machine.digest());
  });

  it.each([2, 200, 5_000])(
    'indexes and attaches keys of %i bytes in bounded steps, across run boundaries',
    (length) => {
      const driver = new MachineDriver(new StateMachine());
      driver.do({ type: 'grant', id: 5n, ttlMs: 1_000 });
      const keyAt = (n: number): string => String.fromCharCode(48 + (n >> 5), 48 + (n & 31)).padEnd(length, '-');
      for (let n = 0; n < 701; n++) driver.do(put(keyAt(n), '', { lease: 5n }));
      const restore = vi.spyOn(KeyTable.prototype, 'restore');
      const attach = vi.spyOn(Lessor.prototype, 'attach');
      expect(loadInShortSteps(driver.machine, 198).keyCount).toBe(701);
      expect(attach).toHaveBeenCalledTimes(701);
      attach.mockRestore();
      const max = Math.max(...restore.mock.calls.map(([, , count]) => count));
      restore.mockRestore();
      expect(max).toBe(Math.ceil((100 * 512) / (256 + length)));
    },
  );

  it.each([
    ['ascend', (n: number) => n],
    ['ascend in segments that alternate at each key', (n: number) => (n % 1_024) * 16 + (n >> 10)],
    ['come again after their deletion', (n: number) => n % 3_000],
  ])('equals the original when keys %s, with leases and deletions', (_, numberAt) => {
    const driver = new MachineDriver(new StateMachine());
    driver.do({ type: 'grant', id: 5n, ttlMs: 1_000 });
    for (let n = 0; n < 9_000; n++) {
      const key = `/${String(numberAt(n)).padStart(5, '0')}${'-'.repeat(n % 3)}`;
      driver.do(put(key, '', { lease: n % 11 === 0 ? 5n : 0n }));
      if (n % 5 === 0) driver.do(del(key));
    }
    expect(observe(loadInShortSteps(driver.machine, 3_600))).toEqual(observe(driver.machine));
  });

  it('needs less than 13 bytes of temporary memory per version', () => {
    const driver = new MachineDriver(new StateMachine());
    for (let i = 0; i < 20_000; i++) driver.do(put(i.toString(36), ''));
    expect(loadInShortSteps(driver.machine, 1_024).keyTable.blocks.releasedBytes).toBeLessThan(13 * 20_000);
  });

  it.each([2 ** 20, 700])('equals the original, also after further writes, with runs of %s', (run) => {
    const first = new MachineDriver(new StateMachine());
    first.entry({ type: 'grant', id: 5n, ttlMs: 1_000 }, { type: 'grant', id: -6n, ttlMs: 1_000 });
    change([first], 15_000);
    const second = new MachineDriver(loadInShortSteps(first.machine, run));
    expect(observe(second.machine)).toEqual(observe(first.machine));
    change([first, second], 5_000);
    expect(observe(second.machine)).toEqual(observe(first.machine));
  });

  it('has the same keys and history for any run size and sweep position', async () => {
    const key = fc.string({ unit: fc.constantFrom('\0', 'a', '\xff', 'pppp'), minLength: 1, maxLength: 3 });
    const change = fc.uniqueArray(key, { minLength: 1, maxLength: 3 });
    const changes = fc.array(fc.tuple(change, fc.boolean()), { minLength: 1, maxLength: 40, size: 'max' });
    const keysAndHistory = ({ history, compactRevision, revision, liveVersions }: StateMachine): unknown[] => [
      [...liveVersions()].map(({ key: each, version }) => [each, version]),
      Array.from({ length: revision - Math.max(0, compactRevision) }, (_, back) =>
        Array.from(history.versionsAt(revision - back), ({ key: each, modRevision, sub }) => [each, modRevision, sub]),
      ),
    ];
    const trial = fc.property(
      changes,
      fc.integer({ min: 1, max: 9 }),
      fc.nat(40),
      fc.nat(30),
      (all, run, at, swept) => {
        const driver = new MachineDriver(new StateMachine());
        for (const [keys, puts] of all) {
          driver.do(
            txn(
              [],
              keys.map((each) => (puts ? put(each, '') : del(each))),
            ),
          );
        }
        driver.do({ type: 'compact', revision: at });
        const to = swept === 0 ? undefined : driver.machine.compaction.next(swept, 2 ** 20);
        if (to !== undefined) driver.do({ type: 'sweep', ...to });
        expect(keysAndHistory(loadInShortSteps(driver.machine, run))).toEqual(keysAndHistory(driver.machine));
      },
    );
    await fc.assert(trial, { numRuns: 300 });
  });
});

describe('versions with a valid digest', () => {
  /** Byte offsets of the fields of a version record. */
  const at = { modRevision: 1, sub: 9, createRevision: 13, version: 21, lease: 29 };

  /**
   * Loads a state after changing one field of one version. Revisions 2 to 6 are: put a; put b and c; put a; delete b;
   * put d with a lease.
   */
  function loadWithChange(index: number, field: keyof typeof at, value: number, run?: number): string {
    const driver = new MachineDriver(new StateMachine());
    driver.entry(put('a', '1'), txn([], [put('b', '1'), put('c', '1')]), put('a', '2'), del('b'));
    driver.entry({ type: 'grant', id: 5n, ttlMs: 1_000 }, put('d', '1', { lease: 5n }));
    const [meta, leases, ...versions] = takeRecords(driver.machine) as [
      BackendRecord,
      BackendRecord,
      ...BackendRecord[],
    ];
    const { key, value: body } = versions[index] as BackendRecord;
    const changed = Buffer.concat([key, body]);
    (field === 'sub' ? writeWord : writeUint64)(changed, value, at[field]);
    const others = [leases, ...versions.with(index, sealRecord({ bytes: changed, keyLength: VERSION_KEY_BYTES }))];
    const verifier = new BackendVerifier();
    const read = (verifier.read(meta) as MetaRecord).meta;
    for (const record of others) verifier.read(record);
    const digest = stateDigest(Object.values(verifier.sums), read);
    const machine = runToCompletion(loadStateInSteps([sealRecord(metaRecord({ ...read, digest })), ...others], 0, run));
    return machine instanceof BackendCorruption ? machine.message : 'ok';
  }

  it('load if they are consistent', () => {
    expect(loadWithChange(3, 'version', 2)).toBe('ok');
  });

  it.each([
    ['a key begins with its second version', 2, 'version', 2],
    ['a version is left out', 3, 'version', 3],
    ['a deletion has no known cause', 4, 'createRevision', 4],
    ['a revision is left out', 5, 'modRevision', 7],
    ['a change in a revision is left out', 2, 'sub', 2],
    ['a revision is too large for a block', 5, 'modRevision', 2 ** 60],
    ['the first key names a missing lease', 3, 'lease', 9],
    ['the last key does', 5, 'lease', 9],
  ] as const)('are reported as corrupt if %s', (_, index, field, value) => {
    for (const run of [1, 2, 3, 9]) {
      expect(loadWithChange(index, field, value, run), `runs of ${run}`).toBe('key records are inconsistent');
    }
  });
});
