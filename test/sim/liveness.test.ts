/** Tests the liveness checks themselves. */
import { expect, test } from 'vitest';
import { awaitLeader } from './liveness.ts';

test('V1: a leader counts as serving only while no member of the core has a later term', () => {
  const sim = { electionTimeoutMs: 1_000, runUntil: (done) => done() };
  const member = (role, term) => ({ node: { raft: { role, term, ownTermCommitted: true } } });
  expect(() => awaitLeader(sim, [member('leader', 2), member('follower', 2)])).not.toThrow();
  expect(() => awaitLeader(sim, [member('leader', 2), member('follower', 3)])).toThrow('V1: no leader');
});
