/** How each type of peer message is sent. Add a new type with the next tag and the newest data format. */
import type { PeerMessage } from '../../../node/peer-message.ts';

interface MessageType {
  /** Its number on the wire, which never changes. */
  readonly tag: number;
  /**
   * The data format (a version of the stored data and of the messages, see `base/data-format.ts`) that introduced it. It is never sent to a
   * member that reads only older formats, whose decoder would end the connection.
   */
  readonly dataFormat: number;
  /**
   * It may overtake queued messages. Raft accepts messages in any order, and these do not depend on an earlier append: a heartbeat's commit
   * index never exceeds the entries that the receiver is known to have.
   */
  readonly isUrgent: boolean;
}

export const messageTypes: Readonly<Record<PeerMessage['type'], MessageType>> = {
  preVote: { tag: 1, dataFormat: 1, isUrgent: true },
  preVoteReply: { tag: 2, dataFormat: 1, isUrgent: true },
  vote: { tag: 3, dataFormat: 1, isUrgent: true },
  voteReply: { tag: 4, dataFormat: 1, isUrgent: true },
  append: { tag: 5, dataFormat: 1, isUrgent: false },
  appendReply: { tag: 6, dataFormat: 1, isUrgent: false },
  heartbeat: { tag: 7, dataFormat: 1, isUrgent: true },
  heartbeatReply: { tag: 8, dataFormat: 1, isUrgent: true },
  timeoutNow: { tag: 9, dataFormat: 1, isUrgent: false },
  roundRequest: { tag: 10, dataFormat: 1, isUrgent: false },
  roundReply: { tag: 11, dataFormat: 1, isUrgent: false },
  forwardCommands: { tag: 12, dataFormat: 1, isUrgent: false },
  forwardRejection: { tag: 13, dataFormat: 1, isUrgent: false },
  forwardQueries: { tag: 14, dataFormat: 1, isUrgent: false },
  forwardReplies: { tag: 15, dataFormat: 1, isUrgent: false },
  digestRequest: { tag: 16, dataFormat: 2, isUrgent: false },
  digestResponse: { tag: 17, dataFormat: 2, isUrgent: false },
  digestMismatch: { tag: 18, dataFormat: 2, isUrgent: false },
  ttlTransfer: { tag: 19, dataFormat: 2, isUrgent: false },
  // Sent only to members that announce `reportsHealth` in the handshake.
  health: { tag: 20, dataFormat: 2, isUrgent: true },
};
