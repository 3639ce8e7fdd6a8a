/** Watches, reads and compactions around the revisions that a leader has skipped (W3, W9, K6). */
import { expect, test } from 'vitest';
import { runToCompletion } from '../../../../src/base/steps.ts';
import { StateMachine } from '../../../../src/core/state/state-machine.ts';
import { WatchHub } from '../../../../src/core/state/watch/hub.ts';
import { MachineDriver, put, range } from '../support/commands.ts';

const skip = (revision) => ({ type: 'skip', revision });

function createStore() {
  const driver = new MachineDriver(new StateMachine());
  const hub = new WatchHub(driver.machine.history);
  const apply = (...commands) => {
    driver.entry(...commands);
    hub.advance();
  };
  /** Watches all keys. Returns a function that reads the revisions of the new events, or the rejection. */
  const watch = (startRevision) => {
    const spec = {
      key: Buffer.of(0),
      rangeEnd: Buffer.of(0),
      startRevision,
      noPut: false,
      noDelete: false,
      prevKv: false,
    };
    const watcher = hub.watch(spec, () => {});
    return () => {
      if ('type' in watcher) return watcher;
      const revisions = [];
      while (!hub.isSynced(watcher)) {
        const pulled = hub.pull(watcher, 1);
        if (pulled.type === 'compacted') return pulled;
        // A client resumes from the reported revision, or reads at it.
        expect(driver.machine.history.roundUp(pulled.revision)).toBe(pulled.revision);
        revisions.push(...pulled.events.map(({ kv }) => kv.modRevision));
      }
      return revisions;
    };
  };
  return { machine: driver.machine, apply, watch };
}

const history = [put('a', '2'), skip(1e13), skip(2e13), put('a', 'new')];

test.each([
  [1, [2, 2e13 + 1]],
  [3, [2e13 + 1]],
  [4, { type: 'compacted', compacted: 1e13 }],
  [1e13, [2e13 + 1]],
  [1e13 + 1, [2e13 + 1]],
  [1e13 + 2, { type: 'compacted', compacted: 2e13 }],
])('a watch from %i gives the same, whether it began before or after the skips', (start, expected) => {
  const { apply, watch } = createStore();
  const early = watch(start);
  for (const command of history) apply(command);
  expect([early(), watch(start)()]).toEqual([expected, expected]);
});

test('a read inside a gap is compacted, and one just below a write sees the previous value', () => {
  const { apply, machine } = createStore();
  apply(...history);
  expect(machine.range(range('a', '', { revision: 3 }))).toMatchObject({ reason: 'compacted' });
  expect(runToCompletion(machine.hashKv(3))).toMatchObject({ reason: 'compacted' });
  expect(machine.range(range('\0', '\0', { revision: 2e13, limit: 1 }))).toMatchObject({
    count: 1,
    kvs: [{ modRevision: 2 }],
  });
});

test('a retention of N revisions does not count skipped ones', () => {
  const { apply, machine } = createStore();
  apply(...history);
  expect([1, 2, 3, 4].map((count) => machine.history.subtract(machine.revision, count))).toEqual([2e13, 1e13, 2, 1]);
});
