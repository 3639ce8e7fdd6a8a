/** Legal and illegal histories of reads and watches after a compaction: K6, W8, W9. */
import { put, range } from '../../../core/state/support/commands.ts';
import type { CallResult, ClientCall } from '../../history.ts';
import { type HistoryCase, Scenario } from './scenario.ts';

const compact = (revision: number) => ({ type: 'compact', revision }) as const;

/** `a` is 1, 2, 3, 4 at the revisions 2 to 5. */
function fourValues(): Scenario {
  const scenario = new Scenario();
  for (const value of [1, 2, 3, 4]) scenario.execute(put('a', `${value}`), value * 10);
  return scenario;
}

/** A read of `a` at an old revision. */
function readAt(revision: number, serializable = false): ClientCall {
  return { type: 'range', range: range('a', '', { revision }), serializable };
}

/** Sets the header revision, as an up-to-date member would. */
function withRevision(result: CallResult, revision: number): CallResult {
  return { ...result, revision } as CallResult;
}

const compactedError: CallResult = { type: 'rangeRejected', revision: 5, reason: 'compacted' };

function bad(name: string, expected: string, run: (scenario: Scenario) => void): HistoryCase {
  return { name, expected, run: () => run(fourValues()) };
}

function legal(name: string, run: (scenario: Scenario) => void): HistoryCase {
  return bad(name, 'legal', run);
}

export const badCompactionHistories: readonly HistoryCase[] = [
  bad('a compacted revision is read', 'K6', (scenario) => {
    const result = scenario.readResult('a', 2);
    scenario.execute(compact(4), 50);
    scenario.respond(scenario.send(readAt(2), 60), 61, withRevision(result, 5));
    scenario.end();
  }),
  bad('a read at the compacted revision is rejected', 'K6', (scenario) => {
    scenario.execute(compact(4), 50);
    scenario.respond(scenario.send(readAt(4), 60), 61, compactedError);
    scenario.end();
  }),
  bad('a read is rejected before its revision is compacted', 'K6', (scenario) => {
    scenario.respond(scenario.send(readAt(2), 50), 51, compactedError);
    scenario.execute(compact(4), 60);
    scenario.end();
  }),
  bad('the current revision is rejected as compacted', 'K6', (scenario) => {
    scenario.execute(compact(5), 50);
    scenario.respond(scenario.send(readAt(0), 60), 61, compactedError);
    scenario.end();
  }),
  bad('a watch resumes below the compacted revision without an error', 'W9', (scenario) => {
    const watch = scenario.watch('a', '', { startRevision: 2 });
    scenario.execute(compact(4), 50);
    watch.connections.push({ member: 1, atMs: 60, startRevision: 2, firstEvent: 0, compactRevision: 4 });
    scenario.deliver(watch, scenario.events(false, 4, 5));
  }),
  bad('swept events are silently skipped', 'W3', (scenario) => {
    const watch = scenario.watch('a', '', { startRevision: 2 });
    scenario.execute(compact(4), 50);
    scenario.deliver(watch, scenario.events(false, 4, 5));
  }),
  bad('a valid start revision is reported as compacted', 'W9', (scenario) => {
    scenario.execute(compact(3), 50);
    scenario.watchChecks.ended({ ...scenario.watch('a', '', { startRevision: 3 }), compactRevision: 3 });
  }),
  bad('prev_kv is missing above the compacted revision', 'W8', (scenario) => {
    const watch = scenario.watch('a', '', { startRevision: 4, prevKv: true });
    scenario.execute(compact(4), 50);
    scenario.deliver(watch, scenario.events(false, 4, 5));
  }),
  bad('prev_kv is missing above a compaction in a partly applied entry', 'W8', (scenario) => {
    const watch = scenario.watch('a', '', { startRevision: 4, prevKv: true });
    scenario.watchChecks.watched(watch, scenario.events(false, 4), 5, 3);
  }),
];

export const legalCompactionHistories: readonly HistoryCase[] = [
  legal('a read is in flight while its revision is compacted', (scenario) => {
    const read = scenario.send(readAt(2), 50);
    const result = scenario.readResult('a', 2);
    scenario.execute(compact(4), 51);
    scenario.respond(read, 60, withRevision(result, 5));
    scenario.end();
  }),
  legal('a read is rejected by a compaction that is still in flight', (scenario) => {
    const open = scenario.write(compact(4), 50);
    scenario.log(51, open);
    scenario.respond(scenario.send(readAt(2), 52), 53, compactedError);
    scenario.respond(open, 60);
    scenario.end();
    scenario.search();
  }),
  legal('a serializable read from a member that has not applied a compaction', (scenario) => {
    const result = scenario.readResult('a', 2);
    scenario.execute(compact(4), 50);
    scenario.respond(scenario.send(readAt(2, true), 60), 61, withRevision(result, 5));
    scenario.end();
  }),
  legal('the compacted revision and later ones are read', (scenario) => {
    scenario.execute(compact(4), 50);
    scenario.respond(scenario.send(readAt(4), 60), 61, withRevision(scenario.readResult('a', 4), 5));
    scenario.read('a', 62, 63);
    scenario.end();
  }),
  legal('compacting a compacted or future revision is rejected', (scenario) => {
    scenario.execute(compact(4), 50);
    scenario.execute(compact(4), 60);
    scenario.execute(compact(99), 70);
    scenario.end();
    scenario.search();
  }),
  legal('a watch from the compacted revision gets no prev_kv for it', (scenario) => {
    const watch = scenario.watch('a', '', { startRevision: 4, prevKv: true });
    scenario.execute(compact(4), 50);
    scenario.deliver(watch, scenario.events(true, 4, 5));
    scenario.watchChecks.complete(watch, 5);
  }),
  legal('prev_kv is missing at a compaction in a partly applied entry', (scenario) => {
    const watch = scenario.watch('a', '', { startRevision: 4, prevKv: true });
    scenario.watchChecks.watched(watch, scenario.events(false, 4), 5, 4);
  }),
  legal('a slow watcher is cancelled by a compaction', (scenario) => {
    const watch = scenario.watch('a', '', { startRevision: 2 });
    scenario.deliver(watch, scenario.events(false, 2));
    scenario.execute(compact(4), 50);
    watch.compactRevision = 4;
    scenario.watchChecks.ended(watch);
  }),
];
