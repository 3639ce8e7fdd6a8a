/** A restored state beside its source: keys, versions and leases are equal, and the revisions go on above. */

import { describe, expect, test } from 'vitest';
import { emptyBytes } from '../../src/base/bytes.ts';
import { Prng } from '../../src/base/prng.ts';
import { MachineContents } from '../../src/restore/contents.ts';
import { makeRestoredImage, type RestoredState } from '../../src/restore/restored-image.ts';
import { ImageDamage } from '../../src/state/image-verifier.ts';
import { allLeases } from '../../src/state/lease-lists.ts';
import { Machine } from '../../src/state/machine.ts';
import { loadMachine } from '../../src/state/machine-loader.ts';
import type { KeyValue } from '../../src/state/outcome.ts';
import { Feeder, put, randomLog, range } from '../state/commands.ts';
import { ImageDouble } from '../state/image-double.ts';

/** The state after a random log. */
function randomState(seed: number): Machine {
  const machine = new Machine();
  Array.from(randomLog(new Prng(seed), machine, 60));
  return machine;
}

async function restored(from: Machine, revision: number): Promise<[Machine, RestoredState]> {
  const image = new ImageDouble();
  const take = async (ops: Parameters<ImageDouble['write']>[0]['ops']): Promise<void> =>
    image.write({ ops, appliedIndex: 1 });
  const state = await makeRestoredImage(
    new MachineContents(from),
    { revision, bumpPending: false },
    emptyBytes,
    take,
    () => undefined,
  );
  const machine = loadMachine(image.records());
  if (machine instanceof ImageDamage) throw new Error(machine.what);
  return [machine, state];
}

function keysOf(machine: Machine): readonly KeyValue[] {
  const read = machine.range(range('\0', '\0'));
  return read.type === 'range' ? read.kvs : [];
}

const leasesOf = ({ lessor }: Machine): unknown =>
  allLeases(lessor).map((id) => {
    const slot = lessor.slotOf(id);
    return [id, lessor.grantedMsAt(slot), lessor.remainingMsAt(slot), lessor.endsWithKeysAt(slot), lessor.keysOf(id)];
  });

describe('a restored state', () => {
  test('has the keys, versions, leases and attachments of its source, whatever happened there', async () => {
    for (let seed = 1; seed <= 60; seed++) {
      const source = randomState(seed);
      const [machine, state] = await restored(source, source.revision + 1 + (seed % 3) * 1_000);
      expect(keysOf(machine)).toEqual(keysOf(source));
      expect(leasesOf(machine)).toEqual(leasesOf(source));
      expect(state).toMatchObject({ keys: source.keyCount, leases: source.lessor.count, digest: machine.digest() });
    }
  });

  test('calls every older revision compacted, and goes on above', async () => {
    const source = randomState(7);
    const [machine] = await restored(source, source.revision + 1_000);
    const revision = source.revision + 1_000;
    expect([machine.revision, machine.compactRevision]).toEqual([revision, revision]);
    expect(machine.range(range('\0', '\0', { revision: revision - 1 }))).toMatchObject({ refusal: 'compacted' });
    const feeder = new Feeder(machine);
    feeder.entry(put('new', 'x'));
    expect(machine.revision).toBe(revision + 1);
    feeder.entry({ type: 'compact', revision: revision + 1 }, { type: 'sweep', revision: revision + 2, sub: 0 });
    expect(machine.compaction.position).toBeUndefined();
  });

  test('that is restored again is equal, but for its revision', async () => {
    const source = randomState(9);
    const [once] = await restored(source, source.revision + 5);
    const [twice] = await restored(once, once.revision + 5);
    expect(keysOf(twice)).toEqual(keysOf(source));
  });
});
