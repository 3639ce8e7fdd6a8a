/** A restored state has the same keys, versions and leases as its source, and continues at a higher revision. */

import { describe, expect, test } from 'vitest';
import { emptyBytes } from '../../../src/base/bytes.ts';
import { Prng } from '../../../src/base/prng.ts';
import { allLeases } from '../../../src/lessor/list.ts';
import { buildRestoredBackend, type RestoredState } from '../../../src/server/restore/backend.ts';
import { MachineContents } from '../../../src/server/restore/contents.ts';
import type { KeyValue } from '../../../src/state/commands/outcome.ts';
import { loadState } from '../../../src/state/load/state-loader.ts';
import { BackendCorruption } from '../../../src/state/schema/verifier.ts';
import { StateMachine } from '../../../src/state/state-machine.ts';
import { MachineDriver, put, randomLog, range } from '../../state/support/commands.ts';
import { FakeBackend } from '../../state/support/fake-backend.ts';

/** The state after a random log. */
function randomState(seed: number): StateMachine {
  const machine = new StateMachine();
  Array.from(randomLog(new Prng(seed), machine, 60));
  return machine;
}

async function restored(from: StateMachine, revision: number): Promise<[StateMachine, RestoredState]> {
  const backend = new FakeBackend();
  const take = async (ops: Parameters<FakeBackend['write']>[0]['ops']): Promise<void> =>
    backend.write({ ops, appliedIndex: 1 });
  const state = await buildRestoredBackend(
    new MachineContents(from),
    { revision, bumpPending: false },
    emptyBytes,
    take,
    () => undefined,
  );
  const machine = loadState(backend.records());
  if (machine instanceof BackendCorruption) throw new Error(machine.message);
  return [machine, state];
}

function keysOf(machine: StateMachine): readonly KeyValue[] {
  const read = machine.range(range('\0', '\0'));
  return read.type === 'range' ? read.kvs : [];
}

const leasesOf = ({ lessor }: StateMachine): unknown =>
  allLeases(lessor).map((id) => {
    const slot = lessor.slotOf(id);
    return [id, lessor.grantedMsAt(slot), lessor.remainingMsAt(slot), lessor.isKeyBoundAt(slot), lessor.keysOf(id)];
  });

describe('a restored state', () => {
  test('has the keys, versions, leases and attachments of a random source', async () => {
    for (let seed = 1; seed <= 60; seed++) {
      const source = randomState(seed);
      const [machine, state] = await restored(source, source.revision + 1 + (seed % 3) * 1_000);
      expect(keysOf(machine)).toEqual(keysOf(source));
      expect(leasesOf(machine)).toEqual(leasesOf(source));
      expect(state).toMatchObject({ keys: source.keyCount, leases: source.lessor.count, digest: machine.digest() });
    }
  });

  test('treats all older revisions as compacted, and continues above them', async () => {
    const source = randomState(7);
    const [machine] = await restored(source, source.revision + 1_000);
    const revision = source.revision + 1_000;
    expect([machine.revision, machine.compactRevision]).toEqual([revision, revision]);
    expect(machine.range(range('\0', '\0', { revision: revision - 1 }))).toMatchObject({ reason: 'compacted' });
    const feeder = new MachineDriver(machine);
    feeder.entry(put('new', 'x'));
    expect(machine.revision).toBe(revision + 1);
    feeder.entry({ type: 'compact', revision: revision + 1 }, { type: 'sweep', revision: revision + 2, sub: 0 });
    expect(machine.compaction.position).toBeUndefined();
  });

  test('keeps its keys when it is restored again', async () => {
    const source = randomState(9);
    const [once] = await restored(source, source.revision + 5);
    const [twice] = await restored(once, once.revision + 5);
    expect(keysOf(twice)).toEqual(keysOf(source));
  });
});
