/** Planted bugs in the handling of partial failures (V13). */
import { edit, type Mutant, type SearchName } from '../mutant.ts';

function mutant(id: string, what: string, search: SearchName, file: string, find: string, replace: string): Mutant {
  return { id, what, edits: [edit(file, find, replace)], caughtBy: ['V13'], searches: [search] };
}

export const healthMutants: readonly Mutant[] = [
  mutant(
    'P1',
    'a member that is cut off keeps renewals waiting',
    'sim:degraded',
    'src/core/node/requests/client-requests.ts',
    'this.leaseQueries.failWhileCutOff(cutOffMs, nowMs);',
    '',
  ),
  mutant(
    'P2',
    'any report counts as proof that both directions work',
    'sim:degraded',
    'src/core/node/health/peer-health.ts',
    'this.report = report;',
    'this.report = report; this.#intervalsWithoutUsableEcho = 0;',
  ),
  mutant(
    'P3',
    'a follower that reaches a majority but not the leader keeps its clients',
    'sim:degraded',
    'src/core/node/health/cut-off.ts',
    "if (!this.#hasQuorumOf('isReachable')) return true;",
    "return !this.#hasQuorumOf('isReachable');",
  ),
  mutant(
    'P4',
    'followers keep a leader whose responses are late',
    'sim:degraded',
    'src/core/node/health/health.ts',
    'this.#leaderMonitor.check(this.#peers);',
    '',
  ),
  mutant(
    'P5',
    'a leader ignores its slow disk',
    'scenario:slow-leader',
    'src/core/node/health/slow-leader.ts',
    'own.diskMs + own.linkMs',
    'own.linkMs',
  ),
  mutant(
    'P6',
    'a slow leader transfers leadership to equally slow followers',
    'scenario:all-slow',
    'src/core/node/health/slow-leader.ts',
    'isOutperformed ? latencyMs : 0',
    'latencyMs',
  ),
  mutant(
    'P7',
    'a leader with a stuck write transfers leadership to equally slow followers',
    'scenario:all-slow',
    'src/core/raft/transfer.ts',
    ' && hasFastSuccessor(raft, leadership)',
    '',
  ),
  mutant(
    'P8',
    'no cooldown follows a transfer',
    'scenario:slowness-follows-the-leader',
    'src/core/node/health/slow-leader.ts',
    'this.#cooldown = cooldownIntervals;',
    '',
  ),
  mutant(
    'P9',
    'a slow leader stays after its transfer has failed',
    'scenario:congested-leader',
    'src/core/node/health/slow-leader.ts',
    'hasJustTransferred && isOutperformed',
    'false',
  ),
  mutant(
    'P10',
    'leases are checkpointed behind a backlog of appends',
    'scenario:late-renewal-beside-backlog',
    'src/core/node/leader/leader-tasks.ts',
    'checkpointCommitDelays * delayMs',
    '0',
  ),
  mutant(
    'P11',
    'a leader that is behind in applying stays',
    'scenario:lagging-leader',
    'src/core/node/health/health.ts',
    'isApplying || this.#raft.hasCommitted',
    'false',
  ),
  mutant(
    'P12',
    'the responses to forwarded renewals wait behind appends',
    'api',
    'src/transport/peer/wire/message-types.ts',
    'forwardReplies: { tag: 15, isUrgent: true }',
    'forwardReplies: { tag: 15, isUrgent: false }',
  ),
];
