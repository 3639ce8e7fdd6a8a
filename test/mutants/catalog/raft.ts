/** Classic Raft bugs. Those in membership changes are in `membership.ts`. */
import { edit, type Mutant } from '../mutant.ts';

const raftState = 'src/core/raft/raft-state.ts';
const leader = 'src/core/raft/leader.ts';
const follower = 'src/core/raft/follower.ts';
const election = 'src/core/raft/election.ts';
const readIndex = 'src/core/raft/read-index.ts';
const durabilityCheck =
  'if (pending.hardVersion > this.#hardDurable || pending.requiredIndex > this.log.persisted) waiting.push(pending);';

export const raftMutants: readonly Mutant[] = [
  {
    id: 'M01',
    what: 'a vote is sent before term and vote are durable',
    edits: [
      edit(
        raftState,
        durabilityCheck,
        `const early = pending.message.type === 'voteReply';
      if (!early && (pending.hardVersion > this.#hardDurable || pending.requiredIndex > this.log.persisted)) waiting.push(pending);`,
      ),
    ],
    caughtBy: ['R6', 'R1'],
    searches: ['raft', 'sim:usual'],
  },
  {
    id: 'M02',
    what: 'term and vote go to disk as two records, one after the other',
    edits: [
      edit(raftState, '  #hardDurable = 0;', '  #hardDurable = 0;\n  #termWritten = -1;'),
      edit(
        raftState,
        'hardChanged || commit > this.#commitWritten ? { term: this.term, vote: this.vote, commit } : undefined;',
        `hardChanged || commit > this.#commitWritten
        ? { term: this.term, vote: this.term === this.#termWritten ? this.vote : NO_MEMBER, commit }
        : undefined;
    const voteFollows = hardChanged && this.term !== this.#termWritten && this.vote !== NO_MEMBER;
    this.#termWritten = this.term;`,
      ),
      edit(
        raftState,
        '    this.#hardWritten = this.#hardVersion;\n',
        '    this.#hardWritten = voteFollows ? this.#hardVersion - 1 : this.#hardVersion;\n',
      ),
    ],
    caughtBy: ['R6', 'R1'],
    searches: ['raft', 'sim:usual'],
  },
  {
    id: 'M03',
    what: 'the up-to-date check of a vote compares lengths only',
    edits: [
      edit(
        'src/core/raft/log.ts',
        'return lastTerm > this.lastTerm || (lastTerm === this.lastTerm && lastIndex >= this.lastIndex);',
        'return lastTerm >= 0 && lastIndex >= this.lastIndex;',
      ),
    ],
    caughtBy: ['R4', 'R5', 'S1', 'R7', 'K1'],
    searches: ['scenario:longer-old-log', 'raft', 'sim:usual'],
  },
  {
    id: 'M04',
    what: 'the up-to-date check of a vote rejects an equal log',
    edits: [edit('src/core/raft/log.ts', '&& lastIndex >= this.lastIndex);', '&& lastIndex > this.lastIndex);')],
    caughtBy: ['V1'],
    searches: ['raft', 'sim:usual'],
  },
  {
    id: 'M05',
    what: 'a leader commits entries of older terms by counting (Figure 8)',
    edits: [
      edit(leader, 'if (index <= raft.commit || raft.log.term(index) !== raft.term)', 'if (index <= raft.commit)'),
    ],
    caughtBy: ['R8', 'R4'],
    searches: ['raft', 'sim:usual'],
  },
  {
    id: 'M06',
    what: 'a follower truncates its log at every append, not only at a conflict',
    edits: [
      edit(
        follower,
        'aboveBase.findIndex((entry) => log.term(entry.index) !== entry.term);',
        'aboveBase.findIndex((entry) => entry.index > raft.commit);',
      ),
    ],
    caughtBy: ['R9', 'R5', 'R7', 'S1', 'R4'],
    searches: ['raft', 'sim:usual'],
  },
  {
    id: 'M07',
    what: 'a follower commits entries beyond those that the append verified',
    edits: [
      edit(
        follower,
        'raft.commitTo(Math.min(message.commit, lastNew));',
        'raft.commitTo(Math.min(message.commit, log.lastIndex));',
      ),
    ],
    caughtBy: ['R5', 'R7', 'R4'],
    searches: ['scenario:shorter-append', 'raft', 'sim:usual'],
  },
  {
    id: 'M08',
    what: 'a stale acknowledgement lowers the match index',
    edits: [
      edit(
        'src/core/raft/progress.ts',
        '    if (index <= this.#match) return false;\n',
        '    if (index === this.#match) return false;\n',
      ),
    ],
    caughtBy: ['R9'],
    searches: ['raft', 'sim:usual'],
  },
  {
    id: 'M09',
    what: 'a leader counts itself before its own write is on disk',
    edits: [edit(leader, 'voter === raft.id ? raft.log.persisted :', 'voter === raft.id ? raft.log.lastIndex :')],
    caughtBy: ['R7', 'S1'],
    searches: ['raft', 'sim:usual'],
  },
  {
    id: 'M10',
    what: 'a new leader serves reads before an entry of its term is committed',
    edits: [edit(readIndex, '  if (!raft.ownTermCommitted) return;\n', '')],
    caughtBy: ['R12', 'K1'],
    searches: ['raft', 'sim:usual'],
  },
  {
    id: 'M10b',
    what: 'a new leader appends no empty entry and serves reads immediately',
    edits: [
      edit(readIndex, '  if (!raft.ownTermCommitted) return;\n', ''),
      edit(leader, '  raft.appendEmpty();\n', ''),
      edit(
        'src/core/raft/invariants.ts',
        'log.term(raft.leadership.termStart) === raft.term || raft.leadership.termStart <= log.base.index,\n',
        'raft.term > 0,\n',
      ),
    ],
    caughtBy: ['R12', 'K1', 'V1', 'V2', 'R8'],
    searches: ['raft', 'sim:usual'],
    without: 'the assert that a leader has an entry of its term',
  },
  {
    id: 'M11',
    what: 'a response to an earlier quorum round counts for the current one',
    edits: [
      edit(
        readIndex,
        'if (current === undefined || round < current.number ||',
        'if (current === undefined || round < 0 ||',
      ),
    ],
    caughtBy: ['R12', 'K1', 'L1'],
    searches: ['raft', 'sim:usual'],
  },
  {
    id: 'M11b',
    what: 'a leader confirms the read of a follower without a round, although the two are not a quorum',
    edits: [edit(readIndex, 'isQuorumOfTwo(raft.configuration, raft.id, from) ?', 'from !== raft.id ?')],
    caughtBy: ['R12'],
    searches: ['raft'],
  },
  {
    id: 'M12',
    what: 'a leader serves linearizable reads without a quorum round',
    edits: [
      edit(
        'src/core/node/node.ts',
        "      case 'barrier':\n",
        `      case 'barrier':
        if (input.type === 'barrier' && this.#leaderTasks.leaderTerm !== undefined) {
          input.reply({ type: 'reached' });
          break;
        }
        this.#clients.submit(input, nowMs);
        break;
`,
      ),
    ],
    caughtBy: ['K1', 'R12'],
    searches: ['sim:usual'],
  },
  {
    id: 'M15',
    what: 'no pre-vote: a member that was cut off comes back with a huge term',
    edits: [
      edit(
        election,
        'raft.electionElapsed < raft.randomizedElectionTimeout || !raft.promotable) return;\n  becomePreCandidate(raft);',
        "raft.electionElapsed < raft.randomizedElectionTimeout || !raft.promotable) return;\n  becomeCandidate(raft, 'election');",
      ),
    ],
    caughtBy: ['R10', 'V5'],
    searches: ['scenario:cut-off-follower-returns', 'sim:usual'],
  },
  {
    id: 'M15b',
    what: 'a member that loses the connection to the leader campaigns without a pre-vote',
    edits: [
      edit(
        election,
        '  raft.fastCampaignTicks = raft.electionTicks;\n  becomePreCandidate(raft);',
        "  raft.fastCampaignTicks = raft.electionTicks;\n  becomeCandidate(raft, 'election');",
      ),
    ],
    caughtBy: ['R10'],
    searches: ['scenario:link-flaps', 'sim:usual'],
  },
  {
    id: 'M15c',
    what: 'a lost connection to the leader is detected only by the election timeout',
    edits: [
      edit(
        election,
        '  raft.setLeader(NO_MEMBER);\n  if (raft.fastCampaignTicks > 0 || !raft.promotable) {',
        '  if (raft.term > 0) return;\n  if (raft.fastCampaignTicks > 0 || !raft.promotable) {',
      ),
    ],
    caughtBy: ['V11'],
    searches: ['scenario:leader-dies'],
  },
  {
    id: 'M15d',
    what: 'two simultaneous pre-candidates both continue and split the vote',
    edits: [edit(election, '  if (granted && shouldYieldTo(raft, message)) yieldCampaign(raft);\n', '')],
    caughtBy: ['V11'],
    searches: ['scenario:leader-dies'],
  },
  {
    id: 'M15e',
    what: 'a flapping connection to the leader starts a pre-vote at every break',
    edits: [edit(election, '  if (raft.fastCampaignTicks > 0 || !raft.promotable) {', '  if (!raft.promotable) {')],
    caughtBy: ['V11'],
    searches: ['scenario:link-flaps'],
  },
  {
    id: 'M16',
    what: 'a snapshot at or below the commit index is installed',
    edits: [
      edit(
        'src/core/raft/snapshot.ts',
        '  if (raft.needsSnapshot ? index < log.base.index : index <= commit) return undefined;\n',
        '  if (raft.needsSnapshot && index < log.base.index) return undefined;\n',
      ),
    ],
    caughtBy: ['R11', 'R7', 'R5', 'D1'],
    searches: ['raft', 'sim:usual'],
  },
];
