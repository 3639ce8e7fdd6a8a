/**
 * Bugs in the conditions under which a follower commits by itself, or confirms the leader
 * (docs/internals/follower-commit.md).
 */
import { edit, type Mutant } from '../mutant.ts';

const followerCommit = 'src/core/raft/follower-commit.ts';
const readIndex = 'src/core/raft/read-index.ts';
const leaderTasks = 'src/core/node/leader/leader-tasks.ts';

export const followerCommitMutants: readonly Mutant[] = [
  {
    id: 'FC1',
    what: 'the leader announces entries that are not on its disk',
    edits: [edit(followerCommit, 'Math.min(raft.log.persisted, progress.next - 1)', 'progress.next - 1')],
    caughtBy: ['R6'],
    searches: ['raft'],
  },
  {
    id: 'FC2',
    what: 'a follower commits entries that are not on its disk',
    edits: [edit(followerCommit, 'raft.leaderDurable, raft.log.persisted', 'raft.leaderDurable, raft.log.lastIndex')],
    caughtBy: ['R7'],
    searches: ['raft'],
  },
  {
    id: 'FC3',
    what: 'a follower commits entries that the leader has not announced',
    edits: [edit(followerCommit, 'Math.min(raft.leaderDurable, raft.log.persisted)', 'raft.log.persisted')],
    caughtBy: ['R7'],
    searches: ['raft'],
  },
  {
    id: 'FC4',
    what: 'a follower commits an entry of an older term',
    edits: [edit(followerCommit, ' && raft.log.term(index) === raft.term', '')],
    caughtBy: ['R8'],
    searches: ['scenario:follower-commits'],
  },
  {
    id: 'FC5',
    what: 'an announcement outlives its leader',
    edits: [edit('src/core/raft/raft-state.ts', '    this.leaderDurable = 0;\n', '')],
    caughtBy: ['R7'],
    searches: ['scenario:follower-commits'],
  },
  {
    id: 'FC6',
    what: 'a follower commits although it is no quorum with the leader',
    edits: [edit(followerCommit, '  if (!isQuorumOfTwo(raft.configuration, raft.id, to)) return;\n', '')],
    caughtBy: ['R7'],
    searches: ['raft'],
  },
  {
    id: 'FC7',
    what: 'a learner commits by itself beside three voters',
    edits: [
      edit(followerCommit, '!isQuorumOfTwo(raft.configuration, raft.id, to)', 'raft.configuration.voters.length > 3'),
    ],
    caughtBy: ['R7'],
    searches: ['changes'],
  },
  {
    id: 'FC8',
    what: 'a follower commits a configuration before the leader',
    edits: [edit('src/core/raft/leader.ts', '  leadership.followerCommitBarrier = log.lastIndex;\n', '')],
    caughtBy: ['R15'],
    searches: ['changes'],
  },
  {
    id: 'FC9',
    what: 'a follower acknowledges a disarm before the leader has committed it',
    edits: [
      edit(
        'src/core/node/proposer.ts',
        'if (!followerCommitTypes.has(command.type)) this.#raft.requireLeaderCommit();',
        '',
      ),
    ],
    caughtBy: ['S5'],
    searches: ['scenario:disarm-through-follower'],
  },
  {
    id: 'FC10',
    what: 'the read index ignores what followers may have committed',
    edits: [edit(readIndex, 'Math.max(raft.commit, leadership.announced)', 'raft.commit')],
    caughtBy: ['R12', 'K1', 'L2'],
    searches: ['sim:zones'],
  },
  {
    id: 'FC11',
    what: 'the read index of a round ignores what followers may have committed',
    edits: [edit(readIndex, 'index: currentReadIndex(raft, leadership)', 'index: raft.commit')],
    caughtBy: ['R12', 'L2-mirror'],
    searches: ['scenario:leader-learns-last'],
  },
  {
    id: 'FC12',
    what: 'a forwarded renewal ignores what followers may have committed',
    edits: [edit(leaderTasks, 'boot, query, readIndex)', 'boot, query, readIndex && this.#raft.commit)')],
    caughtBy: ['L2-mirror'],
    searches: ['scenario:leader-learns-last'],
  },
  {
    id: 'FC13',
    what: 'a read keeps waiting for an index that a later leader has dropped',
    edits: [edit('src/core/node/requests/read-barriers.ts', ' || group.term < term', '')],
    caughtBy: ['V3'],
    searches: ['scenario:read-index-is-replaced'],
  },
  {
    id: 'FC14',
    what: 'a forwarded renewal confirms the leader although the two members are no quorum',
    edits: [
      edit(
        leaderTasks,
        'this.#raft.readIndexWithoutRound(from)',
        '(this.#raft.readIndexWithoutRound(from) ?? this.#raft.commit)',
      ),
    ],
    caughtBy: ['R12'],
    searches: ['scenario:forwarded-in-minority'],
  },
  {
    id: 'FC15',
    what: 'a renewal that was forwarded in another term confirms the leader',
    edits: [edit(leaderTasks, 'if (this.leaderTerm === term) {', 'if (this.leaderTerm !== undefined) {')],
    caughtBy: ['R12'],
    searches: ['scenario:forwarded-in-other-term'],
  },
  {
    id: 'FC16',
    what: 'a forwarded request confirms a leader that has committed no entry of its term',
    edits: [edit(readIndex, ' !== true || !raft.ownTermCommitted', ' !== true')],
    caughtBy: ['R12'],
    searches: ['raft'],
  },
  {
    id: 'FC17',
    what: 'a renewal that waited for its grant also waits for the rest of its read index',
    edits: [edit('src/core/lessor/primary/query-queue.ts', 'this.#deferred.moveResumedTo(this.#toReexamine);', '')],
    caughtBy: ['L19'],
    searches: ['scenario:renewed-before-leader-grants'],
  },
  {
    id: 'FC18',
    what: 'a follower commits while it installs a snapshot',
    edits: [edit(followerCommit, 'raft.installing === undefined && ', '')],
    caughtBy: ['R11'],
    searches: ['scenario:follower-commits'],
  },
  {
    id: 'FC19',
    what: 'the first entry of a term is announced before it is committed',
    edits: [edit('src/core/raft/leader.ts', 'followerCommitBarrier: next', 'followerCommitBarrier: 0')],
    caughtBy: ['R8'],
    searches: ['scenario:withheld-announcements'],
  },
  {
    id: 'FC21',
    what: 'a backlog is announced',
    edits: [edit(followerCommit, ' || leadership.uncommittedBytes > announcedBytesMax', '')],
    caughtBy: ['V3'],
    searches: ['scenario:withheld-announcements'],
  },
];
