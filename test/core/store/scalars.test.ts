/** The state's scalars, in memory and in the backend. */
import { expect, test } from 'vitest';
import { extrasDataFormat, oldestDataFormat } from '../../../src/base/data-format.ts';
import { StateMachine } from '../../../src/core/state/state-machine.ts';
import { BackendVerifier } from '../../../src/core/store/records/verifier.ts';
import { MachineDriver, put } from '../state/support/commands.ts';
import { FakeBackend } from '../state/support/fake-backend.ts';

function dataFormatOf(backend: FakeBackend): number {
  const verifier = new BackendVerifier();
  for (const record of backend.records()) verifier.read(record);
  return verifier.dataFormat;
}

test('the data format only increases, is part of the digest and is required to read the backend', () => {
  const machine = new StateMachine();
  const driver = new MachineDriver(machine);
  const backend = new FakeBackend();
  const save = (): void => {
    const batch = machine.takeBackendBatch();
    if (batch !== undefined) backend.write(batch);
  };
  driver.do(put('a', 'b'));
  save();
  expect(dataFormatOf(backend)).toBe(oldestDataFormat);
  const before = machine.digest();
  expect(driver.do({ type: 'raise', format: extrasDataFormat })).toMatchObject({ ok: true, result: { touched: 1 } });
  expect(driver.do({ type: 'raise', format: 2 })).toMatchObject({ ok: true, result: { touched: 0 } });
  expect(machine.digest()).not.toBe(before);
  save();
  expect(dataFormatOf(backend)).toBe(extrasDataFormat);
  const loaded = backend.load();
  expect(loaded.scalars.get('format')).toBe(extrasDataFormat);
  expect(loaded.startMemoryCheck()).toBeDefined();
});

test('setting a scalar to 0 removes its record', () => {
  const machine = new StateMachine();
  const before = machine.digest();
  machine.scalars.set('format', 5);
  machine.scalars.set('format', 6);
  machine.scalars.set('format', 0);
  expect(machine.digest()).toBe(before);
  expect(machine.startMemoryCheck()).toBeDefined();
});
