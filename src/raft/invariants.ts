/**
 * Checks the Raft state at every `takeReady`, also in production. A failure indicates a bug: the process exits and recovers from its log.
 * Only what a single member can observe is checked. Invariants (docs/internals/invariants.md): R1, R6, R7, R8, R9, R14, R15.
 */
import { assert } from '../base/assert.ts';
import type { Core } from './core.ts';
import { isVoter } from './quorum.ts';

export function assertInvariants(core: Core): void {
  const { log } = core;
  assert(core.commit <= log.lastIndex, 'R7: commit is beyond the log');
  assert(core.applying <= core.commit, 'R7: applied is ahead of commit');
  assert(core.applying <= log.persisted, 'S1: applied an entry that is not durable');
  assert(core.needsSnapshot || core.applying >= log.base.index, 'R11: the log begins above the applied index');
  assert(log.persisted <= log.written && log.written <= log.lastIndex, 'R6: persisted <= written <= last');
  assert(log.lastTerm <= core.term, 'R3: an entry of a future term');
  assert((core.role === 'leader') === (core.leadership !== undefined), 'R1: role and leadership state disagree');
  assert((core.role === 'leader') === (core.leader === core.id), 'R1: role and leader id disagree');
  if (core.leadership === undefined) return;
  assert(
    isVoter(core.configuration, core.id) && !core.needsSnapshot,
    'R10: the leader must be a voter with valid state',
  );
  assert(
    log.term(core.leadership.termStart) === core.term || core.leadership.termStart <= log.base.index,
    'R8: own-term entry',
  );
  const { voters, learners } = core.configuration;
  assert(
    core.leadership.followers.size === voters.length + learners.length - 1,
    'R15: followers of an old configuration',
  );
  for (const progress of core.leadership.followers.values()) {
    assert(progress.next > progress.match, 'R9: next > match');
    assert(progress.match <= log.lastIndex, 'R9: match is beyond the log');
    assert(progress.next <= log.lastIndex + 1, 'R9: next is beyond the log');
  }
}
