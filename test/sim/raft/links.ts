/**
 * The network of the Raft simulation. It loses, duplicates, reorders and delays messages, cuts links, and streams
 * snapshots.
 */

import type { MemberId } from '../../../src/core/raft/entry.ts';
import type { Message } from '../../../src/core/raft/message.ts';
import type { Raft } from '../../../src/core/raft/raft.ts';
import type { RaftSimMember } from './member.ts';
import type { RaftSimulation } from './simulation.ts';

export class Links {
  readonly #sim: RaftSimulation;
  /** The cut links, as `from>to`. */
  readonly #cut = new Set<string>();
  readonly #loss: number;
  readonly #duplication: number;
  readonly #delayMsMax: number;

  constructor(sim: RaftSimulation) {
    this.#sim = sim;
    this.#loss = sim.netPrng.pick([0, 0.02, 0.1, 0.3]);
    this.#duplication = sim.netPrng.pick([0, 0.05, 0.3]);
    this.#delayMsMax = sim.netPrng.pick([2, 10, 30, 90]);
  }

  cut(from: MemberId, to: MemberId): void {
    this.#cut.add(`${from}>${to}`);
  }

  heal(): void {
    this.#cut.clear();
  }

  send(message: Message, member: RaftSimMember): void {
    const { messages, healed, netPrng } = this.#sim;
    messages.sent(message, member);
    const copies = healed ? 1 : netPrng.chance(this.#loss) ? 0 : netPrng.chance(this.#duplication) ? 2 : 1;
    for (let i = 0; i < copies; i++) {
      const late = netPrng.chance(0.02) ? 8 : 1;
      this.#sim.after(healed ? 1 : late * netPrng.below(this.#delayMsMax) + 1, () => this.#deliver(message));
    }
  }

  #deliver(message: Message): void {
    const sim = this.#sim;
    if (this.#isCut(message.from, message.to)) return;
    const to = this.#memberOf(message.to);
    to?.input((raft) => {
      sim.messages.stepping(message, to, sim.nowMs);
      raft.step(message);
    });
  }

  /** Streams the member's backend as a snapshot. A single random choice stands for all mid-stream failures. */
  sendSnapshot(member: RaftSimMember, toId: MemberId): void {
    const { netPrng, healed } = this.#sim;
    const to = this.#memberOf(toId);
    const { backend } = member.disk;
    const raft = member.raft as Raft;
    const succeeds = backend !== undefined && (healed || netPrng.chance(0.8));
    const header = backend && { from: member.id, to: toId, term: raft.term, meta: backend.meta };
    const delayMs = healed ? 5 : netPrng.between(5, 150);
    const boot = to?.boot;
    const arrives = (): boolean => to?.raft !== undefined && to.boot === boot && !this.#isCut(member.id, toId);
    member.later(delayMs, (sender) => sender.reportSnapshot(toId, backend?.meta.index ?? 0, succeeds && arrives()));
    if (!succeeds || header === undefined) return;
    this.#sim.after(Math.max(1, delayMs + netPrng.between(-3, 3)), () => {
      if (arrives()) to?.stage(header, backend);
    });
  }

  #isCut(from: MemberId, to: MemberId): boolean {
    return this.#cut.has(`${from}>${to}`);
  }

  /** Undefined for a member that was added and has no directory yet. */
  #memberOf(id: MemberId): RaftSimMember | undefined {
    return this.#sim.members.find((member) => member.id === id);
  }
}
