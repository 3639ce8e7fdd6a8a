/** A snapshot of the state in memory equals the image that incremental batches had built at the same index. D3, S10. */
import { expect, test } from 'vitest';
import { Prng } from '../../src/base/prng.ts';
import { ImageDamage, verifyRecords } from '../../src/state/image-verifier.ts';
import { Machine } from '../../src/state/machine.ts';
import { loadMachine } from '../../src/state/machine-loader.ts';
import { unpacked } from '../../src/state/version-pack.ts';
import { Feeder, put, randomLog } from './commands.ts';
import { ImageDouble } from './image-double.ts';

const hex = (records) => records.map(({ key, value }) => Buffer.concat([key, value]).toString('hex'));
const recordsOf = (snapshot) => unpacked([...snapshot.chunks()].flat());

test('a snapshot is unaffected by writes, compactions and moved versions while it is read', () => {
  const prng = new Prng(1, 'snapshot');
  const image = new ImageDouble();
  let machine = new Machine();
  let releasedBytes = 0;
  for (let round = 0; round < 60; round++) {
    machine.stepSize = 4;
    Array.from(randomLog(prng, machine, 20));
    const snapshot = machine.snapshot();
    image.write(machine.takeImageBatch());
    const expected = hex(image.records());
    const read = [];
    for (const chunk of snapshot.chunks()) {
      read.push(...unpacked(chunk));
      Array.from(randomLog(prng, machine, 10));
    }
    expect(hex(read)).toEqual(expected);
    expect(hex(recordsOf(snapshot))).toEqual(expected);
    snapshot.close();
    releasedBytes += machine.lessor.keys.blocks.givenUpBytes;
    if (round % 7 === 0) machine = loadMachine(image.records());
  }
  expect(releasedBytes).toBeGreaterThan(0);
});

test('versions from many blocks are merged in revision order', () => {
  const prng = new Prng(2, 'snapshot');
  const machine = new Machine();
  const feeder = new Feeder(machine);
  for (let i = 1; i <= 3_000; i++) {
    feeder.do(put(`k${prng.below(prng.pick([10, 900]))}`, 'v'.repeat(i % 999 === 0 ? 200_000 : 500)));
    if (i % 400 !== 0) continue;
    feeder.do({ type: 'compact', revision: machine.revision - 50 });
    feeder.do({ type: 'sweep', revision: machine.revision, sub: 0 });
  }
  expect(machine.lessor.keys.blocks.givenUpBytes).toBeGreaterThan(500_000);
  expect(loadMachine(recordsOf(machine.snapshot())).digest()).toBe(machine.digest());
});

test('a flipped bit in memory fails verification', () => {
  const machine = new Machine();
  new Feeder(machine).do(put('key', 'value'));
  const [{ bytes }] = machine.lessor.keys.blocks.all();
  bytes[bytes.indexOf('value')] ^= 1;
  expect(verifyRecords(recordsOf(machine.snapshot()))).toBeInstanceOf(ImageDamage);
});
