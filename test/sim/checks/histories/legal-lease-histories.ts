/** Lease histories that look suspicious but are legal. */
import type { Command } from '../../../../src/core/store/commands/command.ts';
import { put } from '../../../core/state/support/commands.ts';
import { type HistoryCase, Scenario } from './scenario.ts';

const id = 7n;

/** Lease 7 of 10 s is granted at 1 ms; `b` and `a` are attached to it. */
function withLease(): Scenario {
  const scenario = new Scenario();
  scenario.execute({ type: 'grant', id, ttlMs: 10_000 }, 0);
  scenario.execute(put('b', '1', { lease: id }), 10);
  scenario.execute(put('a', '2', { lease: id }), 20);
  return scenario;
}

function expire(scenario: Scenario): Command {
  return { type: 'expire', term: scenario.term, leases: [{ id, stamp: scenario.stampOf(id) }] };
}

function checkpoint(scenario: Scenario, remainingMs: number): Command {
  return { type: 'checkpoint', term: scenario.term, leases: [{ id, stamp: scenario.stampOf(id), remainingMs }] };
}

export const legalLeaseHistories: readonly HistoryCase[] = [
  {
    name: 'expiry exactly at its bound',
    expected: 'legal',
    run: () => {
      const scenario = withLease();
      scenario.keepAlive(id, 5_000, 5_002, 10_000);
      scenario.log(15_000, expire(scenario));
      scenario.end();
    },
  },
  {
    name: 'an acknowledgement is delivered after a revoke',
    expected: 'legal',
    run: () => {
      const scenario = withLease();
      const renewal = scenario.send({ type: 'keepAlive', id }, 30);
      scenario.execute({ type: 'revoke', id }, 40);
      const reply = { type: 'alive', grantedMs: 10_000, remainingMs: 10_000 } as const;
      scenario.respond(renewal, 90, { type: 'lease', revision: 0, response: reply });
      scenario.end();
    },
  },
  {
    name: 'an acknowledgement is delivered after the renewed TTL has expired',
    expected: 'legal',
    run: () => {
      const scenario = withLease();
      const renewal = scenario.send({ type: 'keepAlive', id }, 1_000);
      scenario.log(11_000, expire(scenario));
      const reply = { type: 'alive', grantedMs: 10_000, remainingMs: 10_000 } as const;
      scenario.respond(renewal, 11_500, { type: 'lease', revision: 0, response: reply });
      scenario.end();
    },
  },
  {
    name: 'an id is regranted with a shorter TTL',
    expected: 'legal',
    run: () => {
      const scenario = withLease();
      scenario.keepAlive(id, 25, 27, 10_000);
      scenario.execute({ type: 'revoke', id }, 30);
      scenario.execute({ type: 'grant', id, ttlMs: 1_000 }, 40);
      scenario.keepAlive(id, 50, 52, 1_000);
      scenario.log(1_050, expire(scenario));
      scenario.end();
    },
  },
  {
    name: 'a keep-alive overlaps a revoke and a regrant',
    expected: 'legal',
    run: () => {
      const scenario = withLease();
      const renewal = scenario.send({ type: 'keepAlive', id }, 30);
      scenario.execute({ type: 'revoke', id }, 31);
      scenario.execute({ type: 'grant', id, ttlMs: 10_000 }, 35);
      const reply = { type: 'alive', grantedMs: 10_000, remainingMs: 10_000 } as const;
      scenario.respond(renewal, 40, { type: 'lease', revision: 0, response: reply });
      // The renewal may have applied to the first incarnation, so only the grant bounds the second.
      scenario.log(10_036, expire(scenario));
      scenario.end();
    },
  },
  {
    name: 'a keep-alive gets "not found" while a grant or revoke is in flight',
    expected: 'legal',
    run: () => {
      const scenario = new Scenario();
      const early = scenario.send({ type: 'keepAlive', id }, 0);
      scenario.execute({ type: 'grant', id, ttlMs: 10_000 }, 1);
      scenario.respond(early, 5, { type: 'lease', revision: 0, response: { type: 'gone' } });
      const late = scenario.send({ type: 'keepAlive', id }, 10);
      scenario.execute({ type: 'revoke', id }, 11);
      scenario.respond(late, 15, { type: 'lease', revision: 0, response: { type: 'gone' } });
      scenario.end();
      scenario.search();
    },
  },
  {
    name: 'a stale expire of a regranted lease is ignored',
    expected: 'legal',
    run: () => {
      const scenario = withLease();
      const old = expire(scenario);
      scenario.execute({ type: 'revoke', id }, 30);
      scenario.execute({ type: 'grant', id, ttlMs: 10_000 }, 40);
      scenario.log(50, old);
      scenario.keepAlive(id, 60, 62, 10_000);
      scenario.end();
    },
  },
  {
    name: 'an expire from an older term is ignored',
    expected: 'legal',
    run: () => {
      const scenario = withLease();
      const old = expire(scenario);
      scenario.term = 2;
      scenario.log(30, old);
      scenario.end();
    },
  },
  {
    name: 'checkpoints decrease, and a larger one follows a clear',
    expected: 'legal',
    run: () => {
      const scenario = withLease();
      scenario.log(5_000, checkpoint(scenario, 5_000));
      scenario.log(6_000, checkpoint(scenario, 4_000));
      scenario.log(7_000, { type: 'clear', term: 1, leases: [{ id, stamp: scenario.stampOf(id) }] });
      scenario.keepAlive(id, 6_990, 7_010, 10_000);
      scenario.log(12_000, checkpoint(scenario, 5_000));
      scenario.log(16_990, expire(scenario));
      scenario.end();
    },
  },
  {
    name: 'revoking a lease without keys creates no revision, and a second revoke changes nothing',
    expected: 'legal',
    run: () => {
      const scenario = new Scenario();
      scenario.execute({ type: 'grant', id, ttlMs: 1_000 }, 0);
      scenario.execute({ type: 'revoke', id }, 10);
      scenario.execute({ type: 'revoke', id }, 20);
      scenario.end();
      scenario.search();
    },
  },
  {
    name: 'a key moves to another lease and outlives the first',
    expected: 'legal',
    run: () => {
      const scenario = withLease();
      scenario.execute({ type: 'grant', id: 8n, ttlMs: 60_000 }, 30);
      scenario.execute(put('a', '3', { lease: 8n }), 40);
      scenario.log(10_010, expire(scenario));
      scenario.read('a', 10_020, 10_021);
      scenario.read('b', 10_030, 10_031);
      scenario.end();
    },
  },
  {
    name: 'a grant with an unknown outcome takes effect and expires on time',
    expected: 'legal',
    run: () => {
      const scenario = new Scenario();
      const call = scenario.write({ type: 'grant', id, ttlMs: 1_000 }, 0);
      scenario.lose(call, 5);
      scenario.log(9, call);
      scenario.keepAlive(id, 20, 22, 1_000);
      scenario.log(1_020, expire(scenario));
      scenario.keepAlive(id, 1_030, 1_032, 'gone');
      scenario.end();
    },
  },
  {
    name: 'one entry grants, revokes and regrants an id, which then expires',
    expected: 'legal',
    run: () => {
      const scenario = new Scenario();
      const commands = [{ type: 'grant', id, ttlMs: 60_000 } as const, { type: 'revoke', id } as const];
      const calls = [...commands, { type: 'grant', id, ttlMs: 1_000 } as const].map((command) =>
        scenario.write(command, 0),
      );
      scenario.log(1, ...calls);
      for (const call of calls) scenario.respond(call, 2);
      scenario.log(1_001, expire(scenario));
      // This grant succeeds only if the second incarnation has expired.
      scenario.execute({ type: 'grant', id, ttlMs: 1_000 }, 1_010);
      scenario.end();
    },
  },
  {
    name: 'two renewals are acknowledged out of order, and the later one counts',
    expected: 'legal',
    run: () => {
      const scenario = withLease();
      const first = scenario.send({ type: 'keepAlive', id }, 1_000);
      scenario.keepAlive(id, 2_000, 2_002, 10_000);
      const reply = { type: 'alive', grantedMs: 10_000, remainingMs: 10_000 } as const;
      scenario.respond(first, 2_500, { type: 'lease', revision: 0, response: reply });
      scenario.timeToLive(id, 3_000, 3_002, 10_000, 8_999);
      scenario.log(12_000, expire(scenario));
      scenario.end();
    },
  },
];
