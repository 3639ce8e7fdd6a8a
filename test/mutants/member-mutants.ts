/** Bugs of changing members: M13, M14, M50–M53, M57, M58, M66. */
import { edit, type Mutant } from './mutant.ts';

const leader = 'src/raft/leader.ts';
const joining = 'src/node/joining.ts';
const quorum = 'src/raft/quorum.ts';

export const memberMutants: readonly Mutant[] = [
  {
    id: 'M13',
    what: 'a leader changes the members before an entry of its own term is committed',
    edits: [edit(leader, 'return core.ownTermCommitted && core.conf', "return core.role === 'leader' && core.conf")],
    caughtBy: ['R15', 'R4', 'R5', 'R7', 'S1'],
    hunts: ['changes'],
  },
  {
    id: 'M14',
    what: 'a learner counts when entries are committed',
    edits: [
      edit(
        quorum,
        'const held = configuration.voters.map(matchOf).sort((a, b) => b - a);',
        'const held = [...configuration.voters, ...configuration.learners].map(matchOf).sort((a, b) => b - a);',
      ),
    ],
    caughtBy: ['R7', 'R4', 'R5', 'S1', 'V1'],
    hunts: ['changes'],
  },
  {
    id: 'M57',
    what: 'a leader changes the members again before the last change is committed',
    edits: [
      edit(
        leader,
        'core.ownTermCommitted && core.configurations.latestIndex <= core.commit;',
        'core.ownTermCommitted;',
      ),
    ],
    caughtBy: ['R15', 'R4', 'R5', 'R7', 'S1'],
    hunts: ['changes'],
  },
  {
    id: 'M58',
    what: 'a configuration stays in force when its entry is cut off the log',
    edits: [edit('src/raft/core.ts', '      this.configurations.cutFrom(first.index);\n', '')],
    caughtBy: ['R10', 'R15', 'R1', 'R4', 'R5', 'R7', 'S1', 'V1'],
    hunts: ['changes'],
  },
  {
    id: 'M66',
    what: 'a new leader takes dead members for working ones, and removes one that works',
    edits: [edit('src/raft/describe.ts', 'progress.heard && canTakeOver', 'canTakeOver')],
    caughtBy: ['V1'],
    hunts: ['scenario:hasty-removal'],
  },
  {
    id: 'M53',
    what: 'a leader keeps the followers that it had when it was elected',
    edits: [
      edit(leader, "  if (kind === 'configuration') reconfigured(core, leading, before);\n", ''),
      edit(
        'src/raft/invariants.ts',
        'core.leading.followers.size === voters.length + learners.length - 1',
        'voters.length + learners.length > 0',
      ),
    ],
    caughtBy: ['V1', 'V12', 'R7'],
    hunts: ['changes'],
    without: 'the assert that followers and configuration belong together',
  },
  {
    id: 'M50',
    what: 'a learner is promoted by what it held in an earlier start, in a directory that is gone',
    edits: [
      edit(
        'src/peer/handshake.ts',
        "if (boot > 0 && !hasForked && own.check(member, boot, token) !== 'older')",
        "if (boot === 1 || (boot > 0 && !hasForked && own.check(member, boot, token) !== 'older'))",
      ),
      edit(
        'src/raft/follower.ts',
        'term, round: 0, needsSnapshot: true });',
        'term, round: 0, needsSnapshot: core.needsSnapshot });',
      ),
    ],
    caughtBy: ['R16'],
    hunts: ['scenario:empty-learner'],
    without: 'the answer to a heartbeat that commits more than the log holds',
  },
  {
    id: 'M51',
    what: 'a voter begins again with an empty directory',
    edits: [
      edit(joining, 'mayBegin: !membership.configuration.voters.includes(self.id)', 'mayBegin: self.id !== undefined'),
    ],
    caughtBy: ['R16'],
    hunts: ['scenario:empty-voter', 'sim:members'],
  },
  {
    id: 'M52',
    what: 'a joining member believes one that has no quorum',
    edits: [
      edit(
        joining,
        "type === 'reached' ? node.machine.configuration : undefined",
        "type === 'reached' ? node.machine.configuration : node.machine.configuration",
      ),
    ],
    caughtBy: ['R16', 'R4'],
    hunts: ['scenario:word-of-one'],
  },
];
