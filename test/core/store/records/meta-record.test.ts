import { expect, test } from 'vitest';
import { loadState } from '../../../../src/core/state/state-loader.ts';
import { StateMachine } from '../../../../src/core/state/state-machine.ts';
import type { BackendBatch } from '../../../../src/core/store/backend.ts';
import { invalidationBatch } from '../../../../src/core/store/records/meta-record.ts';
import { BackendCorruption } from '../../../../src/core/store/records/verifier.ts';
import { MemoryBackend } from '../../../../src/storage/format/memory-backend.ts';
import { commandEntry } from '../../node/harness.ts';

test('D6: an invalidated backend fails to load although its records are intact', () => {
  const machine = new StateMachine();
  machine.apply(commandEntry(1, 1, { type: 'grant', id: 7n, ttlMs: 60_000 }, 1n, 1));
  const backend = new MemoryBackend();
  const write = (batch: BackendBatch | undefined): void => {
    if (batch === undefined) throw new Error('nothing to write');
    backend.write(batch, () => {});
    backend.completeWrite();
  };
  write(machine.takeBackendBatch());
  expect(loadState(backend.scan())).toBeInstanceOf(StateMachine);
  write(invalidationBatch(machine.appliedIndex));
  expect(backend.recordCount).toBeGreaterThan(0);
  expect(loadState(backend.scan())).toEqual(new BackendCorruption('the meta record is missing'));
});
