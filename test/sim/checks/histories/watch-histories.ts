/** Legal and illegal watch histories: W1 to W12. */
import { bytes, del, put, txn } from '../../../core/state/support/commands.ts';
import { type HistoryCase, Scenario } from './scenario.ts';

/** `a` at revisions 2 and 3, `a` and `b` at 4, `x` at 5, `b` deleted at 6. */
function writeChanges(scenario = new Scenario()): Scenario {
  scenario.execute(put('a', '1'), 0);
  scenario.execute(put('a', '2'), 10);
  scenario.execute(txn([], [put('a', '3'), put('b', '1')]), 20);
  scenario.execute(put('x', '1'), 30);
  scenario.execute(del('b'), 40);
  return scenario;
}

function bad(name: string, expected: string, run: (scenario: Scenario) => void): HistoryCase {
  return { name, expected, run: () => run(new Scenario()) };
}

export const badWatchHistories: readonly HistoryCase[] = [
  bad('an event is duplicated', 'W2', (scenario) => {
    const watch = scenario.watch('a', 'c');
    writeChanges(scenario);
    scenario.deliver(watch, scenario.events(false, 2, 2));
  }),
  bad('an event is missing', 'W3', (scenario) => {
    const watch = scenario.watch('a', 'c');
    writeChanges(scenario);
    scenario.deliver(watch, scenario.events(false, 2, 4));
  }),
  bad('the last event is never delivered', 'W3', (scenario) => {
    const watch = scenario.watch('a', 'c');
    writeChanges(scenario);
    scenario.deliver(watch, scenario.events(false, 2, 3, 4));
    scenario.watchChecks.complete(watch, 6);
  }),
  bad('events are reordered', 'W1', (scenario) => {
    const watch = scenario.watch('a', 'c');
    writeChanges(scenario);
    scenario.deliver(watch, scenario.events(false, 3, 2));
  }),
  bad('a revision is split', 'W4', (scenario) => {
    const watch = scenario.watch('a', 'c');
    writeChanges(scenario);
    scenario.deliver(watch, scenario.events(false, 2, 3, 4).slice(0, 3));
  }),
  bad('progress is ahead of the delivered events', 'W6', (scenario) => {
    const watch = scenario.watch('a', 'c');
    writeChanges(scenario);
    scenario.deliver(watch, scenario.events(false, 2), 3);
  }),
  bad('progress is ahead of the applied revision', 'W6', (scenario) => {
    const watch = scenario.watch('q', '');
    writeChanges(scenario);
    scenario.deliver(watch, [], 7);
  }),
  bad('an event outside the range', 'W7', (scenario) => {
    const watch = scenario.watch('a', 'c');
    writeChanges(scenario);
    scenario.deliver(watch, scenario.events(false, 2, 3, 4, 5));
  }),
  bad('an event that was filtered out', 'W7', (scenario) => {
    const watch = scenario.watch('a', 'c', { noDelete: true });
    writeChanges(scenario);
    scenario.deliver(watch, scenario.events(false, 2, 3, 4, 6));
  }),
  bad('prev_kv is from the wrong revision', 'W8', (scenario) => {
    const watch = scenario.watch('a', '', { prevKv: true });
    writeChanges(scenario);
    const [event, other] = scenario.events(true, 3, 2);
    if (event !== undefined) {
      scenario.deliver(watch, [...scenario.events(true, 2), { ...event, prevKv: other?.prevKv }]);
    }
  }),
  bad('an event has the wrong value', 'W8', (scenario) => {
    const watch = scenario.watch('a', '');
    writeChanges(scenario);
    const [event] = scenario.events(false, 2);
    if (event !== undefined) scenario.deliver(watch, [{ ...event, kv: { ...event.kv, value: bytes('9') } }]);
  }),
  bad('a watch is reported as compacted without any compaction', 'W9', (scenario) => {
    writeChanges(scenario);
    scenario.watchChecks.ended({ ...scenario.watch('a', 'c', { startRevision: 2 }), compactRevision: 4 });
  }),
  bad('an event precedes the start revision', 'W10', (scenario) => {
    writeChanges(scenario);
    scenario.deliver(scenario.watch('a', 'c', { startRevision: 3 }), scenario.events(false, 2, 3));
  }),
  bad('an unapplied event is delivered', 'W10', (scenario) => {
    const watch = scenario.watch('a', 'c');
    writeChanges(scenario);
    const [event] = scenario.events(false, 2);
    if (event !== undefined) scenario.deliver(watch, [{ ...event, kv: { ...event.kv, modRevision: 9 } }]);
  }),
  bad('a batch exceeds the size limit', 'W12', (scenario) => {
    const watch = scenario.watch('a', '');
    for (let i = 0; i < 3; i++) scenario.execute(put('a', 'v'.repeat(4_000)), i * 10);
    scenario.deliver(watch, scenario.events(false, 2, 3, 4));
  }),
  bad('a resumed watch repeats an event', 'W2', (scenario) => {
    const watch = scenario.watch('a', 'c');
    writeChanges(scenario);
    scenario.deliver(watch, scenario.events(false, 2, 3));
    watch.connections.push({ member: 1, atMs: 50, startRevision: 4, firstEvent: 2, compactRevision: -1 });
    scenario.deliver(watch, scenario.events(false, 3, 4));
  }),
  bad('an up-to-date member does not deliver the last change', 'W11', (scenario) => {
    const watch = scenario.watch('a', 'c');
    writeChanges(scenario);
    scenario.deliver(watch, scenario.events(false, 2, 3));
    scenario.watchChecks.due(watch, 6);
  }),
  bad('a resumed watch skips a revision', 'W3', (scenario) => {
    const watch = scenario.watch('a', 'c');
    writeChanges(scenario);
    scenario.deliver(watch, scenario.events(false, 2));
    watch.connections.push({ member: 1, atMs: 50, startRevision: 3, firstEvent: 1, compactRevision: -1 });
    scenario.deliver(watch, scenario.events(false, 4));
  }),
];

export const legalWatchHistories: readonly HistoryCase[] = [
  {
    name: 'a watch moves across three members, one of them lagging, without a gap',
    expected: 'legal',
    run: () => {
      const scenario = new Scenario();
      const watch = scenario.watch('a', 'c', { prevKv: true });
      writeChanges(scenario);
      scenario.deliver(watch, scenario.events(true, 2, 3));
      watch.connections.push({ member: 1, atMs: 50, startRevision: 4, firstEvent: 2, compactRevision: -1 });
      // This member is behind the client, so it delivers nothing.
      scenario.watchChecks.watched(watch, [], 2);
      watch.connections.push({ member: 2, atMs: 60, startRevision: 4, firstEvent: 2, compactRevision: -1 });
      scenario.deliver(watch, scenario.events(true, 4), 5);
      scenario.deliver(watch, scenario.events(true, 6));
      scenario.watchChecks.due(watch, 6);
      scenario.watchChecks.complete(watch, 6);
    },
  },
  {
    name: 'a filtered watch with a future start skips unrelated revisions',
    expected: 'legal',
    run: () => {
      const scenario = new Scenario();
      const watch = scenario.watch('b', '', { startRevision: 5, noPut: true });
      writeChanges(scenario);
      scenario.deliver(watch, [], 4);
      scenario.deliver(watch, scenario.events(false, 6));
      scenario.watchChecks.complete(watch, 6);
      scenario.watchChecks.ended(watch);
    },
  },
  {
    name: 'a single revision may exceed the batch limit',
    expected: 'legal',
    run: () => {
      const scenario = new Scenario();
      const watch = scenario.watch('a', '\0');
      scenario.execute(txn([], [put('a', 'v'.repeat(4_000)), put('b', 'v'.repeat(4_000))]), 0);
      scenario.deliver(watch, scenario.events(false, 2));
    },
  },
];
