/** Compaction and sweeps. Where applicable, the expected results are those of etcd 3.4.23. */
import { beforeEach, describe, expect, it } from 'vitest';
import { sweepBytesMax, sweepChangesMax } from '../../../../src/base/limits.ts';
import { Prng } from '../../../../src/base/prng.ts';
import { runToCompletion } from '../../../../src/base/steps.ts';
import { loadState } from '../../../../src/core/state/state-loader.ts';
import { StateMachine } from '../../../../src/core/state/state-machine.ts';
import { WatchHub } from '../../../../src/core/state/watch/hub.ts';
import type { DoneResult, Outcome } from '../../../../src/core/store/commands/outcome.ts';
import { type BackendMeta, metaRecord } from '../../../../src/core/store/records/meta-record.ts';
import { sealRecord } from '../../../../src/core/store/records/records.ts';
import { stateDigest } from '../../../../src/core/store/records/state-digest.ts';
import { BackendCorruption, BackendVerifier } from '../../../../src/core/store/records/verifier.ts';
import { bytes, del, MachineDriver, put, randomLog, range, text, txn } from '../../state/support/commands.ts';
import { readEvents } from '../../state/support/compare.ts';
import { FakeBackend } from '../../state/support/fake-backend.ts';
import { toModelResult } from '../../state/support/model-format.ts';

let machine: StateMachine;
let driver: MachineDriver;
beforeEach(() => {
  machine = new StateMachine();
  driver = new MachineDriver(machine);
});

const compact = (revision: number): string => {
  const outcome = driver.do({ type: 'compact', revision });
  return outcome.ok ? 'ok' : outcome.reason;
};
const touched = (outcome: Outcome): number => (outcome.ok ? (outcome.result as DoneResult).touched : -1);
const sweepAll = (): number => touched(driver.do({ type: 'sweep', revision: machine.revision + 1, sub: 0 }));
const keysAt = (revision: number): unknown => {
  const result = machine.range(range('\0', '\0', { revision }));
  return result.type === 'range' ? result.kvs.map((kv) => `${text(kv.key)}@${kv.modRevision}`) : result.reason;
};
const events = (revision: number): string[] =>
  machine.history.eventsAt(revision).map((event) => {
    const before = event.prevKv();
    return `${event.type} ${event.key}${before === undefined ? '' : ` was ${text(before.value)}`}`;
  });
function takeWrites(): { puts: string[]; gone: string[] } {
  const ops = [...(machine.takeBackendBatch()?.ops ?? [])];
  const position = (key: Uint8Array): string =>
    `${Buffer.from(key).readUInt32BE(5)}.${Buffer.from(key).readUInt32BE(9)}`;
  const versions = ops.filter(({ key }) => key[0] === 2);
  return {
    puts: versions.filter(({ value }) => value !== undefined).map(({ key }) => position(key)),
    gone: versions.filter(({ value }) => value === undefined).map(({ key }) => position(key)),
  };
}

describe('the command', () => {
  it('rejects compacted and future revisions, as in etcd', () => {
    expect(machine.compactRevision).toBe(-1);
    expect([-5, -1, 2, 0, 0, 1, 1, 0].map(compact)).toEqual([
      'compacted',
      'compacted',
      'futureRevision',
      'ok',
      'compacted',
      'ok',
      'compacted',
      'compacted',
    ]);
    expect([machine.compactRevision, machine.revision, machine.compaction.position]).toEqual([1, 1, undefined]);
    driver.do(put('a', '1'));
    expect([3, 2, 2].map(compact)).toEqual(['futureRevision', 'ok', 'compacted']);
    expect(machine.revision).toBe(2);
  });

  it('immediately rejects reads below the compacted revision, and serves reads at it (K6, C76)', () => {
    for (const command of [put('a', '1'), put('a', '2'), del('a'), put('b', '1'), put('a', '3')]) driver.do(command);
    for (const revision of [3, 4, 5]) {
      expect(compact(revision)).toBe('ok');
      for (const _swept of [false, true]) {
        expect([keysAt(1), keysAt(revision - 1)]).toEqual(['compacted', 'compacted']);
        const inside = driver.do(txn([], [put('x', ''), range('a', '', { revision: revision - 1 })]));
        expect(inside).toMatchObject({ ok: false, reason: 'compacted' });
        expect(keysAt(revision)).toEqual([['a@3'], [], ['b@5']][revision - 3]);
        expect(keysAt(6)).toEqual(['a@6', 'b@5']);
        sweepAll();
      }
    }
  });

  it('removes no versions until the sweep', () => {
    for (let i = 0; i < 10; i++) driver.do(put('a', `${i}`));
    takeWrites();
    const { sizeBytes } = machine;
    compact(machine.revision);
    expect([machine.sizeBytes, takeWrites()]).toEqual([sizeBytes, { puts: [], gone: [] }]);
    expect(sweepAll()).toBe(9);
    expect(machine.sizeBytes).toBe(sizeBytes / 10);
    expect(takeWrites().gone).toEqual(['2.0', '3.0', '4.0', '5.0', '6.0', '7.0', '8.0', '9.0', '10.0']);
    expect(sweepAll()).toBe(0);
  });
});

describe('compaction retains', () => {
  it('the newest version of each key, except tombstones below the compacted revision', () => {
    const log = [put('a', '1'), put('b', '1'), put('a', '2'), del('b'), put('c', '1'), del('c'), put('a', '3')];
    for (const command of log) driver.do(command);
    takeWrites();
    compact(6);
    expect(sweepAll()).toBe(3);
    expect(takeWrites().gone.sort()).toEqual(['2.0', '3.0', '5.0']);
    compact(7);
    // c was deleted in the compacted revision, so a watch from there must see it.
    expect([sweepAll(), takeWrites().gone]).toEqual([1, ['6.0']]);
    expect(events(7)).toEqual(['delete c']);
    compact(8);
    expect([sweepAll(), takeWrites().gone.sort()]).toEqual([2, ['4.0', '7.0']]);
    expect(machine.sizeBytes).toBe(64 + 2);
    // A fully removed key starts again at version 1.
    driver.do(put('c', '2'));
    expect(toModelResult(machine.range(range('c')))).toMatchObject({ kvs: [{ create: 9, version: 1 }] });
  });

  it('all changes of the compacted revision, so that a watch from there misses nothing (W3, W8)', () => {
    for (const key of ['a', 'b', 'c']) driver.do(put(key, '1'));
    driver.do(txn([], [del('a'), put('b', '2'), put('d', '1')]));
    driver.do(put('b', '3'));
    expect(events(5)).toEqual(['delete a was 1', 'put b was 1', 'put d']);
    compact(5);
    for (const _swept of [false, true]) {
      // As in etcd, events of the compacted revision have no previous values.
      expect([events(4), events(5), events(6)]).toEqual([[], ['delete a', 'put b', 'put d'], ['put b was 2']]);
      const hub = new WatchHub(machine.history);
      const spec = { key: bytes('\0'), rangeEnd: bytes('\0'), noPut: false, noDelete: false, prevKv: true };
      const watch = (startRevision: number) => hub.watch({ ...spec, startRevision }, () => {});
      expect(watch(4)).toEqual({ type: 'compacted', compacted: 5 });
      const watcher = watch(5);
      if ('type' in watcher) throw new Error('a watch from the compacted revision was rejected');
      const pulled = hub.pull(watcher, 1_000_000);
      expect(pulled.type === 'events' ? pulled.events.length : pulled).toBe(4);
      sweepAll();
    }
  });

  it('the attachment of keys to their lease', () => {
    driver.do({ type: 'grant', id: 7n, ttlMs: 1_000 });
    for (const value of ['1', '2', '3']) driver.do(put('a', value, { lease: 7n }));
    compact(4);
    sweepAll();
    expect(machine.lessor.keysOf(7n).map(text)).toEqual(['a']);
    driver.do({ type: 'revoke', id: 7n });
    compact(5);
    expect([keysAt(5), events(5), sweepAll()]).toEqual([[], ['delete a'], 1]);
  });
});

describe('sweeps', () => {
  it('are limited by changes and by bytes', () => {
    const prng = new Prng(1, 'sweeps');
    const big = 'v'.repeat(sweepBytesMax / 8);
    for (let i = 0; i < 3 * sweepChangesMax; i++) driver.do(put(`k${prng.below(40)}`, i % 50 === 0 ? big : 'v'));
    // A revision that exceeds the limit is swept in parts.
    driver.do(
      txn(
        [],
        Array.from({ length: 2 * sweepChangesMax + 10 }, (_, i) => put(`many${i}`, 'v')),
      ),
    );
    driver.do(del('many', 'manz'));
    driver.do(put('k1', 'v'));
    compact(machine.revision);
    machine.takeBackendBatch();
    const [changes, last] = [3 * sweepChangesMax + 2 * (2 * sweepChangesMax + 10), machine.revision];
    let [sweeps, full, visited] = [0, 0, 0];
    for (let from = machine.compaction.position; from !== undefined; from = machine.compaction.position) {
      const to = machine.compaction.next(sweepChangesMax, sweepBytesMax);
      if (to === undefined) break;
      let scanned = 0;
      for (let revision = from.revision; revision <= Math.min(to.revision, last); revision++) {
        const [first, end] = [revision === from.revision ? from.sub : 0, revision === to.revision ? to.sub : Infinity];
        scanned += [...machine.history.versionsAt(revision)].filter(({ sub }) => sub >= first && sub < end).length;
      }
      const before = machine.sizeBytes;
      const gone = touched(driver.do({ type: 'sweep', ...to }));
      expect(scanned).toBeLessThanOrEqual(sweepChangesMax);
      // A tombstone is removed together with the previous version.
      expect(gone).toBeLessThanOrEqual(2 * scanned);
      expect(before - machine.sizeBytes).toBeLessThan(sweepBytesMax + big.length + 64 * gone + 8 * gone);
      expect((machine.takeBackendBatch()?.ops.length ?? 0) - 1).toBe(gone);
      visited += scanned;
      full += Number(scanned === sweepChangesMax);
      sweeps += 1;
    }
    expect(visited).toBe(changes + 1);
    expect(full).toBeGreaterThan(3);
    expect(sweeps).toBeLessThan(30);
    expect(machine.keyCount).toBe(40);
  });

  it('are idempotent, stop at the compacted revision and continue after the next compaction', () => {
    for (let i = 0; i < 6; i++) driver.do(put('a', `${i}`));
    compact(5);
    const sweep = (revision: number, sub = 0) => touched(driver.do({ type: 'sweep', revision, sub }));
    expect([sweep(4), sweep(4), sweep(3, 9), sweep(-4)]).toEqual([1, 0, 0, 0]);
    expect(machine.compaction.position).toEqual({ revision: 4, sub: 0 });
    compact(6);
    expect(machine.compaction.position).toEqual({ revision: 4, sub: 0 });
    expect([machine.compaction.isSwept(3), machine.compaction.isSwept(4)]).toEqual([true, false]);
    expect([sweep(Number.MAX_SAFE_INTEGER, 3), sweep(9)]).toEqual([3, 0]);
    expect(machine.compaction.position).toBeUndefined();
  });

  it('resume in the middle of a revision after a restart', () => {
    driver.do(txn([], [put('a', '1'), put('b', '1'), put('c', '1'), put('d', '1')]));
    driver.do(del('a', 'z'));
    driver.do(put('e', '1'));
    compact(4);
    driver.do({ type: 'sweep', revision: 3, sub: 2 });
    const backend = new FakeBackend();
    const batch = machine.takeBackendBatch();
    if (batch !== undefined) backend.write(batch);
    const loaded = backend.load();
    expect(loaded.compaction.position).toEqual({ revision: 3, sub: 2 });
    expect([...loaded.history.versionsAt(3)].map(({ sub }) => sub)).toEqual([2, 3]);
    const other = new MachineDriver(loaded);
    for (const command of [
      { type: 'sweep', revision: 3, sub: 3 },
      { type: 'sweep', revision: 5, sub: 0 },
    ] as const) {
      expect(other.do(command)).toEqual(driver.do(command));
      expect(loaded.digestAtIndex()).toEqual(machine.digestAtIndex());
    }
    expect([loaded.sizeBytes, machine.sizeBytes]).toEqual([64 + 2, 64 + 2]);
  });

  it('resume in the middle of the compacted revision after a restart, and keep its changes (W3, D1)', () => {
    driver.do(txn([], [put('a', '1'), put('b', '1'), put('c', '1'), put('d', '1')]));
    driver.do(del('a', 'z'));
    compact(3);
    driver.do({ type: 'sweep', revision: 3, sub: 2 });
    const backend = new FakeBackend();
    const batch = machine.takeBackendBatch();
    if (batch !== undefined) backend.write(batch);
    const loaded = backend.load();
    expect(loaded.compaction.position).toEqual({ revision: 3, sub: 2 });
    expect(readEvents(loaded, 3)).toEqual(readEvents(machine, 3));
    const other = new MachineDriver(loaded);
    for (const command of [
      put('e', '1'),
      { type: 'compact', revision: 4 },
      { type: 'sweep', revision: 3, sub: 3 },
      { type: 'sweep', revision: 5, sub: 0 },
    ] as const) {
      expect(other.do(command)).toEqual(driver.do(command));
      expect(loaded.digestAtIndex()).toEqual(machine.digestAtIndex());
    }
    expect([loaded.sizeBytes, machine.sizeBytes]).toEqual([64 + 2, 64 + 2]);
  });
});

describe('the state', () => {
  it('the digest reflects the progress of compaction and sweeps', () => {
    const digests: string[] = [];
    for (let i = 0; i < 4; i++) driver.do(put('a', `${i}`));
    for (const revision of [2, 4, 5]) {
      compact(revision);
      digests.push(machine.digest());
      sweepAll();
      digests.push(machine.digest());
    }
    expect(new Set(digests).size).toBe(digests.length);
  });

  it('HashKV is unaffected by compaction, and fails where it does in etcd', () => {
    for (let i = 0; i < 6; i++) driver.do(put('a', `${i}`));
    const [at4, at5, at7] = [
      runToCompletion(machine.hashKv(4)),
      runToCompletion(machine.hashKv(5)),
      runToCompletion(machine.hashKv(0)),
    ];
    compact(4);
    for (const _swept of [false, true]) {
      expect(runToCompletion(machine.hashKv(5))).toEqual({ ...at5, compactRevision: 4 });
      expect(runToCompletion(machine.hashKv(0))).toEqual({ ...at7, compactRevision: 4 });
      for (const revision of [1, 3]) {
        expect(runToCompletion(machine.hashKv(revision))).toMatchObject({ reason: 'compacted' });
      }
      // The compacted revision itself can still be hashed.
      expect(runToCompletion(machine.hashKv(4))).toEqual({ ...at4, compactRevision: 4 });
      sweepAll();
    }
    compact(7);
    expect([6, 7, 0].map((revision) => runToCompletion(machine.hashKv(revision)).type)).toEqual([
      'rejected',
      'hash',
      'hash',
    ]);
  });

  it('loading detects an invalid sweep position and versions that contradict the compacted revision', () => {
    for (const command of [put('a', '1'), put('b', '1'), del('a'), put('b', '2'), put('b', '3')]) driver.do(command);
    compact(4);
    sweepAll();
    const backend = new FakeBackend();
    const batch = machine.takeBackendBatch();
    if (batch !== undefined) backend.write(batch);
    /** Loads the backend with a modified meta record and a matching digest. */
    const loaded = (change: Partial<BackendMeta>): string => {
      const verifier = new BackendVerifier();
      for (const record of backend.records()) verifier.read(record);
      const meta = verifier.finish();
      if (meta instanceof BackendCorruption) return meta.message;
      const other = { ...meta, ...change };
      const { lease, version, member } = verifier.sums;
      const record = sealRecord(metaRecord({ ...other, digest: stateDigest([lease, version, member], other) }));
      const machine = loadState([record, ...backend.records().slice(1)]);
      return machine instanceof BackendCorruption ? machine.message : 'good';
    };
    expect(loaded({})).toBe('good');
    expect(loaded({ sweep: { revision: 4, sub: 0 } })).toBe('good');
    expect(loaded({ sweep: { revision: 5, sub: 0 } })).toContain('the sweep position is invalid');
    expect(loaded({ sweep: { revision: 1, sub: 0 } })).toContain('the sweep position is invalid');
    expect(loaded({ sweep: { revision: 4, sub: 1 } })).toContain('inconsistent');
    // In the first case the tombstone of a would never be swept. In the second, versions would be missing without a
    // compaction.
    expect(loaded({ compactRevision: 5 })).toContain('inconsistent');
    expect(loaded({ compactRevision: -1 })).toContain('inconsistent');
  });

  it('a complete sweep leaves only the records of live keys', () => {
    const random = new StateMachine();
    for (const _ of randomLog(new Prng(5, 'leave'), random, 400));
    const other = new MachineDriver(random);
    other.term = random.appliedTerm;
    other.do(put('last', ''));
    other.do(del('\0', '\0'));
    other.do(put('last', ''));
    const backend = new FakeBackend();
    other.do({ type: 'compact', revision: random.revision });
    other.do({ type: 'sweep', revision: random.revision + 1, sub: 0 });
    const batch = random.takeBackendBatch();
    if (batch !== undefined) backend.write(batch);
    expect(backend.records().filter(({ key }) => key[0] === 2).length).toBe(1);
    expect(random.sizeBytes).toBe(64 + 4 + 64 * random.lessor.count);
    expect(backend.load().digest()).toBe(random.digest());
    expect(readEvents(backend.load(), random.revision).length).toBe(1);
  });
});
