/** Planted bugs in membership changes. */
import { edit, type Mutant } from '../mutant.ts';

const leader = 'src/core/raft/leader.ts';
const join = 'src/core/node/join.ts';
const quorum = 'src/core/raft/quorum.ts';

export const membershipMutants: readonly Mutant[] = [
  {
    id: 'M13',
    what: 'a leader changes the members before an entry of its own term is committed',
    edits: [edit(leader, 'return raft.ownTermCommitted && raft.conf', "return raft.role === 'leader' && raft.conf")],
    caughtBy: ['R15', 'R4', 'R5', 'R7', 'S1'],
    searches: ['changes'],
  },
  {
    id: 'M14',
    what: 'a learner counts when entries are committed',
    edits: [
      edit(
        quorum,
        'const matches = configuration.voters.map(matchOf).sort((a, b) => b - a);',
        'const matches = [...configuration.voters, ...configuration.learners].map(matchOf).sort((a, b) => b - a);',
      ),
    ],
    caughtBy: ['R7', 'R4', 'R5', 'S1', 'V1'],
    searches: ['changes'],
  },
  {
    id: 'M57',
    what: 'a leader changes the members again before the last change is committed',
    edits: [
      edit(
        leader,
        'raft.ownTermCommitted && raft.configurations.latestIndex <= raft.commit;',
        'raft.ownTermCommitted;',
      ),
    ],
    caughtBy: ['R15', 'R4', 'R5', 'R7', 'S1'],
    searches: ['changes'],
  },
  {
    id: 'M58',
    what: 'a configuration stays active after its entry is truncated',
    edits: [edit('src/core/raft/raft-state.ts', '      this.configurations.truncateFrom(first.index);\n', '')],
    caughtBy: ['R10', 'R15', 'R16', 'R1', 'R4', 'R5', 'R7', 'S1', 'V1'],
    searches: ['changes'],
  },
  {
    id: 'M66',
    what: 'a new leader assumes that dead members are healthy and removes a live one',
    edits: [edit('src/core/raft/status.ts', 'progress.hasResponded && canTakeOver', 'canTakeOver')],
    caughtBy: ['V1'],
    searches: ['scenario:removal-after-election'],
  },
  {
    id: 'M53',
    what: 'a leader keeps the followers that it had when it was elected',
    edits: [
      edit(leader, "  if (kind === 'configuration') switchToConfig(raft, leadership, before);\n", ''),
      edit(
        'src/core/raft/invariants.ts',
        'raft.leadership.followers.size === voters.length + learners.length - 1',
        'voters.length + learners.length > 0',
      ),
    ],
    caughtBy: ['V1', 'V12', 'R7'],
    searches: ['changes'],
    without: 'the assertion that the followers match the configuration',
  },
  {
    id: 'M50',
    what: 'a learner is promoted based on entries that it lost with its data directory',
    edits: [
      edit(
        'src/transport/peer/handshake/validate.ts',
        "if (boot > 0 && !hasForked && local.compareBoot(member, boot, token) !== 'older')",
        "if (boot === 1 || (boot > 0 && !hasForked && local.compareBoot(member, boot, token) !== 'older'))",
      ),
      edit(
        'src/core/raft/follower.ts',
        'term, round: 0, needsSnapshot: true });',
        'term, round: 0, needsSnapshot: raft.needsSnapshot });',
      ),
    ],
    caughtBy: ['R16'],
    searches: ['scenario:empty-learner'],
    without: 'the response to a heartbeat that commits more than the log holds',
  },
  {
    id: 'M51',
    what: 'a voter restarts with an empty directory',
    edits: [
      edit(
        join,
        'mayStartEmpty: !membership.configuration.voters.includes(self.id)',
        'mayStartEmpty: self.id !== undefined',
      ),
    ],
    caughtBy: ['R16'],
    searches: ['scenario:empty-voter', 'sim:members'],
  },
  {
    id: 'M52',
    what: 'a joining member trusts a member list read without a quorum',
    edits: [
      edit(
        join,
        "type === 'reached' ? node.machine.configuration : undefined",
        "type === 'reached' ? node.machine.configuration : node.machine.configuration",
      ),
    ],
    caughtBy: ['R16', 'R4'],
    searches: ['scenario:join-through-stale-member'],
  },
];
