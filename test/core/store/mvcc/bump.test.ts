/** The commands `skip` and `bump`, compared with the model and across restarts (S8, D1). */
import { expect, test } from 'vitest';
import { Prng } from '../../../../src/base/prng.ts';
import { dataFormatOfEntries, decodeMembership } from '../../../../src/core/raft/confchange/membership.ts';
import { StateMachine } from '../../../../src/core/state/state-machine.ts';
import { BackendVerifier } from '../../../../src/core/store/records/verifier.ts';
import { unpackCommands } from '../../state/support/at-once.ts';
import { MachineDriver, makeEntry, put, randomLog, range } from '../../state/support/commands.ts';
import { expectMatchesModel } from '../../state/support/compare.ts';
import { FakeBackend } from '../../state/support/fake-backend.ts';
import { Model } from '../../state/support/model.ts';
import { toModelOutcome } from '../../state/support/model-format.ts';

const bump = (revision, onlyIfPending = false) => ({ type: 'bump', revision, onlyIfPending });

const skip = (revision) => ({ type: 'skip', revision });
const cases = [skip, bump].flatMap((move) => [1, 2, 3, 4, 5, 6].map((seed) => [move.name, seed, move]));

test.each(cases)('a %s within a random log matches the model and survives a restart, seed %i', (_, seed, move) => {
  const [prng, machine, model, backend] = [new Prng(seed), new StateMachine(), new Model(), new FakeBackend()];
  machine.stepSize = seed;
  let restarted = new StateMachine();
  const compare = ({ entry, applied }) => {
    if (entry.kind === 'configuration') model.applyMembership(decodeMembership(entry.payload));
    const commands = entry.kind === 'commands' ? unpackCommands(entry.payload) : [];
    const expected = commands.map(({ command }) => model.apply(command, entry.term));
    expect(applied.map(({ outcome }) => toModelOutcome(outcome))).toEqual(expected);
    restarted.apply(entry);
    expect(restarted.digest()).toBe(machine.digest());
  };
  for (const distance of [1, 1_000, 0, 1, 2 ** 32, 1.8e15, 2]) {
    const entry = makeEntry(machine.appliedIndex + 1, machine.appliedTerm, [move(machine.revision + distance)]);
    compare({ entry, applied: machine.apply(entry) });
    expectMatchesModel(machine, model, `after a bump by ${distance}`);
    backend.write(machine.takeBackendBatch());
    restarted = backend.load();
    for (const step of randomLog(prng, machine, 30)) compare(step);
    expectMatchesModel(machine, model, `after the log that follows a bump by ${distance}`);
  }
});

test('the skip that ends a restore compacts the revision that the restore has made up', () => {
  const [machine, model, backend] = [new StateMachine(), new Model(), new FakeBackend()];
  for (const command of [put('a', ''), { type: 'compact', revision: 2 }, { type: 'recover' }, skip(500)]) {
    machine.apply(makeEntry(machine.appliedIndex + 1, 1, [command]));
    model.apply(command, 1);
  }
  expect(machine.history.compactRevision).toBe(500);
  expectMatchesModel(machine, model, 'after the skip');
  backend.write(machine.takeBackendBatch());
  expect(backend.load().digest()).toBe(machine.digest());
});

test('only the first valid bump of a restored state takes effect', () => {
  const driver = new MachineDriver(new StateMachine());
  driver.machine.scalars.set('recovery', 1);
  const outcomes = driver.entry(bump(1, true), bump(2 ** 53 - 1, true), bump(500, true), put('a', ''), bump(900, true));
  expect(outcomes.map(({ revision }) => revision)).toEqual([1, 1, 500, 501, 501]);
});

test('a key with the name of the marker survives a bump', () => {
  const driver = new MachineDriver(new StateMachine());
  driver.entry(put('leasehold/restored', 'mine'), bump(500), bump(900));
  expect(driver.machine.range(range('\0', '\0')).kvs).toMatchObject([{ modRevision: 2, version: 1 }]);
});

test('a bump in the log and a pending bump in the backend need data format 6', () => {
  expect(dataFormatOfEntries([makeEntry(1, 1, [put('a', ''), bump(5)])])).toBe(6);
  const [machine, backend, verifier] = [new StateMachine(), new FakeBackend(), new BackendVerifier()];
  machine.scalars.set('recovery', 1);
  new MachineDriver(machine).do({ type: 'raise', format: 4 });
  backend.write(machine.takeBackendBatch());
  for (const record of backend.records()) verifier.read(record);
  expect(verifier.dataFormat).toBe(6);
});
