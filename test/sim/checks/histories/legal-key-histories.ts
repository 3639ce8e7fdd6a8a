/** Key-value histories that look suspicious but are legal. */
import { StateMachine } from '../../../../src/core/state/state-machine.ts';
import { compare, del, put, range, txn } from '../../../core/state/support/commands.ts';
import { type HistoryCase, Scenario } from './scenario.ts';

/** Runs both the revision check and the linearizability search. */
function checkBoth(scenario: Scenario): void {
  scenario.end();
  scenario.search();
}

export const legalKeyHistories: readonly HistoryCase[] = [
  {
    name: 'an unknown write happened',
    expected: 'legal',
    run: () => {
      const scenario = new Scenario();
      const call = scenario.write(put('a', '1'), 0);
      scenario.log(1, call);
      scenario.lose(call, 2);
      scenario.read('a', 3, 4);
      checkBoth(scenario);
    },
  },
  {
    name: 'an unknown write never happened',
    expected: 'legal',
    run: () => {
      const scenario = new Scenario();
      scenario.lose(scenario.write(put('a', '1'), 0), 2);
      scenario.read('a', 3, 4);
      checkBoth(scenario);
    },
  },
  {
    name: 'an unknown write takes effect late, after a read that does not see it',
    expected: 'legal',
    run: () => {
      const scenario = new Scenario();
      const call = scenario.write(put('a', '1'), 0);
      scenario.lose(call, 2);
      scenario.read('a', 3, 4);
      scenario.log(50, call);
      scenario.read('a', 60, 61);
      checkBoth(scenario);
    },
  },
  {
    name: 'concurrent reads see an in-flight write in any order',
    expected: 'legal',
    run: () => {
      const scenario = new Scenario();
      scenario.execute(put('a', '1'), 0);
      const open = scenario.write(put('a', '2'), 10);
      const slow = scenario.send({ type: 'range', range: range('a'), serializable: false }, 11);
      const quick = scenario.send({ type: 'range', range: range('a'), serializable: false }, 11);
      const before = scenario.readResult('a');
      scenario.log(12, open);
      scenario.respond(quick, 13, scenario.readResult('a'));
      scenario.respond(slow, 14, before);
      scenario.respond(open, 15);
      checkBoth(scenario);
    },
  },
  {
    name: 'a read sees a write before it is acknowledged',
    expected: 'legal',
    run: () => {
      const scenario = new Scenario();
      const open = scenario.write(put('a', '1'), 0);
      scenario.log(1, open);
      scenario.read('a', 2, 3);
      scenario.respond(open, 9);
      checkBoth(scenario);
    },
  },
  {
    name: 'serializable stale read, then a linearizable one',
    expected: 'legal',
    run: () => {
      const scenario = new Scenario();
      scenario.execute(put('a', '1'), 0);
      scenario.execute(put('a', '2'), 10);
      scenario.read('a', 20, 21, 2, true);
      scenario.read('a', 22, 23);
      checkBoth(scenario);
    },
  },
  {
    name: 'of two equal deletes one is unknown, and both happened',
    expected: 'legal',
    run: () => {
      const scenario = new Scenario();
      scenario.execute(put('a', '1'), 0);
      const [one, two] = [scenario.write(del('a'), 10), scenario.write(del('a'), 10)];
      scenario.log(11, one);
      scenario.log(12, two);
      scenario.lose(one, 13);
      scenario.respond(two, 13);
      checkBoth(scenario);
    },
  },
  {
    name: 'no-op writes keep the revision, and other writes in one entry each increment it',
    expected: 'legal',
    run: () => {
      const scenario = new Scenario();
      scenario.execute(del('a'), 0);
      scenario.execute(txn([compare('a', 'version', 'greater', 0)], [put('a', '1')]), 10);
      const commands = [put('a', '1'), put('b', '2'), txn([], [put('a', '3'), del('b')])];
      const calls = commands.map((command) => scenario.write(command, 20));
      scenario.log(21, ...calls);
      for (const call of calls) scenario.respond(call, 22);
      scenario.read('a', 30, 31);
      checkBoth(scenario);
    },
  },
  {
    name: 'a read of a past revision succeeds, and one of a future revision is rejected',
    expected: 'legal',
    run: () => {
      const scenario = new Scenario();
      scenario.execute(put('a', '1'), 0);
      scenario.execute(put('a', '2'), 10);
      const old = scenario.send({ type: 'range', range: range('a', '', { revision: 2 }), serializable: false }, 20);
      scenario.respond(old, 21, { ...scenario.readResult('a', 2), revision: 3 });
      const future = scenario.send({ type: 'range', range: range('a', '', { revision: 4 }), serializable: false }, 20);
      scenario.respond(future, 21, { type: 'rangeRejected', revision: 3, reason: 'futureRevision' });
      checkBoth(scenario);
    },
  },
  {
    name: 'a member replays the log after a crash, and another installs a snapshot',
    expected: 'legal',
    run: () => {
      const scenario = new Scenario();
      const entries = [put('a', '1'), put('b', '2')].map((command) => {
        const { entry, applied } = scenario.applyUnchecked(scenario.write(command, 0));
        scenario.report(1, entry, applied);
        return { entry, applied };
      });
      const again = new StateMachine();
      scenario.state.booted(1n);
      scenario.state.restored({ id: 1n, machine: again });
      for (const { entry } of entries) {
        scenario.state.appliedOn({ id: 1n, machine: again }, entry, again.apply(entry), 9, 1n);
      }
      scenario.state.restored({ id: 2n, machine: new StateMachine() });
      scenario.state.restored({ id: 2n, machine: again });
    },
  },
];
