/** Rejects a command that the leader has taken from its queue, but does not propose. */
import type { ChangeRejection } from '../../raft/confchange/member-change.ts';
import type { MemberId, Term } from '../../raft/entry.ts';
import type { Origin } from '../../store/commands/command.ts';
import type { PeersPort } from '../ports.ts';
import type { Proposals } from '../requests/proposals.ts';

export interface ReceivedRequest {
  readonly origin: Origin;
  readonly term: Term;
}

/** Responds to the leader's own client, or to the follower that has forwarded the command. */
export function sendRejection(
  leader: MemberId,
  proposals: Proposals,
  peers: PeersPort,
  { origin: { member: to, boot, seq }, term }: ReceivedRequest,
  reason: ChangeRejection | 'overloaded',
): void {
  if (to === leader) proposals.reject([seq], term, reason);
  else peers.send(to, { type: 'forwardRejection', from: leader, to, term, boot, reason, seqs: [seq] });
}
