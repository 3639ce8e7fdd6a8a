/**
 * A load sorts the versions of an image by key, and makes the state that wrote them; versions that do not fit together are damage.
 * @module-tag slow
 */
import fc from 'fast-check';
import { describe, expect, it, vi } from 'vitest';
import { snapshotStepsPerTurnMax } from '../../src/base/limits.ts';
import { Prng } from '../../src/base/prng.ts';
import { finish } from '../../src/base/steps.ts';
import { writeUint64, writeWord } from '../../src/state/image-fields.ts';
import { type MetaRecord, metaRecord } from '../../src/state/image-meta.ts';
import { sealed } from '../../src/state/image-records.ts';
import { ImageDamage, ImageVerifier } from '../../src/state/image-verifier.ts';
import { KeyIndex } from '../../src/state/key-index.ts';
import { KeySort, sortRoom } from '../../src/state/key-sort.ts';
import { Lessor } from '../../src/state/lessor.ts';
import { Machine } from '../../src/state/machine.ts';
import { loadingMachine } from '../../src/state/machine-loader.ts';
import { stateDigest } from '../../src/state/state-digest.ts';
import { VersionPartLoader } from '../../src/state/version-part.ts';
import { VERSION_KEY_BYTES } from '../../src/state/version-record.ts';
import type { ImageRecord } from '../../src/store/image.ts';
import { bytes, del, Feeder, put, range, txn } from './commands.ts';
import { piecesOf, recordsOf } from './packs.ts';
import { wanted, written } from './written-keys.ts';

describe('the sort', () => {
  /** Indexes of the keys in the order that the sort gives them. */
  function sorted(keys: readonly string[]): number[] {
    const { blocks, places } = written(keys);
    expect([...new KeySort(blocks, places, sortRoom(places.length)).sorting()].filter((work) => !(work > 0))).toEqual(
      [],
    );
    return Array.from(places, (place) => blocks.at(place).slot);
  }

  it('gives byte order, and equal keys as they came', () => {
    const part = fc.constantFrom('\0', 'a', 'b', '\x80', '\xff', 'p'.repeat(255), 'p'.repeat(600));
    const keys = fc.array(fc.string({ unit: part, maxLength: 4 }), { minLength: 1, maxLength: 200, size: 'max' });
    fc.assert(fc.property(keys, (all) => void expect(sorted(all)).toEqual(wanted(all))));
  });

  it.each([
    ['ascending', (i: number) => i],
    ['descending', (i: number) => 9_999 - i],
    ['ascending within each step', (i: number) => (i % 1_024) * 8],
    ['scattered', (i: number) => (i * 7_919) % 3_000],
  ])('takes a group of several steps: %s', (_, numberAt) => {
    const keys = Array.from({ length: 8_192 }, (__, i) => `/shared/${String(numberAt(i)).padStart(4, '0')}`);
    expect(sorted(keys)).toEqual(wanted(keys));
  });
});

describe('a loaded state', () => {
  const prng = new Prng(1n, 'load');
  const keyOf = (n: number): string => `/${n % 7}/${'k'.repeat(n % 5)}${n}`;
  /** Enough keys for several parts of the hash table and several leaves. */
  function change(feeders: readonly Feeder[], count: number): void {
    for (let i = 0; i < count; i++) {
      const key = keyOf(prng.below(12_000));
      const value = prng.chance(0.001) ? 'L'.repeat(140_000) : 'v'.repeat(prng.pick([0, 3, 100, 900]));
      const command = prng.chance(0.1) ? del(key) : put(key, value, { lease: prng.pick([0n, 5n, -6n]) });
      for (const feeder of feeders) feeder.do(command);
    }
  }
  const seen = (machine: Machine): unknown[] => [
    [machine.digest(), machine.sizeBytes, machine.keyCount],
    // What is set aside for deletions.
    machine.lessor.keys.blocks.roomBytes - machine.lessor.keys.roomBytes,
    [...machine.liveVersions()].map(({ key, modRevision, lease }) => `${key} ${modRevision} ${lease}`).join(),
    Array.from({ length: 12_000 }, (_, n) => machine.valueBytes(bytes(keyOf(n)))).join(),
    [5n, -6n].map((id) => Buffer.concat(machine.leaseKeys(id)).toString()),
    machine.range(range('/', '0', { revision: 9_000, countOnly: true })),
  ];

  function inShortSteps(writer: Machine, run?: number): Machine {
    const steps = loadingMachine(piecesOf(writer), 99, run);
    let step = steps.next();
    for (; step.done !== true; step = steps.next())
      if (!(step.value > 0 && step.value <= snapshotStepsPerTurnMax)) throw new Error(`a step of ${step.value}`);
    return step.value as Machine;
  }

  it('comes in short steps from blocks that are full of small versions', () => {
    const feeder = new Feeder(new Machine());
    for (let i = 0; i < 25_000; i++) feeder.do(put(i.toString(36), ''));
    expect(inShortSteps(feeder.machine).digest()).toBe(feeder.machine.digest());
  });

  it.each([2, 200, 5_000])(
    'gives keys of %i bytes their versions and leases in steps of one size, wherever runs end',
    (length) => {
      const feeder = new Feeder(new Machine());
      feeder.do({ type: 'grant', id: 5n, ttlMs: 1_000 });
      const keyAt = (n: number): string => String.fromCharCode(48 + (n >> 5), 48 + (n & 31)).padEnd(length, '-');
      for (let n = 0; n < 701; n++) feeder.do(put(keyAt(n), '', { lease: 5n }));
      const restore = vi.spyOn(KeyIndex.prototype, 'restore');
      const attach = vi.spyOn(Lessor.prototype, 'move');
      expect(inShortSteps(feeder.machine, 198).keyCount).toBe(701);
      expect(attach).toHaveBeenCalledTimes(701);
      attach.mockRestore();
      const most = Math.max(...restore.mock.calls.map(([, count]) => count));
      restore.mockRestore();
      expect(most).toBe(Math.ceil((100 * 512) / (256 + length)));
    },
  );

  it.each([
    ['ascend', (n: number) => n],
    ['ascend in stretches that alternate at each key', (n: number) => (n % 1_024) * 16 + (n >> 10)],
    ['come again after their deletion', (n: number) => n % 3_000],
  ])('is the one that wrote the image if keys %s, and only some are first puts without a lease', (_, numberAt) => {
    const feeder = new Feeder(new Machine());
    feeder.do({ type: 'grant', id: 5n, ttlMs: 1_000 });
    for (let n = 0; n < 9_000; n++) {
      const key = `/${String(numberAt(n)).padStart(5, '0')}${'-'.repeat(n % 3)}`;
      feeder.do(put(key, '', { lease: n % 11 === 0 ? 5n : 0n }));
      if (n % 5 === 0) feeder.do(del(key));
    }
    expect(seen(inShortSteps(feeder.machine, 3_600))).toEqual(seen(feeder.machine));
  });

  it('takes less than thirteen bytes for each version that it gives up again', () => {
    const feeder = new Feeder(new Machine());
    for (let i = 0; i < 20_000; i++) feeder.do(put(i.toString(36), ''));
    expect(inShortSteps(feeder.machine, 1_024).lessor.keys.blocks.givenUpBytes).toBeLessThan(13 * 20_000);
  });

  it.each([2 ** 20, 700])(
    'is the one that wrote the image, goes on alike, and comes in short steps: runs of %s',
    (run) => {
      const first = new Feeder(new Machine());
      first.entry({ type: 'grant', id: 5n, ttlMs: 1_000 }, { type: 'grant', id: -6n, ttlMs: 1_000 });
      change([first], 15_000);
      const second = new Feeder(inShortSteps(first.machine, run));
      expect(seen(second.machine)).toEqual(seen(first.machine));
      change([first, second], 5_000);
      expect(seen(second.machine)).toEqual(seen(first.machine));
    },
  );

  it('has the same keys and history wherever runs end, and a sweep stands', () => {
    const key = fc.string({ unit: fc.constantFrom('\0', 'a', '\xff', 'pppp'), minLength: 1, maxLength: 3 });
    const change = fc.uniqueArray(key, { minLength: 1, maxLength: 3 });
    const changes = fc.array(fc.tuple(change, fc.boolean()), { minLength: 1, maxLength: 40, size: 'max' });
    const told = ({ history, compactRevision, revision, liveVersions }: Machine): unknown[] => [
      [...liveVersions()].map(({ key: each, version }) => [each, version]),
      Array.from({ length: revision - Math.max(0, compactRevision) }, (_, back) =>
        Array.from(history.changesOf(revision - back), ({ key: each, modRevision, sub }) => [each, modRevision, sub]),
      ),
    ];
    const trial = fc.property(
      changes,
      fc.integer({ min: 1, max: 9 }),
      fc.nat(40),
      fc.nat(30),
      (all, run, at, swept) => {
        const feeder = new Feeder(new Machine());
        for (const [keys, puts] of all)
          feeder.do(
            txn(
              [],
              keys.map((each) => (puts ? put(each, '') : del(each))),
            ),
          );
        feeder.do({ type: 'compact', revision: at });
        const to = swept === 0 ? undefined : feeder.machine.compaction.next(swept, 2 ** 20);
        if (to !== undefined) feeder.do({ type: 'sweep', ...to });
        expect(told(inShortSteps(feeder.machine, run))).toEqual(told(feeder.machine));
      },
    );
    fc.assert(trial, { numRuns: 300 });
  });
});

it('a part that a thread reads takes no version twice, and none out of order', () => {
  const feeder = new Feeder(new Machine());
  feeder.entry(txn([], [put('a', ''), put('b', '')]), put('c', ''));
  const [, ...versions] = recordsOf(feeder.machine);
  const takes = (...order: number[]): boolean => {
    const part = new VersionPartLoader();
    return order.every((at) => part.add(versions[at] as ImageRecord));
  };
  expect([takes(0, 1, 2), takes(0, 0), takes(1, 0), takes(2, 1)]).toEqual([true, false, false, false]);
});

describe('versions with a right digest', () => {
  /** Where the numbers of a version's record begin. */
  const at = { modRevision: 1, sub: 9, createRevision: 13, version: 21, lease: 29 };

  /** The result of a load after a number of one version has changed. Revisions 2 to 6: a, b and c, a again, b deleted, d with a lease. */
  function loaded(index: number, field: keyof typeof at, value: number, run?: number): string {
    const feeder = new Feeder(new Machine());
    feeder.entry(put('a', '1'), txn([], [put('b', '1'), put('c', '1')]), put('a', '2'), del('b'));
    feeder.entry({ type: 'grant', id: 5n, ttlMs: 1_000 }, put('d', '1', { lease: 5n }));
    const [meta, leases, ...versions] = recordsOf(feeder.machine) as [ImageRecord, ImageRecord, ...ImageRecord[]];
    const { key, value: body } = versions[index] as ImageRecord;
    const changed = Buffer.concat([key, body]);
    (field === 'sub' ? writeWord : writeUint64)(changed, value, at[field]);
    const others = [leases, ...versions.with(index, sealed({ bytes: changed, keyLength: VERSION_KEY_BYTES }))];
    const verifier = new ImageVerifier();
    const read = (verifier.read(meta) as MetaRecord).meta;
    for (const record of others) verifier.read(record);
    const digest = stateDigest(Object.values(verifier.sums), read);
    const machine = finish(loadingMachine([sealed(metaRecord({ ...read, digest })), ...others], 0, run));
    return machine instanceof ImageDamage ? machine.what : 'whole';
  }

  it('load if they fit together', () => {
    expect(loaded(3, 'version', 2)).toBe('whole');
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
  ] as const)('are damage if %s', (_, index, field, value) => {
    for (const run of [1, 2, 3, 9]) {
      expect(loaded(index, field, value, run), `runs of ${run}`).toBe('key records do not fit together');
    }
  });
});
