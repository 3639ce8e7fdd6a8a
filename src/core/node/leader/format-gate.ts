/**
 * During an upgrade, rejects with `oldMember` any command that a member's release cannot decode.
 * Invariants: D5 (formats are declared before use).
 */
import { oldestDataFormat } from '../../../base/data-format.ts';
import type { MemberId } from '../../raft/entry.ts';
import type { Raft } from '../../raft/raft.ts';
import type { StateMachine } from '../../state/state-machine.ts';
import { peekOrigin } from '../../store/commands/codec.ts';
import type { Command } from '../../store/commands/command.ts';
import { dataFormatOfCommand } from '../../store/commands/kinds.ts';
import type { PeersPort } from '../ports.ts';
import type { Proposal, Proposals } from '../requests/proposals.ts';
import type { MemberLists } from './member-lists.ts';
import { type ReceivedRequest, sendRejection } from './rejection.ts';

/** Whether the member's release is known not to support the data format. */
export function lacksFormat(peers: PeersPort, member: MemberId, format: number): boolean {
  return (peers.supportedFormat?.(member) ?? format) < format;
}

export class FormatGate {
  readonly #raft: Raft;
  readonly #peers: PeersPort;
  readonly #proposals: Proposals;
  readonly #lists: MemberLists;
  /** The data format of the applied state. Every member must store that state, and so supports the format. */
  #commonFormat = oldestDataFormat;
  /** A command can be rejected only once it is marked as sent, which follows the check. So these await `advance`. */
  readonly #unsupported: ReceivedRequest[] = [];

  constructor(raft: Raft, peers: PeersPort, proposals: Proposals, lists: MemberLists) {
    this.#raft = raft;
    this.#peers = peers;
    this.#proposals = proposals;
    this.#lists = lists;
  }

  /** Whether some member may be unable to decode the command. */
  needsCheck(command: Command): boolean {
    return dataFormatOfCommand(command) > this.#commonFormat;
  }

  /** On the leader: returns true if a member cannot decode the command, which then must not enter the log. */
  rejectIfUnsupported(command: Command, encoded: Uint8Array): boolean {
    if (!this.needsCheck(command)) return false;
    const format = dataFormatOfCommand(command);
    const members = this.#lists.latest(this.#raft.status())?.members ?? [];
    const origin = peekOrigin(encoded);
    if (origin === undefined || !members.some(({ id }) => lacksFormat(this.#peers, id, format))) return false;
    this.#unsupported.push({ origin, term: this.#raft.term });
    return true;
  }

  /** On a follower: rejects a forwarded command that the leader cannot decode, and would drop silently. */
  onForwarded({ command, seq, sentTerm }: Proposal, leader: MemberId): void {
    if (lacksFormat(this.#peers, leader, dataFormatOfCommand(command))) {
      this.#proposals.reject([seq], sentTerm, 'oldMember');
    }
  }

  /** Call once per turn, after the commands are proposed. */
  advance({ scalars }: StateMachine): void {
    this.#commonFormat = Math.max(oldestDataFormat, scalars.get('format'));
    for (const request of this.#unsupported.splice(0)) {
      sendRejection(this.#raft.id, this.#proposals, this.#peers, request, 'oldMember');
    }
  }
}
