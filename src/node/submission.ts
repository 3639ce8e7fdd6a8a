/**
 * Sends a turn's requests of clients: a leader proposes them, a follower forwards them to its leader; forwarded ones are never
 * forwarded again. Owns packing and aiming; the Raft core decides whether it accepts an entry.
 */
import { dutyEntryBytesMax, entryPayloadBytesMax } from '../base/limits.ts';
import type { Raft } from '../raft/raft.ts';
import { encodeCommand, packCommands } from '../state/codec.ts';
import type { Command, Origin } from '../state/command.ts';
import { type MemberId, NO_MEMBER, type Term } from '../store/entry.ts';
import { Changes } from './changes.ts';
import type { Forwards } from './forwards.ts';
import { Gathering } from './gathering.ts';
import type { LeaderDuties } from './leader-duties.ts';
import type { LeaseQueries } from './lease-queries.ts';
import type { Ports } from './ports.ts';
import type { Proposals, Waiter } from './proposals.ts';

/** Once a turn has packed so much of the followers' commands, or of its own clients', the rest waits: each byte is copied several times. */
const packedBytesPerTurnMax = entryPayloadBytesMax / 2;

interface Outgoing {
  readonly command: Command;
  readonly encoded: Uint8Array;
  /** The follower whose client waits for the command. */
  readonly from?: MemberId;
}

export class Submission {
  readonly #member: MemberId;
  readonly #boot: number;
  readonly #raft: Raft;
  readonly #ports: Pick<Ports, 'peers' | 'wakeIn'>;
  /** Grows within a boot: the leader accepts each batch once. */
  #batch = 0;
  /** Clients' commands applied in this turn. */
  #applied = 0;
  readonly #gathering: Gathering;
  readonly changes: Changes;

  constructor(
    member: MemberId,
    boot: number,
    raft: Raft,
    ports: Pick<Ports, 'peers' | 'wakeIn'>,
    learnersMax?: number,
  ) {
    this.#gathering = new Gathering(ports);
    this.changes = new Changes(member, raft, ports.peers, learnersMax);
    this.#member = member;
    this.#boot = boot;
    this.#raft = raft;
    this.#ports = ports;
  }

  /** Proposes the leader's commands of a turn: followers', our own clients', and last its own decisions. */
  propose(leading: Term, forwards: Forwards, proposals: Proposals, duties: LeaderDuties, nowMs: number): void {
    const waiting = forwards.queued().length + proposals.held().length;
    if (waiting > 0 && this.#gathering.mayGo(waiting, nowMs)) {
      forwards.proposed(this.#proposeAll(forwards.queued(), duties));
      proposals.aim(this.#proposeAll(proposals.held(), duties), leading);
    }
    this.#proposeDecided(duties.decide(this.#ports.peers), duties);
  }

  /** Sends only what renewals need while an entry is applied in part: a leader's clears, or a follower's queries (L19). */
  submitForRenewals(queries: LeaseQueries, duties: LeaderDuties, nowMs: number): void {
    if (duties.leading === undefined) this.#forwardQueries(queries, nowMs);
    else this.#proposeDecided(duties.primary.decideClears(), duties);
  }

  #proposeDecided(commands: readonly Command[], duties: LeaderDuties): void {
    const origin = { member: this.#member, boot: this.#boot, seq: 0 };
    const decided = commands.map((command) => ({ command, encoded: encodeCommand({ origin, command }) }));
    const proposed = this.#proposeAll(decided, duties, dutyEntryBytesMax);
    for (const { command } of decided.slice(proposed)) duties.undecided(command);
  }

  /** A command was applied; a client's next one may follow its reply. */
  applied({ seq }: Origin): void {
    if (seq !== 0) this.#applied++;
  }

  /** Call after a turn's applies; `Gathering` then expects further commands. */
  answered(forwards: Forwards, proposals: Proposals, nowMs: number): void {
    if (this.#applied === 0) return;
    this.#gathering.answered(this.#applied, forwards.queued().length + proposals.held().length, nowMs);
    this.#applied = 0;
  }

  /** Forwards a follower's requests: the turn's commands in as few messages as possible, all queries in another. */
  forward(proposals: Proposals, questions: LeaseQueries, nowMs: number): void {
    const to = this.#raft.leader;
    if (to === NO_MEMBER) return;
    const envelope = { from: this.#member, to, term: this.#raft.term, boot: this.#boot };
    while (proposals.held().length > 0) {
      const batch = this.#nextBatch(proposals.held(), 0, entryPayloadBytesMax);
      const commands = batch.map((waiter) => waiter.encoded);
      this.#ports.peers.send(to, { type: 'forwardCommands', ...envelope, batch: ++this.#batch, commands });
      proposals.aim(batch.length, envelope.term);
      this.changes.forwarded(batch[0] as Waiter, to, proposals);
    }
    this.#forwardQueries(questions, nowMs);
  }

  #forwardQueries(queries: LeaseQueries, nowMs: number): void {
    const { leader: to, term } = this.#raft;
    if (to === NO_MEMBER || queries.heldCount === 0) return;
    const questions = queries.aim(term, nowMs);
    if (questions.length === 0) return;
    this.#ports.peers.send(to, { type: 'forwardQueries', from: this.#member, to, term, boot: this.#boot, questions });
  }

  /** Proposes a turn's share of the commands, in entries of at most `bytesMax`. Returns how many, from the front, are dealt with. */
  #proposeAll(items: readonly Outgoing[], duties: LeaderDuties, bytesMax = entryPayloadBytesMax): number {
    let taken = 0;
    for (let packedBytes = 0; taken < items.length; ) {
      if (packedBytes >= packedBytesPerTurnMax) {
        this.#ports.wakeIn(0);
        break;
      }
      const { command: first, encoded } = items[taken] as Outgoing;
      if (first.type === 'changeMember') this.changes.take(first, encoded);
      if (first.type === 'changeMember' || this.changes.refuses(first, encoded)) {
        taken++;
        continue;
      }
      const batch = this.#nextBatch(items, taken, bytesMax);
      const payload = packCommands(batch.map((item) => item.encoded));
      if (this.#raft.propose('commands', payload).type !== 'accepted') break;
      packedBytes += payload.length;
      for (const { command, from } of batch) {
        duties.proposed(command);
        if (from !== undefined) this.#raft.awaits(from);
      }
      taken += batch.length;
    }
    return taken;
  }

  /** As many items as fit one entry or one message; at least one. Ends before one that may be refused. */
  #nextBatch<T extends { readonly command: Command; readonly encoded: Uint8Array }>(
    items: readonly T[],
    start: number,
    bytesMax: number,
  ): readonly T[] {
    let bytes = 0;
    let end = start;
    while (end < items.length) {
      const { command, encoded } = items[end] as T;
      bytes += encoded.length;
      if (end > start && (bytes > bytesMax || this.changes.judges(command))) break;
      end++;
    }
    return items.slice(start, end);
  }
}
