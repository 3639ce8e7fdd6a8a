/** The subset of etcd's /debug/vars that tools read: the Raft status and the file descriptor limit. */
import { openFilesMax } from '../../ops/open-files.ts';
import type { Member } from '../member.ts';

export function debugVars(member: Member): string {
  const { leader, isLeader, isLearner, term, commitIndex, appliedIndex } = member.status();
  const raftState = isLeader ? 'StateLeader' : isLearner ? 'StateLearner' : 'StateFollower';
  return JSON.stringify({
    file_descriptor_limit: openFilesMax(),
    'raft.status': {
      id: member.header().memberId.toString(16),
      term,
      lead: leader.toString(16),
      raftState,
      commit: commitIndex,
      applied: appliedIndex,
    },
  });
}
