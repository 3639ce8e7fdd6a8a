/**
 * Checks the Raft state at every `takeReady`, also in production. A failure indicates a bug: the process exits and
 * recovers from its log. Only what a single member can observe is checked.
 * Invariants: R1 (one leader per term), R3 (log matching), R6 (persist before sending), R7 (committed entries are
 * durable), R8 (only entries of the current term are counted), R9 (replication never regresses), R10 (quorums use the
 * latest configuration), R11 (atomic snapshot installation), R15 (one voter change at a time), S1 (acknowledged writes
 * survive power loss).
 */
import { assert } from '../../base/assert.ts';
import { isVoter } from './quorum.ts';
import type { RaftState } from './raft-state.ts';

export function assertInvariants(raft: RaftState): void {
  const { log } = raft;
  const { lastIndex, written, persisted } = log;
  assert(raft.commit <= lastIndex, 'R7: the commit index must be within the log');
  assert(raft.applying <= raft.commit, 'R7: applied entries must be committed');
  assert(raft.applying <= persisted, 'S1: applied entries must be durable');
  assert(raft.needsSnapshot || raft.applying >= log.base.index, 'R11: the log must hold all unapplied entries');
  assert(persisted <= written && written <= lastIndex, 'R6: persisted <= written <= last must hold');
  assert(log.lastTerm <= raft.term, 'R3: an entry must not be of a future term');
  assert((raft.role === 'leader') === (raft.leadership !== undefined), 'R1: role and leadership state must agree');
  assert((raft.role === 'leader') === (raft.leader === raft.id), 'R1: role and leader id must agree');
  if (raft.leadership === undefined) return;
  assert(
    isVoter(raft.configuration, raft.id) && !raft.needsSnapshot,
    'R10: the leader must be a voter with valid state',
  );
  assert(
    log.term(raft.leadership.termStart) === raft.term || raft.leadership.termStart <= log.base.index,
    'R8: a leader must have an entry of its own term',
  );
  const { voters, learners } = raft.configuration;
  assert(
    raft.leadership.followers.size === voters.length + learners.length - 1,
    'R15: the followers must be those of the latest configuration',
  );
  for (const { match, next } of raft.leadership.followers.values()) {
    assert(next > match, 'R9: next must be above match');
    assert(match <= lastIndex, 'R9: match must be within the log');
    assert(next <= lastIndex + 1, 'R9: next must be at most one past the end of the log');
  }
}
