/** A restored state has the same keys, versions and leases as its source, and continues at a higher revision. */

import { describe, expect, test } from 'vitest';
import { emptyBytes } from '../../../src/base/bytes.ts';
import { Prng } from '../../../src/base/prng.ts';
import { allLeases } from '../../../src/core/lessor/list.ts';
import { loadState } from '../../../src/core/state/state-loader.ts';
import { StateMachine } from '../../../src/core/state/state-machine.ts';
import type { KeyValue } from '../../../src/core/store/commands/outcome.ts';
import { BackendCorruption } from '../../../src/core/store/records/verifier.ts';
import { buildRestoredBackend, type RestoredState } from '../../../src/server/restore/backend.ts';
import { MachineContents } from '../../../src/server/restore/contents.ts';
import { MachineDriver, put, randomLog, range } from '../../core/state/support/commands.ts';
import { FakeBackend } from '../../core/state/support/fake-backend.ts';

/** The state after a random log. */
function randomState(seed: number): StateMachine {
  const machine = new StateMachine();
  Array.from(randomLog(new Prng(seed), machine, 60));
  return machine;
}

async function restoreState(from: StateMachine, revision: number): Promise<[StateMachine, RestoredState]> {
  const backend = new FakeBackend();
  const write = async (ops: Parameters<FakeBackend['write']>[0]['ops']): Promise<void> =>
    backend.write({ ops, appliedIndex: 1 });
  const state = await buildRestoredBackend(new MachineContents(from), { revision }, emptyBytes, write, () => undefined);
  const machine = loadState(backend.records());
  if (machine instanceof BackendCorruption) throw new Error(machine.message);
  return [machine, state];
}

function listKeys(machine: StateMachine): readonly KeyValue[] {
  const read = machine.range(range('\0', '\0'));
  return read.type === 'range' ? read.kvs : [];
}

const listLeases = ({ lessor }: StateMachine): unknown =>
  allLeases(lessor).map((id) => {
    const slot = lessor.slotOf(id);
    return [id, lessor.grantedMsAt(slot), lessor.remainingMsAt(slot), lessor.isKeyBoundAt(slot), lessor.keysOf(id)];
  });

describe('a restored state', () => {
  test('has the keys, versions, leases and attachments of a random source', async () => {
    for (let seed = 1; seed <= 60; seed++) {
      const source = randomState(seed);
      const [machine, state] = await restoreState(source, source.revision + 1 + (seed % 3) * 1_000);
      expect(listKeys(machine)).toEqual(listKeys(source));
      expect(listLeases(machine)).toEqual(listLeases(source));
      expect(state).toMatchObject({ keys: source.keyCount, leases: source.lessor.count, digest: machine.digest() });
    }
  });

  test('treats all older revisions as compacted, and continues above them', async () => {
    const source = randomState(7);
    const [machine] = await restoreState(source, source.revision + 1_000);
    const revision = source.revision + 1_000;
    expect([machine.revision, machine.compactRevision]).toEqual([revision, revision]);
    expect(machine.range(range('\0', '\0', { revision: revision - 1 }))).toMatchObject({ reason: 'compacted' });
    const driver = new MachineDriver(machine);
    driver.entry(put('new', 'x'));
    expect(machine.revision).toBe(revision + 1);
    driver.entry({ type: 'compact', revision: revision + 1 }, { type: 'sweep', revision: revision + 2, sub: 0 });
    expect(machine.compaction.position).toBeUndefined();
  });

  test('keeps its keys when it is restored again', async () => {
    const source = randomState(9);
    const [once] = await restoreState(source, source.revision + 5);
    const [twice] = await restoreState(once, once.revision + 5);
    expect(listKeys(twice)).toEqual(listKeys(source));
  });
});
