/** Hands leadership to another member before a stop. A part of `RunningMember`. */
import type { Node } from '../node/node.ts';
import type { Log } from '../ops/log.ts';
import { NO_MEMBER } from '../store/entry.ts';
import type { ServedMember } from './served-member.ts';

const handOverMsMax = 2_000;

/** True if this member does not lead (any more), or is the only voter. */
export async function handOver({ raft }: Node, member: ServedMember, log: Log): Promise<boolean> {
  if (raft.role !== 'leader' || raft.configuration.voters.length === 1) return true;
  const patience = { timeoutMs: handOverMsMax, signal: AbortSignal.timeout(handOverMsMax) };
  const handed = await member.moveLeader(NO_MEMBER, patience);
  log.info(handed ? 'handed leadership over' : 'no member could take over');
  return handed;
}
