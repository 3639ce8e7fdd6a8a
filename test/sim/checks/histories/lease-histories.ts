/** Illegal lease histories: L1, L2 and its converse, L5, L6, L8 to L11, L13. */
import type { Command } from '../../../../src/core/store/commands/command.ts';
import type { AppliedCommand } from '../../../../src/core/store/commands/outcome.ts';
import { del, put, txn } from '../../../core/state/support/commands.ts';
import { type HistoryCase, Scenario, withOverrides } from './scenario.ts';

const id = 7n;

/** Lease 7 of 10 s is granted at 1 ms; `b` and `a` are attached to it. */
function withLease(): Scenario {
  const scenario = new Scenario();
  scenario.execute({ type: 'grant', id, ttlMs: 10_000 }, 0);
  scenario.execute(put('b', '1', { lease: id }), 10);
  scenario.execute(put('a', '2', { lease: id }), 20);
  return scenario;
}

function expire(scenario: Scenario, stamp = scenario.stampOf(id)): Command {
  return { type: 'expire', term: scenario.term, leases: [{ id, stamp }] };
}

/** Revokes the lease, and makes the state machine report altered events. */
function revokedWith(change: (keys: readonly { readonly key: string }[]) => readonly unknown[]): void {
  const scenario = withLease();
  const { entry, applied } = scenario.applyUnchecked(scenario.write({ type: 'revoke', id }, 30));
  const { history } = scenario.machine;
  const fake = withOverrides(history, { eventsAt: (revision: number) => change(history.eventsAt(revision)) });
  scenario.state.booted(1n);
  scenario.report(31, entry, applied, withOverrides(scenario.machine, { history: fake }));
}

/** Replaces the outcome of an entry's only command. */
function withOutcome(applied: readonly AppliedCommand[], result: AppliedCommand['outcome']): readonly AppliedCommand[] {
  return applied.map((each) => ({ ...each, outcome: result }));
}

export const badLeaseHistories: readonly HistoryCase[] = [
  {
    name: 'a lease expires 1 ms early after a keep-alive',
    expected: 'L1',
    run: () => {
      const scenario = withLease();
      scenario.keepAlive(id, 5_000, 5_002, 10_000);
      scenario.log(14_999, expire(scenario));
    },
  },
  {
    name: 'an unrenewed lease expires 1 ms early',
    expected: 'L1',
    run: () => {
      const scenario = withLease();
      scenario.log(10_000, expire(scenario));
    },
  },
  {
    name: 'a keep-alive is acknowledged although its lease expired meanwhile',
    expected: 'L1',
    run: () => {
      const scenario = withLease();
      scenario.log(10_100, expire(scenario));
      scenario.keepAlive(id, 10_050, 10_200, 10_000);
    },
  },
  {
    name: 'zombie acknowledgement: sent after the revoke was applied',
    expected: 'L2',
    run: () => {
      const scenario = withLease();
      scenario.execute({ type: 'revoke', id }, 30);
      scenario.keepAlive(id, 40, 42, 10_000);
    },
  },
  {
    name: 'zombie acknowledgement: sent after a put took the last key of the lease of a txn',
    expected: 'L2',
    run: () => {
      const scenario = new Scenario();
      scenario.execute({ ...txn([], [put('a', '1', { lease: id })]), leases: [{ id, ttlMs: 10_000 }] }, 0);
      scenario.execute(put('a', '2'), 30);
      scenario.keepAlive(id, 40, 42, 10_000);
    },
  },
  {
    name: 'a live lease is reported as not found',
    expected: 'L2-mirror',
    run: () => withLease().keepAlive(id, 30, 32, 'gone'),
  },
  {
    name: 'a stale expire removes a regranted lease',
    expected: 'L8',
    run: () => {
      const scenario = withLease();
      const old = expire(scenario);
      scenario.execute({ type: 'revoke', id }, 30);
      scenario.execute({ type: 'grant', id, ttlMs: 10_000 }, 40);
      const { entry, applied } = scenario.applyUnchecked(old);
      const outcome = { ok: true, revision: scenario.machine.revision, result: { type: 'done', touched: 1 } } as const;
      scenario.report(50, entry, withOutcome(applied, outcome));
    },
  },
  {
    name: 'a key is missing from a revoke',
    expected: 'L5',
    run: () => revokedWith((events) => events.slice(1)),
  },
  {
    name: 'a revoke deletes keys out of byte order',
    expected: 'L5',
    run: () => revokedWith((events) => events.toReversed()),
  },
  {
    name: 'a revoke deletes a key too many',
    expected: 'L5',
    run: () => {
      const scenario = withLease();
      scenario.execute(put('c', '3'), 25);
      const { entry, applied } = scenario.applyUnchecked(scenario.write({ type: 'revoke', id }, 30));
      scenario.machine.apply({ ...entry, index: entry.index + 1, kind: 'empty' });
      scenario.state.booted(1n);
      scenario.report(31, entry, applied, withOverrides(scenario.machine, { keyCount: 0 }));
    },
  },
  {
    name: 'a revoke takes a revision for each key',
    expected: 'L5',
    run: () => {
      const scenario = withLease();
      const { entry, applied } = scenario.applyUnchecked(scenario.write({ type: 'revoke', id }, 30));
      const revision = scenario.machine.revision + 1;
      scenario.report(31, entry, withOutcome(applied, { ok: true, revision, result: { type: 'done', touched: 1 } }));
    },
  },
  {
    name: 'a checkpoint grows without a renewal',
    expected: 'L6',
    run: () => {
      const scenario = withLease();
      for (const remainingMs of [4_000, 4_001]) {
        scenario.log(6_000, {
          type: 'checkpoint',
          term: 1,
          leases: [{ id, stamp: scenario.stampOf(id), remainingMs }],
        });
      }
    },
  },
  {
    name: 'a checkpoint decided before a renewal is applied after it',
    expected: 'L6',
    run: () => {
      const scenario = withLease();
      scenario.keepAlive(id, 5_990, 6_010, 10_000);
      scenario.log(6_020, {
        type: 'checkpoint',
        term: 1,
        leases: [{ id, stamp: scenario.stampOf(id), remainingMs: 4_000 }],
      });
    },
  },
  {
    name: 'a renewal is acknowledged without clearing the checkpoint',
    expected: 'L6',
    run: () => {
      const scenario = withLease();
      scenario.log(6_000, {
        type: 'checkpoint',
        term: 1,
        leases: [{ id, stamp: scenario.stampOf(id), remainingMs: 4_000 }],
      });
      scenario.keepAlive(id, 6_010, 6_012, 10_000);
    },
  },
  {
    name: 'an expire of another term takes effect',
    expected: 'L13',
    run: () => {
      const scenario = withLease();
      const old = expire(scenario);
      scenario.term = 2;
      const { entry, applied } = scenario.applyUnchecked(old);
      const outcome = { ok: true, revision: 4, result: { type: 'done', touched: 1 } } as const;
      scenario.report(20_000, entry, withOutcome(applied, outcome));
    },
  },
  {
    name: 'an expire from a non-leader takes effect',
    expected: 'L13',
    run: () => {
      const scenario = withLease();
      const { entry, applied } = scenario.applyUnchecked(expire(scenario));
      const other = applied.map((each) => ({ ...each, origin: { ...each.origin, member: 2n } }));
      scenario.report(20_000, entry, other);
    },
  },
  {
    name: 'a put that names a dead lease succeeds',
    expected: 'L9',
    run: () => {
      const scenario = new Scenario();
      const { entry, applied } = scenario.applyUnchecked(scenario.write(put('a', '1', { lease: id }), 0));
      const outcome = { ok: true, revision: 2, result: { type: 'put', prevKv: undefined } } as const;
      scenario.report(1, entry, withOutcome(applied, outcome));
    },
  },
  {
    name: 'a moved key is still attached to its old lease',
    expected: 'L9',
    run: () => {
      const scenario = withLease();
      const { entry, applied } = scenario.applyUnchecked(scenario.write(put('a', '3'), 30));
      const { lessor } = scenario.machine;
      const fake = withOverrides(lessor, { keysAt: () => [{ key: 'a' }, { key: 'b' }] });
      scenario.state.booted(1n);
      scenario.report(31, entry, applied, withOverrides(scenario.machine, { lessor: fake }));
    },
  },
  {
    name: 'a live id is granted again',
    expected: 'L10',
    run: () => {
      const scenario = withLease();
      const { entry, applied } = scenario.applyUnchecked(scenario.write({ type: 'grant', id, ttlMs: 5_000 }, 30));
      const outcome = { ok: true, revision: 3, result: { type: 'grant', id, ttlMs: 5_000 } } as const;
      scenario.report(31, entry, withOutcome(applied, outcome));
    },
  },
  {
    name: 'a member chooses an id twice',
    expected: 'L10',
    run: () => {
      const scenario = new Scenario();
      for (const atMs of [0, 10]) scenario.write({ type: 'grant', id, ttlMs: 1_000 }, atMs, true);
    },
  },
  {
    name: 'TimeToLive returns more than was granted',
    expected: 'L11',
    run: () => withLease().timeToLive(id, 30, 31, 10_000, 11_100),
  },
  {
    name: 'TimeToLive returns less than a renewal guaranteed',
    expected: 'L11',
    run: () => {
      const scenario = withLease();
      scenario.keepAlive(id, 5_000, 5_002, 10_000);
      scenario.timeToLive(id, 5_010, 5_012, 10_000, 4_900);
    },
  },
  {
    name: 'TimeToLive reports a revoked lease as alive',
    expected: 'L11',
    run: () => {
      const scenario = withLease();
      scenario.execute({ type: 'revoke', id }, 30);
      scenario.execute(del('x'), 40);
      scenario.timeToLive(id, 50, 52, 10_000, 9_000);
    },
  },
];
