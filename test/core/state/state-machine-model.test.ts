/**
 * Compares the state machine with the reference model on random logs (K2, K6, L5, L8, L9, D1, C22, C68). It also checks
 * that replay and restarts from the backend reproduce the same state.
 */
import { describe, expect, it } from 'vitest';
import { Prng } from '../../../src/base/prng.ts';
import { runToCompletion } from '../../../src/base/steps.ts';
import { decodeMembership } from '../../../src/core/raft/confchange/membership.ts';
import type { Entry } from '../../../src/core/raft/entry.ts';
import { StateMachine } from '../../../src/core/state/state-machine.ts';
import { unpackCommands } from './support/at-once.ts';
import { randomLog, range } from './support/commands.ts';
import { expectMatchesModel, readEvents } from './support/compare.ts';
import { FakeBackend } from './support/fake-backend.ts';
import { Model } from './support/model.ts';
import { toModelOutcome } from './support/model-format.ts';

const allSeeds = Array.from({ length: 40 }, (_, i) => i + 1);

describe('first seeds', () => compareWithModel(allSeeds.slice(0, 2)));
describe('more seeds', { tags: ['slow'] }, () => compareWithModel(allSeeds.slice(2)));

it('the random logs of the first seeds reach the 16-digit revisions of a restored cluster', () => {
  const revisions = allSeeds.slice(0, 2).map((seed) => {
    const machine = new StateMachine();
    Array.from(randomLog(new Prng(seed, 'model'), machine, 150));
    return machine.revision;
  });
  expect(Math.max(...revisions)).toBeGreaterThan(1e15);
});

function compareWithModel(seeds: readonly number[]) {
  it.each(seeds)('matches the model, seed %i', (seed) => {
    const prng = new Prng(seed, 'model');
    const machine = new StateMachine();
    const model = new Model();
    for (const { entry, applied } of randomLog(prng, machine, 150)) {
      const label = `seed ${seed}, entry ${entry.index}`;
      if (entry.kind === 'configuration') model.applyMembership(decodeMembership(entry.payload));
      const commands = entry.kind === 'commands' ? unpackCommands(entry.payload) : [];
      expect(applied.length, label).toBe(commands.length);
      applied.forEach(({ origin, command, outcome }, i) => {
        expect(origin, label).toEqual(commands[i]?.origin);
        expect(toModelOutcome(outcome), `${label}: ${command.type}`).toEqual(model.apply(command, entry.term));
      });
      expectMatchesModel(machine, model, label);
    }
    for (const revision of model.revisions(0)) {
      expect(readEvents(machine, revision), `seed ${seed}`).toEqual(model.eventsOf(revision));
      const all = range('\0', '\0', { revision, sortTarget: 'mod', sortOrder: 'descend' });
      expect(toModelOutcome({ ok: true, revision, result: machine.range(all) as never })).toEqual({
        result: model.range(all),
        revision,
      });
    }
  });

  it.each(seeds)('has the same state after replay and after restarts from the backend, seed %i', (seed) => {
    const prng = new Prng(seed, 'restart');
    const machine = new StateMachine();
    const backend = new FakeBackend();
    const log: Entry[] = [];
    const digests: string[] = [machine.digest()];
    // Restarted machines apply the same entries as the original and must have the same outcomes.
    let restarted: StateMachine[] = [];
    for (const { entry, applied } of randomLog(prng, machine, 150)) {
      const label = `seed ${seed}, entry ${entry.index}`;
      log.push(entry);
      digests.push(machine.digest());
      for (const other of restarted) {
        expect(other.apply(entry), label).toEqual(applied);
        expect(other.digestAtIndex(), label).toEqual(machine.digestAtIndex());
        expect(readEvents(other, other.revision), label).toEqual(readEvents(machine, machine.revision));
        expect(other.sizeBytes, label).toBe(machine.sizeBytes);
        expect(runToCompletion(other.hashKv(0)), label).toEqual(runToCompletion(machine.hashKv(0)));
      }
      if (prng.chance(0.2)) {
        const batch = machine.takeBackendBatch();
        expect(batch?.appliedIndex, label).toBe(entry.index);
        if (batch !== undefined) backend.write(batch);
        expect(machine.takeBackendBatch(), label).toBeUndefined();
        expect(machine.pendingBackendBytes, label).toBe(0);
        const loaded = backend.load();
        expect(loaded.digestAtIndex(), label).toEqual({ index: entry.index, digest: digests[entry.index] });
        restarted = [...restarted.slice(-2), loaded];
      }
      // Simulate a crash: load the backend and replay the rest of the log.
      if (prng.chance(0.1) && backend.size > 0) {
        const recovered = backend.load();
        for (const again of log.slice(recovered.appliedIndex)) {
          recovered.apply(again);
          expect(recovered.digest(), label).toBe(digests[again.index]);
        }
        expect(recovered.leases(), label).toEqual(machine.leases());
      }
    }
    const replayed = new StateMachine();
    for (const entry of log) {
      replayed.apply(entry);
      expect(replayed.digest(), `seed ${seed}, entry ${entry.index}`).toBe(digests[entry.index]);
    }
    // The replayed machine's records must equal the original's byte for byte.
    const [a, b] = [new FakeBackend(), new FakeBackend()];
    const whole = replayed.takeBackendBatch();
    if (whole !== undefined) a.write(whole);
    const last = machine.takeBackendBatch();
    if (last !== undefined) backend.write(last);
    b.write({ ops: backend.records(), appliedIndex: machine.appliedIndex });
    expect(a.records()).toEqual(b.records());
  });
}
