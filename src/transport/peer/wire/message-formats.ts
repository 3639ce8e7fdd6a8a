/**
 * The data format that introduced each message. Members that read only older ones never get it, as their decoder would end the connection.
 * Add each new message type here, with the newest format of `base/data-format.ts`.
 */
import type { PeerMessage } from '../../../node/peer-message.ts';

const formats: Readonly<Record<PeerMessage['type'], number>> = {
  preVote: 1,
  preVoteReply: 1,
  vote: 1,
  voteReply: 1,
  append: 1,
  appendReply: 1,
  heartbeat: 1,
  heartbeatReply: 1,
  timeoutNow: 1,
  roundRequest: 1,
  roundReply: 1,
  forwardCommands: 1,
  forwardRejection: 1,
  forwardQueries: 1,
  forwardReplies: 1,
  digestRequest: 2,
  digestResponse: 2,
  digestMismatch: 2,
  ttlTransfer: 2,
  // Sent only to members whose hello sets `reportsHealth`.
  health: 2,
};

/** The data format that a member must read to receive this type. */
export function requiredDataFormat(type: PeerMessage['type']): number {
  return formats[type];
}
