/** How each type of peer message is sent. Add a new type with the next tag and the newest data format. */
import type { PeerMessage } from '../../../core/node/peer-message.ts';

interface MessageType {
  /** Its number on the wire, which never changes. */
  readonly tag: number;
  /**
   * The data format that introduced it. It is never sent to a member that reads only older formats, whose decoder would
   * end the connection.
   */
  readonly dataFormat: number;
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
  preVote: { tag: 1, dataFormat: 1, isUrgent: true },
  preVoteReply: { tag: 2, dataFormat: 1, isUrgent: true },
  vote: { tag: 3, dataFormat: 1, isUrgent: true },
  voteReply: { tag: 4, dataFormat: 1, isUrgent: true },
  append: { tag: 5, dataFormat: 1, isUrgent: false },
  appendReply: { tag: 6, dataFormat: 1, isUrgent: true },
  heartbeat: { tag: 7, dataFormat: 1, isUrgent: true },
  heartbeatReply: { tag: 8, dataFormat: 1, isUrgent: true },
  // Must not overtake `ttlTransfer`, because a promoted successor ignores the TTLs.
  timeoutNow: { tag: 9, dataFormat: 1, isUrgent: false },
  roundRequest: { tag: 10, dataFormat: 1, isUrgent: true },
  roundReply: { tag: 11, dataFormat: 1, isUrgent: true },
  forwardCommands: { tag: 12, dataFormat: 1, isUrgent: false },
  forwardRejection: { tag: 13, dataFormat: 1, isUrgent: true },
  forwardQueries: { tag: 14, dataFormat: 1, isUrgent: true },
  forwardReplies: { tag: 15, dataFormat: 1, isUrgent: true },
  digestRequest: { tag: 16, dataFormat: 2, isUrgent: true },
  digestResponse: { tag: 17, dataFormat: 2, isUrgent: true },
  digestMismatch: { tag: 18, dataFormat: 2, isUrgent: true },
  ttlTransfer: { tag: 19, dataFormat: 2, isUrgent: false },
  // Sent only to members that announce `reportsHealth` in the handshake.
  health: { tag: 20, dataFormat: 2, isUrgent: true },
  // Sent only to members that announce `readsDurableIndex`.
  durableIndex: { tag: 21, dataFormat: 2, isUrgent: true },
};
