/** Backend records: golden layouts, batches and corruption detection (S2). */
import { describe, expect, it } from 'vitest';
import { crc32 } from '../../../../src/base/binary/crc.ts';
import { leasesMax } from '../../../../src/base/limits.ts';
import { Prng } from '../../../../src/base/prng.ts';
import { loadState } from '../../../../src/core/state/state-loader.ts';
import { StateMachine } from '../../../../src/core/state/state-machine.ts';
import type { BackendBatch, BackendRecord } from '../../../../src/core/store/backend.ts';
import type { Command } from '../../../../src/core/store/commands/command.ts';
import { RecordChecker } from '../../../../src/core/store/records/record-checker.ts';
import { LEASES_PER_PAGE, sealRecord } from '../../../../src/core/store/records/records.ts';
import { BackendCorruption } from '../../../../src/core/store/records/verifier.ts';
import { verifyRecords } from '../../state/support/at-once.ts';
import { bytes, del, INT64_MIN, MachineDriver, put, randomLog, text } from '../../state/support/commands.ts';
import { FakeBackend } from '../../state/support/fake-backend.ts';
import { toLegacyRecords } from '../../state/support/legacy-backend.ts';

/** A small state with every kind of record. */
function smallState(): { machine: StateMachine; driver: MachineDriver } {
  const machine = new StateMachine();
  machine.apply({ index: 1, term: 1, kind: 'configuration', payload: bytes('configuration') });
  const driver = new MachineDriver(machine);
  driver.entry(
    { type: 'grant', id: 5n, ttlMs: 2 ** 33 },
    { type: 'grant', id: INT64_MIN, ttlMs: 1_000 },
    put('a', 'one', { lease: 5n }),
    put('b\xff', 'two'),
    { type: 'deleteRange', key: bytes('b\xff'), rangeEnd: bytes(''), prevKv: false },
    { type: 'checkpoint', term: 1, leases: [{ id: 5n, stamp: 1, remainingMs: 77 }] },
    { type: 'publish', member: 3n, name: 'n3', clientUrls: ['http://n3:2379'] },
  );
  return { machine, driver };
}

function flushToBackend(machine: StateMachine): FakeBackend {
  const backend = new FakeBackend();
  const batch = machine.takeBackendBatch();
  if (batch !== undefined) backend.write(batch);
  return backend;
}

const findCorruption = (records: Iterable<BackendRecord>): string => {
  const [loaded, verified] = [loadState(records), verifyRecords(records)];
  expect(verified instanceof BackendCorruption).toBe(loaded instanceof BackendCorruption);
  return loaded instanceof BackendCorruption ? loaded.message : 'none';
};

describe('records', () => {
  it('match the golden bytes of backend format 3', () => {
    const lines = flushToBackend(smallState().machine)
      .records()
      .map(({ key, value }) => `${Buffer.from(key).toString('hex')} ${Buffer.from(value).toString('hex')}`);
    expect(lines).toEqual([
      '00 0003000000000000000200000000000000010000000000000004ffffffffffffffff0000000000000002ed334de8fc19fc1c588d8156c2ac194b00000000000000000000000000000000000000000000000000000000636f6e66696775726174696f6e6c75016b',
      '0100000000 00000003000000000000000500000000000000010000000200000000000000000000004d8000000000000000000000000000000200000000000003e8000000000000000097d27d66',
      '02000000000000000200000000 00000000000000020000000000000001000000000000000500000001616f6e65e6cca766',
      '02000000000000000300000000 0000000000000003000000000000000100000000000000000000000262ff74776f32b5b410',
      '02000000000000000400000000 0000000000000000000000000000000000000000000000000000000262ff877927a3',
      '030000000000000003 92a26e33ae687474703a2f2f6e333a32333739f8aa840b',
    ]);
  });

  it('in format 2 are loaded, and later writes use format 3', () => {
    const { machine } = smallState();
    const legacy = toLegacyRecords(flushToBackend(machine).records());
    // As commit 3999b8d wrote it.
    expect(Buffer.from(legacy[0]?.value ?? []).toString('hex')).toBe(
      '000200000000000000020000000000000001000000000000000400000000000000000000000000000002b3976dc2fd7636514488681f37625edc636f6e66696775726174696f6e91e1bdfe',
    );
    const loaded = loadState(legacy);
    if (loaded instanceof BackendCorruption) throw new Error(loaded.message);
    expect([loaded.digest(), loaded.compactRevision]).toEqual([machine.digest(), -1]);
    const backend = new FakeBackend();
    backend.write({ ops: legacy, appliedIndex: 2 });
    for (const one of [machine, loaded]) new MachineDriver(one).entry(put('c', 'three'));
    const batch = loaded.takeBackendBatch();
    if (batch !== undefined) backend.write(batch);
    expect(batch?.ops.length).toBe(2);
    const again = loadState(backend.records());
    expect(again instanceof BackendCorruption ? again.message : again.digest()).toBe(machine.digest());
    for (let at = 1; at < legacy.length; at++) {
      expect(findCorruption(legacy.toSpliced(at, 1)), `${at}`).toContain('digest');
    }
  });

  it('store all active alarms in one record, which is empty once they are disarmed', () => {
    const { machine, driver } = smallState();
    const alarmRecordHex = () => {
      const record = flushToBackend(machine)
        .records()
        .find(({ key }) => key[0] === 4);
      return record && `${Buffer.from(record.key).toString('hex')} ${Buffer.from(record.value).toString('hex')}`;
    };
    expect(alarmRecordHex()).toBeUndefined();
    const [noSpace, corrupt] = [
      { type: 'alarm', member: 3n, kind: 'noSpace' },
      { type: 'alarm', member: 0x1fedcba987654321n, kind: 'corrupt' },
    ] as const;
    driver.entry({ ...corrupt, action: 'activate' }, { ...noSpace, action: 'activate' });
    expect(alarmRecordHex()).toBe('04 0000000000000003011fedcba98765432102c196d310');
    driver.entry({ ...corrupt, action: 'deactivate' }, { ...noSpace, action: 'deactivate' });
    expect(alarmRecordHex()).toBe('04 d56f2b94');
  });

  it('are accepted only with a valid checksum', () => {
    const record = flushToBackend(smallState().machine).records()[1] as BackendRecord;
    const checker = new RecordChecker();
    const verify = (one: BackendRecord) => checker.verify(one);
    const verified = verify(record);
    expect(verified && sealRecord(verified)).toEqual(record);
    expect(verify({ key: record.key, value: record.value.subarray(1) })).toBeUndefined();
    expect(verify({ key: new Uint8Array(0), value: record.value })).toBeUndefined();
    expect(verify({ key: record.key, value: new Uint8Array(3) })).toBeUndefined();
  });
});

describe('batches', () => {
  it('write a lease page once, however often it changed', () => {
    const { machine, driver } = smallState();
    machine.takeBackendBatch();
    const base = machine.lessor.lastStamp;
    for (let i = 0; i < 50; i++) {
      const stamp = machine.lessor.stampAt(machine.lessor.slotOf(5n));
      driver.do({ type: 'checkpoint', term: 1, leases: [{ id: 5n, stamp, remainingMs: 10 + i }] });
      driver.do({ type: 'clear', term: 1, leases: [{ id: 5n, stamp }] });
      driver.do({ type: 'grant', id: 9n, ttlMs: 5 });
      driver.do({ type: 'revoke', id: 9n });
    }
    expect(machine.lessor.lastStamp).toBe(base + 100);
    const batch = machine.takeBackendBatch();
    const puts = [...(batch?.ops ?? [])]
      .filter((op) => op.value !== undefined)
      .map((op) => Buffer.from(op.key).toString('hex'));
    expect(puts).toEqual(['0100000000', '00']);
    expect(batch?.ops.length).toBe(2);
  });

  it('advance the applied index even if no other record changed', () => {
    const { machine } = smallState();
    const backend = flushToBackend(machine);
    machine.apply({ index: 3, term: 4, kind: 'empty', payload: bytes('') });
    expect(machine.pendingBackendBytes).toBeGreaterThan(0);
    const batch = machine.takeBackendBatch();
    expect(batch?.ops.length).toBe(1);
    if (batch !== undefined) backend.write(batch);
    const loaded = backend.load();
    expect([loaded.appliedIndex, loaded.appliedTerm, text(loaded.configuration)]).toEqual([3, 4, 'configuration']);
    expect(loaded.takeBackendBatch()).toBeUndefined();
  });

  it('are unaffected by entries applied after they were taken (D3)', () => {
    const { machine, driver } = smallState();
    for (let n = 0; n < 100; n++) driver.entry({ type: 'grant', id: BigInt(100 + n), ttlMs: 9 }, put(`k${n}`, 'first'));
    const batch = machine.takeBackendBatch();
    const read = (): string[] =>
      [...(batch?.ops ?? [])].map(({ key, value }) => `${Buffer.from(key).toString('hex')} ${value?.toString() ?? ''}`);
    const before = read();
    expect(before).toHaveLength(batch?.ops.length ?? 0);
    expect(before.length).toBeGreaterThan(100);
    for (const id of machine.leases()) driver.do({ type: 'revoke', id });
    for (let n = 0; n < 100; n++) driver.entry({ type: 'grant', id: BigInt(100 + n), ttlMs: 7 }, put(`k${n}`, 'later'));
    expect(machine.takeBackendBatch()?.ops.length).toBeGreaterThan(100);
    expect(read()).toEqual(before);
  });

  it('that are large are equivalent to many small batches', {
    tags: ['slow'],
  }, () => {
    const value = 'x'.repeat(100_000);
    const [once, often] = [new MachineDriver(new StateMachine()), new MachineDriver(new StateMachine())];
    const [backend, parts] = [flushToBackend(once.machine), flushToBackend(often.machine)];
    const take = (machine: StateMachine, into: FakeBackend) => {
      const batch = machine.takeBackendBatch() as BackendBatch;
      into.write(batch);
      return batch;
    };
    for (const each of [once, often]) each.entry(put('first', 'one'));
    take(once.machine, backend);
    for (let i = 0; i < 200; i++) {
      const commands = [put(`k${i}`, value), put('last', `${i}`), i % 3 === 0 ? del(`k${i}`) : put(`k${i}`, 'short')];
      for (const each of [once, often]) each.entry(...commands);
      take(often.machine, parts);
    }
    take(once.machine, backend);
    const linesOf = (records: readonly BackendRecord[]): string[] =>
      records.map(({ key, value }) => `${Buffer.from(key).toString('hex')} ${crc32(value)}`);
    expect(linesOf(backend.records())).toEqual(linesOf(parts.records()));
    expect(backend.load().digest()).toBe(once.machine.digest());
  });

  it('are about as large as pendingBackendBytes estimates', () => {
    const machine = new StateMachine();
    for (const _ of randomLog(new Prng(3, 'bytes'), machine, 300));
    const estimated = machine.pendingBackendBytes;
    const ops = [...(machine.takeBackendBatch()?.ops ?? [])];
    const actual = ops.reduce((sum, op) => sum + op.key.length + (op.value?.length ?? 0), 0);
    expect(estimated).toBeGreaterThan(actual * 0.7);
    expect(estimated).toBeLessThan(actual * 1.7);
  });
});

describe('lease pages', () => {
  const grants = (from: number, to: number): Command[] =>
    Array.from({ length: to - from }, (_, i) => ({ type: 'grant', id: BigInt(from + i) * 7n, ttlMs: 1_000 + i }));
  const revoke = (n: number): Command => ({ type: 'revoke', id: BigInt(n) * 7n });

  it('group consecutive slots, and are deleted with their last lease', () => {
    const machine = new StateMachine();
    const driver = new MachineDriver(machine);
    const backend = new FakeBackend();
    const flush = (): string[] => {
      const estimated = machine.pendingBackendBytes;
      const batch = machine.takeBackendBatch();
      if (batch === undefined) return [];
      backend.write(batch);
      const actual = [...batch.ops].reduce((sum, op) => sum + op.key.length + (op.value?.length ?? 0), 0);
      expect(Math.abs(estimated - actual)).toBeLessThan(64);
      return [...batch.ops].map(
        ({ key, value }) => `${Buffer.from(key).toString('hex')}${value === undefined ? ' gone' : ''}`,
      );
    };
    driver.entry(...grants(1, 101));
    expect(flush()).toEqual(['0100000000', '0100000001', '0100000002', '0100000003', '00']);
    driver.entry(revoke(33));
    expect(flush()).toEqual(['0100000001', '00']);
    driver.entry(...Array.from({ length: 31 }, (_, i) => revoke(34 + i)));
    expect(flush()).toEqual(['0100000001 gone', '00']);
    // A restored member has the same slots, and reuses free ones first.
    const loaded = backend.load();
    expect(loaded.digest()).toBe(machine.digest());
    expect(loaded.lessor.slotCount).toBe(100);
    for (const id of machine.leases()) expect(loaded.lessor.slotOf(id)).toBe(machine.lessor.slotOf(id));
    new MachineDriver(loaded).entry(...grants(201, 233));
    expect(loaded.lessor.slotCount).toBe(100);
    expect(loaded.takeBackendBatch()?.ops.length).toBe(2);
  });

  it('are rejected if a lease appears twice', () => {
    const machine = new StateMachine();
    new MachineDriver(machine).entry(...grants(1, 40));
    const [meta, first] = flushToBackend(machine).records() as [BackendRecord, BackendRecord];
    const verified = new RecordChecker().verify(first);
    if (verified === undefined) throw new Error('the page has an invalid checksum');
    const again = Buffer.from(verified.bytes);
    again.writeUInt32BE(1, 1);
    const twice = sealRecord({ bytes: again, keyLength: verified.keyLength });
    const loaded = loadState([meta, first, twice]);
    expect(loaded instanceof BackendCorruption && loaded.message).toContain('twice');
  });
});

describe('corruption', () => {
  const records = flushToBackend(smallState().machine).records();

  it('is not reported for intact records', () => {
    expect(findCorruption(records)).toBe('none');
    expect(loadState(records)).toBeInstanceOf(StateMachine);
  });

  it('is detected in every bit of every record', { tags: ['slow'] }, () => {
    for (const [at, record] of records.entries()) {
      for (const part of ['key', 'value'] as const) {
        for (let bit = 0; bit < record[part].length * 8; bit++) {
          const bad = Buffer.from(record[part]);
          bad[bit >> 3] = (bad[bit >> 3] as number) ^ (1 << (bit & 7));
          const backend = records.with(at, { ...record, [part]: bad });
          expect(findCorruption(backend), `record ${at} ${part} bit ${bit}`).toContain('checksum');
        }
      }
    }
  });

  it('is detected when records are missing, duplicated or swapped', () => {
    records.forEach((record, at) => {
      expect(findCorruption(records.toSpliced(at, 1))).toMatch(/digest|meta record is missing/);
      expect(findCorruption(records.toSpliced(at, 0, record))).toContain('out of order');
      if (at > 0) {
        expect(findCorruption(records.toSpliced(at - 1, 2, record, records[at - 1] as BackendRecord))).toContain(
          'out of order',
        );
      }
    });
    expect(findCorruption([])).toContain('missing');
  });

  it('is detected when a record is stale', () => {
    const { machine, driver } = smallState();
    const backend = flushToBackend(machine);
    driver.do({ type: 'checkpoint', term: 1, leases: [{ id: 5n, stamp: 1, remainingMs: 3 }] });
    const batch = machine.takeBackendBatch();
    if (batch !== undefined) backend.write(batch);
    const newer = backend.records();
    const changed = [...newer.keys()].filter((at) => Buffer.compare(newer[at].value, records[at].value) !== 0);
    expect(changed, 'the meta record and the lease').toHaveLength(2);
    for (const at of changed) expect(findCorruption(newer.with(at, records[at])), `record ${at}`).toContain('digest');
  });

  it('is described for unknown and malformed records', () => {
    const foreign = (key: string, body: string) =>
      sealRecord({ bytes: Buffer.concat([bytes(key), bytes(body), Buffer.alloc(4)]), keyLength: key.length });
    expect(findCorruption([...records, foreign('\x09', 'x')])).toContain('unknown family 9');
    expect(findCorruption([foreign('\0', `\0\x01${'\0'.repeat(60)}`)])).toContain('format 1');
    expect(findCorruption([foreign('\0', `\0\x03${'\0'.repeat(60)}`)])).toContain('wrong size');
    const one = `${'\0'.repeat(7)}\x05`.repeat(3);
    const page = (slots: string, leases: string) => foreign('\x01\0\0\0\x09', slots + leases);
    expect(findCorruption([page('\0\0\0\x01', '')])).toContain('wrong size');
    expect(findCorruption([page('\0\0\0\0', '')])).toContain('wrong size');
    expect(findCorruption([page('\0\0\0\x03', one + '\0'.repeat(8))])).toContain('wrong size');
    const beyond = Buffer.alloc(4);
    beyond.writeUInt32BE(leasesMax / LEASES_PER_PAGE);
    const far = foreign(`\x01${beyond.toString('latin1')}`, `\0\0\0\x01${one}${'\0'.repeat(8)}`);
    expect(findCorruption([far])).toContain('beyond all slots');
    expect(findCorruption([...records, foreign(`\x03${'\0'.repeat(7)}\x09`, 'x')])).toContain('member record');
    for (const body of ['\0'.repeat(8), `${'\0'.repeat(8)}\x03`, `${'\0'.repeat(8)}\x01x`]) {
      expect(findCorruption([...records, foreign('\x04', body)])).toContain('alarm record');
    }
    expect(findCorruption([...records, foreign('\x03\xff', 'x')])).toContain('member record');
  });
});
