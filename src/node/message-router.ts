/** Routes each message from a peer to the component that handles it. */
import type { Raft } from '../raft/raft.ts';
import type { StateMachine } from '../state/state-machine.ts';
import { CommandDecoder, type DecodedMessage } from './command-decoder.ts';
import type { CorruptionChecker } from './corruption/checker.ts';
import type { Health } from './health/health.ts';
import type { ForwardQueue } from './leader/forward-queue.ts';
import type { LeaderTasks } from './leader/leader-tasks.ts';
import { isDigestMessage, type PeerMessage } from './peer-message.ts';
import type { PeersPort } from './ports.ts';
import type { ClientRequests } from './requests/client-requests.ts';

export interface RouterTargets {
  readonly raft: Raft;
  readonly peers: PeersPort;
  readonly clients: ClientRequests;
  readonly forwards: ForwardQueue;
  readonly corruptionChecker: CorruptionChecker;
  readonly health: Health;
  /** These are functions because installing a snapshot replaces both objects. */
  leaderTasks(): LeaderTasks;
  machine(): StateMachine;
  /** Brings the leader tasks up to date with the Raft role. */
  syncLeadership(nowMs: number): void;
}

export class MessageRouter {
  readonly decoder: CommandDecoder;
  readonly #targets: RouterTargets;

  constructor(targets: RouterTargets) {
    this.#targets = targets;
    this.decoder = new CommandDecoder((key) => targets.machine().valueBytes(key));
  }

  receive(message: PeerMessage, nowMs: number): void {
    const { raft, peers, clients, corruptionChecker, health } = this.#targets;
    if (!health.accepts(message)) return;
    switch (message.type) {
      case 'health':
        health.receive(message);
        break;
      case 'append':
      case 'forwardCommands':
        for (const decoded of this.decoder.decode(message)) this.#deliver(decoded, nowMs);
        break;
      case 'forwardQueries': {
        this.#targets.syncLeadership(nowMs);
        const responses = this.#targets.leaderTasks().receiveQueries(message);
        if (responses !== undefined) peers.send(message.from, responses);
        break;
      }
      case 'forwardRejection':
      case 'forwardReplies':
        clients.handleLeaderResponse(message, nowMs);
        break;
      case 'ttlTransfer':
        this.#targets.leaderTasks().receiveTtls(message);
        break;
      default:
        if (isDigestMessage(message)) corruptionChecker.receive(message, this.#targets.machine());
        else raft.step(message);
    }
  }

  /** Continues decoding large messages from earlier turns. */
  resume(nowMs: number): void {
    if (this.decoder.hasPending) for (const decoded of this.decoder.decode()) this.#deliver(decoded, nowMs);
  }

  #deliver(decoded: DecodedMessage, nowMs: number): void {
    const { raft, peers, clients, forwards, leaderTasks, machine } = this.#targets;
    if (!('commands' in decoded)) raft.step(decoded.message);
    else if (!clients.isRejecting) {
      const { message, commands } = decoded;
      const noSpace = clients.createSpaceCheck(machine(), leaderTasks().isCurrent, nowMs);
      for (const rejection of forwards.accept(message, raft.id, leaderTasks().leaderTerm, noSpace, commands))
        peers.send(message.from, rejection);
    }
  }
}
