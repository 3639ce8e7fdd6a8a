/**
 * A snapshot of the in-memory state equals the backend that incremental batches built up to the same index (D3, S10).
 */
import { expect, test } from 'vitest';
import { Prng } from '../../../src/base/prng.ts';
import { loadState } from '../../../src/core/state/state-loader.ts';
import { StateMachine } from '../../../src/core/state/state-machine.ts';
import { BackendCorruption } from '../../../src/core/store/records/verifier.ts';
import { unpackRecords } from '../../../src/core/store/records/version-pack.ts';
import { verifyRecords } from './support/at-once.ts';
import { MachineDriver, put, randomLog } from './support/commands.ts';
import { FakeBackend } from './support/fake-backend.ts';

const hex = (records) => records.map(({ key, value }) => Buffer.concat([key, value]).toString('hex'));
const recordsOf = (snapshot) => unpackRecords([...snapshot.chunks()].flat());

test('a snapshot is unaffected by writes, compactions and moved versions while it is read', () => {
  const prng = new Prng(1, 'snapshot');
  const backend = new FakeBackend();
  let machine = new StateMachine();
  let releasedBytes = 0;
  for (let round = 0; round < 60; round++) {
    machine.stepSize = 4;
    Array.from(randomLog(prng, machine, 20));
    const snapshot = machine.snapshot();
    backend.write(machine.takeBackendBatch());
    const expected = hex(backend.records());
    const read = [];
    for (const chunk of snapshot.chunks()) {
      read.push(...unpackRecords(chunk));
      Array.from(randomLog(prng, machine, 10));
    }
    expect(hex(read)).toEqual(expected);
    expect(hex(recordsOf(snapshot))).toEqual(expected);
    snapshot.close();
    releasedBytes += machine.keyTable.blocks.releasedBytes;
    if (round % 7 === 0) machine = loadState(backend.records());
  }
  expect(releasedBytes).toBeGreaterThan(0);
});

test('versions from many blocks are merged in revision order', () => {
  const prng = new Prng(2, 'snapshot');
  const machine = new StateMachine();
  const driver = new MachineDriver(machine);
  for (let i = 1; i <= 3_000; i++) {
    driver.do(put(`k${prng.below(prng.pick([10, 900]))}`, 'v'.repeat(i % 999 === 0 ? 200_000 : 500)));
    if (i % 400 !== 0) continue;
    driver.do({ type: 'compact', revision: machine.revision - 50 });
    driver.do({ type: 'sweep', revision: machine.revision, sub: 0 });
  }
  expect(machine.keyTable.blocks.releasedBytes).toBeGreaterThan(500_000);
  expect(loadState(recordsOf(machine.snapshot())).digest()).toBe(machine.digest());
});

test('a flipped bit in memory fails verification', () => {
  const machine = new StateMachine();
  new MachineDriver(machine).do(put('key', 'value'));
  const [{ bytes }] = machine.keyTable.blocks.all();
  bytes[bytes.indexOf('value')] ^= 1;
  expect(verifyRecords(recordsOf(machine.snapshot()))).toBeInstanceOf(BackendCorruption);
});
