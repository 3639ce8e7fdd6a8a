/** Illegal key-value histories: K1 to K6, S1, D1, R11. */
import { compare, put, range, txn } from '../../../core/state/support/commands.ts';
import { type HistoryCase, Scenario, withOverrides } from './scenario.ts';

/** `a` is 1 at revision 2 and 2 at revision 3. */
function twoValues(): Scenario {
  const scenario = new Scenario();
  scenario.execute(put('a', '1'), 0);
  scenario.execute(put('a', '2'), 10);
  return scenario;
}

export const badKeyHistories: readonly HistoryCase[] = [
  {
    name: 'stale read',
    expected: 'K1',
    run: () => {
      const scenario = twoValues();
      scenario.read('a', 20, 21, 2);
      scenario.end();
    },
  },
  {
    name: 'stale read, found by search alone',
    expected: 'K1',
    run: () => {
      const scenario = twoValues();
      scenario.read('a', 20, 21, 2);
      scenario.search();
    },
  },
  {
    name: 'a read is older than an earlier read while the write is in flight',
    expected: 'K1',
    run: () => {
      const scenario = new Scenario();
      scenario.execute(put('a', '1'), 0);
      const open = scenario.write(put('a', '2'), 10);
      scenario.log(11, open);
      scenario.read('a', 12, 13);
      scenario.read('a', 14, 15, 2);
      scenario.respond(open, 16);
      scenario.search();
    },
  },
  {
    name: 'lost update: acknowledged, and not in the log',
    expected: 'S1',
    run: () => {
      const scenario = new Scenario();
      const result = { type: 'put', prevKv: undefined } as const;
      scenario.respond(scenario.write(put('a', '1'), 0), 2, {
        type: 'outcome',
        outcome: { ok: true, revision: 2, result },
      });
      scenario.end();
    },
  },
  {
    name: 'lost update, found by search: two compare-and-sets of one version succeed',
    expected: 'K1',
    run: () => {
      const scenario = new Scenario();
      scenario.execute(put('a', '1'), 0);
      for (const value of ['2', '3']) {
        const cas = scenario.write(txn([compare('a', 'version', 'equal', 1)], [put('a', value)]), 10);
        const result = { type: 'txn', succeeded: true, responses: [{ type: 'put', prevKv: undefined }] } as const;
        scenario.respond(cas, 12, { type: 'outcome', outcome: { ok: true, revision: 3, result } });
      }
      scenario.search();
    },
  },
  {
    name: 'two writes return the same revision',
    expected: 'K2',
    run: () => {
      const scenario = new Scenario();
      scenario.execute(put('a', '1'), 0);
      const second = scenario.write(put('a', '2'), 10);
      const [outcome] = scenario.log(11, second);
      if (outcome !== undefined) {
        scenario.respond(second, 12, { type: 'outcome', outcome: { ...outcome, revision: 2 } });
      }
      scenario.end();
    },
  },
  {
    name: 'a write does not advance the revision',
    expected: 'K2',
    run: () => {
      const scenario = new Scenario();
      scenario.execute(put('a', '1'), 0);
      const { entry, applied } = scenario.applyUnchecked(scenario.write(put('a', '2'), 10));
      scenario.state.booted(1n);
      scenario.report(11, entry, applied, withOverrides(scenario.machine, { revision: 2 }));
    },
  },
  {
    name: 'a txn reports the wrong branch',
    expected: 'K1',
    run: () => {
      const scenario = new Scenario();
      const call = scenario.write(txn([compare('a', 'version', 'greater', 0)], [put('a', '1')]), 0);
      scenario.log(1, call);
      const reported = { ok: true, revision: 1, result: { type: 'txn', succeeded: true, responses: [] } } as const;
      scenario.respond(call, 2, { type: 'outcome', outcome: reported });
      scenario.end();
    },
  },
  {
    name: 'a read returns uncommitted data',
    expected: 'K4',
    run: () => {
      const scenario = new Scenario();
      const open = scenario.write(put('a', '1'), 0);
      const { entry, applied } = scenario.applyUnchecked(open);
      scenario.read('a', 1, 2);
      scenario.report(5, entry, applied);
      scenario.respond(open, 6);
      scenario.end();
    },
  },
  {
    name: 'acknowledged before it is applied anywhere',
    expected: 'K4',
    run: () => {
      const scenario = new Scenario();
      const call = scenario.write(put('a', '1'), 0);
      const { entry, applied } = scenario.applyUnchecked(call);
      scenario.respond(call, 2);
      scenario.report(5, entry, applied);
      scenario.end();
    },
  },
  {
    name: 'a write takes effect after a definite failure',
    expected: 'K3',
    run: () => {
      const scenario = new Scenario();
      const call = scenario.write(put('a', '1'), 0);
      scenario.respond(call, 2, { type: 'unavailable', reason: 'noLeader' });
      scenario.log(5, call);
      scenario.end();
    },
  },
  {
    name: 'an unknown write takes effect twice',
    expected: 'K3',
    run: () => {
      const scenario = new Scenario();
      const call = scenario.write(put('a', '1'), 0);
      scenario.lose(call, 2);
      scenario.log(5, call);
      scenario.log(6, call);
      scenario.end();
    },
  },
  {
    name: 'one command appears in two entries',
    expected: 'K3',
    run: () => {
      const scenario = new Scenario();
      const { entry, applied } = scenario.applyUnchecked(scenario.write(put('a', '1'), 0));
      scenario.report(1, entry, applied);
      const again = { ...entry, index: 2 };
      scenario.report(2, again, scenario.machine.apply(again));
    },
  },
  {
    name: 'a serializable read returns a state that never existed',
    expected: 'K5',
    run: () => {
      const scenario = twoValues();
      const call = scenario.send({ type: 'range', range: range('a'), serializable: true }, 20);
      scenario.respond(call, 21, { ...scenario.readResult('a'), revision: 2 });
      scenario.end();
    },
  },
  {
    name: 'a read at a future revision succeeds',
    expected: 'K6',
    run: () => {
      const scenario = twoValues();
      const call = scenario.send({ type: 'range', range: range('a', '', { revision: 9 }), serializable: false }, 20);
      scenario.respond(call, 21, scenario.readResult('a'));
      scenario.end();
    },
  },
  {
    name: 'two members have different digests at one index',
    expected: 'D1',
    run: () => {
      const scenario = new Scenario();
      const { entry, applied } = scenario.applyUnchecked(scenario.write(put('a', '1'), 0));
      scenario.report(1, entry, applied);
      const other = withOverrides(scenario.machine, { digest: () => 'another' });
      scenario.state.appliedOn({ id: 2n, machine: other }, entry, applied, 2, 1n);
    },
  },
  {
    name: 'a snapshot lowers the applied index',
    expected: 'R11',
    run: () => twoValues().state.restored({ id: 1n, machine: new Scenario().machine }),
  },
  {
    name: 'the state differs after a restart',
    expected: 'D3',
    run: () => {
      const scenario = twoValues();
      scenario.state.booted(1n);
      scenario.state.restored({ id: 1n, machine: withOverrides(scenario.machine, { keyCount: 0 }) });
    },
  },
];
