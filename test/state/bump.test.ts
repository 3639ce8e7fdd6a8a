/** The `bump` command, compared with the model and across restarts from the image (S8, D1). */
import { expect, test } from 'vitest';
import { Prng } from '../../src/base/prng.ts';
import { unpackCommands } from '../../src/state/codec.ts';
import { ImageVerifier } from '../../src/state/image-verifier.ts';
import { Machine } from '../../src/state/machine.ts';
import { dataFormatOfEntries, decodeMembership } from '../../src/store/membership.ts';
import { entryOf, Feeder, put, randomLog, range } from './commands.ts';
import { expectAlike } from './compare.ts';
import { ImageDouble } from './image-double.ts';
import { Model } from './model.ts';
import { answerOf } from './shapes.ts';

const bump = (revision, onlyIfPending = false) => ({ type: 'bump', revision, onlyIfPending });

test.each([1, 2, 3, 4, 5, 6])('bumps within a random log match the model and survive a restart, seed %i', (seed) => {
  const [prng, machine, model, image] = [new Prng(seed), new Machine(), new Model(), new ImageDouble()];
  machine.stepSize = seed;
  let restarted = new Machine();
  const compare = ({ entry, applied }) => {
    if (entry.kind === 'configuration') model.follow(decodeMembership(entry.payload));
    const commands = entry.kind === 'commands' ? unpackCommands(entry.payload) : [];
    const expected = commands.map(({ command }) => model.apply(command, entry.term));
    expect(applied.map(({ outcome }) => answerOf(outcome))).toEqual(expected);
    restarted.apply(entry);
    expect(restarted.digest()).toBe(machine.digest());
  };
  for (const distance of [1, 1_000, 0, 1, 2 ** 32, 1.8e15, 2]) {
    const entry = entryOf(machine.appliedIndex + 1, machine.appliedTerm, [bump(machine.revision + distance)]);
    compare({ entry, applied: machine.apply(entry) });
    expectAlike(machine, model, `after a bump by ${distance}`);
    image.write(machine.takeImageBatch());
    restarted = image.load();
    for (const step of randomLog(prng, machine, 30)) compare(step);
    expectAlike(machine, model, `after the log that follows a bump by ${distance}`);
  }
});

test('only the first valid bump of a restored state takes effect', () => {
  const feeder = new Feeder(new Machine());
  feeder.machine.numbers.set('bumpPending', 1);
  const outcomes = feeder.entry(bump(1, true), bump(2 ** 53 - 1, true), bump(500, true), put('a', ''), bump(900, true));
  expect(outcomes.map(({ revision }) => revision)).toEqual([1, 1, 500, 501, 501]);
});

test('a key with the name of the marker survives a bump', () => {
  const feeder = new Feeder(new Machine());
  feeder.entry(put('leasehold/restored', 'mine'), bump(500), bump(900));
  expect(feeder.machine.range(range('\0', '\0')).kvs).toMatchObject([{ modRevision: 2, version: 1 }]);
});

test('a bump in the log and a pending bump in an image need data format 6', () => {
  expect(dataFormatOfEntries([entryOf(1, 1, [put('a', ''), bump(5)])])).toBe(6);
  const [machine, image, verifier] = [new Machine(), new ImageDouble(), new ImageVerifier()];
  machine.numbers.set('bumpPending', 1);
  new Feeder(machine).do({ type: 'raise', format: 4 });
  image.write(machine.takeImageBatch());
  for (const record of image.records()) verifier.read(record);
  expect(verifier.dataFormat).toBe(6);
});
