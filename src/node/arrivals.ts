/** Takes the messages of other members, and hands each to the part that it concerns. */
import type { Raft } from '../raft/raft.ts';
import type { Machine } from '../state/machine.ts';
import type { Agreement } from './agreement.ts';
import type { Clients } from './clients.ts';
import { type Checked, EntryCheck } from './entry-check.ts';
import type { Forwards } from './forwards.ts';
import type { Health } from './health/health.ts';
import type { LeaderDuties } from './leader-duties.ts';
import { isDigestMessage, type PeerMessage } from './peer-message.ts';
import type { PeersPort } from './ports.ts';

export interface ArrivalParts {
  readonly raft: Raft;
  readonly peers: PeersPort;
  readonly clients: Clients;
  readonly forwards: Forwards;
  readonly agreement: Agreement;
  readonly health: Health;
  /** Both are others once a snapshot is installed. */
  duties(): LeaderDuties;
  machine(): Machine;
  /** Adjusts the duties to the current role. */
  follow(nowMs: number): void;
}

export class Arrivals {
  readonly entryCheck: EntryCheck;
  readonly #parts: ArrivalParts;

  constructor(parts: ArrivalParts) {
    this.#parts = parts;
    this.entryCheck = new EntryCheck((key) => parts.machine().valueBytes(key));
  }

  receive(message: PeerMessage, nowMs: number): void {
    const { raft, peers, clients, agreement, health } = this.#parts;
    if (!health.accepts(message)) return;
    switch (message.type) {
      case 'health':
        health.receive(message);
        break;
      case 'append':
      case 'forwardCommands':
        for (const checked of this.entryCheck.read(message)) this.#take(checked, nowMs);
        break;
      case 'forwardQueries': {
        this.#parts.follow(nowMs);
        const answers = this.#parts.duties().take(message);
        if (answers !== undefined) peers.send(message.from, answers);
        break;
      }
      case 'forwardRefused':
      case 'forwardReplies':
        clients.heard(message, nowMs);
        break;
      case 'handOver':
        this.#parts.duties().hear(message);
        break;
      default:
        if (isDigestMessage(message)) agreement.hear(message, this.#parts.machine());
        else raft.step(message);
    }
  }

  /** Goes on with messages of many commands. */
  goOn(nowMs: number): void {
    if (this.entryCheck.waits) for (const checked of this.entryCheck.read()) this.#take(checked, nowMs);
  }

  #take(checked: Checked, nowMs: number): void {
    const { raft, peers, clients, forwards, duties, machine } = this.#parts;
    if (!('commands' in checked)) raft.step(checked.message);
    else if (!clients.refusing) {
      const { message, commands } = checked;
      const noSpace = clients.refusalOfForwarded(machine(), duties().isCurrent, nowMs);
      for (const refused of forwards.take(message, raft.id, duties().leading, noSpace, commands))
        peers.send(message.from, refused);
    }
  }
}
