/** How each type of peer message is sent. A new type gets the next tag. */
import type { PeerMessage } from '../../../core/node/peer-message.ts';

interface MessageType {
  /** Its number on the wire, which never changes. */
  readonly tag: number;
  /**
   * It overtakes the other messages, which are called bulk. Those carry log entries, commands or the TTLs of all
   * leases, and can occupy a link for seconds. Everything that a renewal needs is urgent, and so are the health reports
   * that judge its path. No urgent message depends on an earlier append: a heartbeat's commit index never exceeds the
   * entries that the receiver is known to have, and the receiver of a durable index, read index or digest request waits
   * until it has that entry.
   */
  readonly isUrgent: boolean;
}

export const messageTypes: Readonly<Record<PeerMessage['type'], MessageType>> = {
  preVote: { tag: 1, isUrgent: true },
  preVoteReply: { tag: 2, isUrgent: true },
  vote: { tag: 3, isUrgent: true },
  voteReply: { tag: 4, isUrgent: true },
  append: { tag: 5, isUrgent: false },
  appendReply: { tag: 6, isUrgent: true },
  heartbeat: { tag: 7, isUrgent: true },
  heartbeatReply: { tag: 8, isUrgent: true },
  // Must not overtake `ttlTransfer`, because a promoted successor ignores the TTLs.
  timeoutNow: { tag: 9, isUrgent: false },
  roundRequest: { tag: 10, isUrgent: true },
  roundReply: { tag: 11, isUrgent: true },
  forwardCommands: { tag: 12, isUrgent: false },
  forwardRejection: { tag: 13, isUrgent: true },
  forwardQueries: { tag: 14, isUrgent: true },
  forwardReplies: { tag: 15, isUrgent: true },
  digestRequest: { tag: 16, isUrgent: true },
  digestResponse: { tag: 17, isUrgent: true },
  digestMismatch: { tag: 18, isUrgent: true },
  ttlTransfer: { tag: 19, isUrgent: false },
  health: { tag: 20, isUrgent: true },
  durableIndex: { tag: 21, isUrgent: true },
};
