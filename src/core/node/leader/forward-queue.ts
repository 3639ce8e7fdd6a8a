/**
 * Queues the commands that followers forward to the leader. Each batch is accepted at most once, and only in the term
 * that it names. Batches for another term are ignored; the sender retries when it applies an entry of a newer term (see
 * `Proposals`).
 * Invariants: K3 (commands apply at most once).
 *
 * Only the leader of that term can safely reject a batch. A member never leads the same term again after a restart, so
 * the leader remembers every batch that it accepted, and knows that a new batch was not proposed in the term. Any other
 * member could reject a duplicate of a batch that was proposed.
 */
import { forwardBatchesRememberedMax, forwardedBytesMax, forwardedCommandsMax } from '../../../base/limits.ts';
import { runToCompletion } from '../../../base/steps.ts';
import { isPrimaryCommand } from '../../lessor/primary/primary.ts';
import type { MemberId, Term } from '../../raft/entry.ts';
import { decodeForwarded } from '../../store/commands/codec.ts';
import type { Command, OriginatedCommand } from '../../store/commands/command.ts';
import type { ForwardCommands, ForwardRejection } from '../peer-message.ts';

/** A command that is not yet in the leader's log. */
export interface OutgoingCommand {
  readonly encoded: Uint8Array;
  readonly command: Command;
}

/** The batch numbers received from one boot of a member, within a window below the highest. */
interface SeenBatches {
  readonly boot: number;
  highest: number;
  readonly batches: Set<number>;
}

export class ForwardQueue {
  readonly #seen = new Map<MemberId, SeenBatches>();
  #queue: OutgoingCommand[] = [];
  #queuedBytes = 0;
  readonly #isMember: (member: MemberId) => boolean;

  /** `isMember` tells whether a member is in the current configuration. */
  constructor(isMember: (member: MemberId) => boolean) {
    this.#isMember = isMember;
  }

  /** Commands to propose, in order of arrival. */
  queued(): readonly OutgoingCommand[] {
    return this.#queue;
  }

  /** Removes the first `count`, which were proposed. */
  dequeue(count: number): void {
    for (let i = 0; i < count; i++) this.#queuedBytes -= countedBytes(this.#queue[i] as OutgoingCommand);
    this.#queue = count === this.#queue.length ? [] : this.#queue.slice(count);
  }

  /**
   * Accepts a new batch for the current term. `commands` are its decoded commands. Returns the rejections to send if
   * the queue is full or `noSpace` applies (S5). Ignores commands that are malformed or whose origin is not the sender.
   */
  accept(
    message: ForwardCommands,
    self: MemberId,
    leaderTerm: Term | undefined,
    noSpace: (command: Command) => boolean,
    commands: readonly (OriginatedCommand | undefined)[] = runToCompletion(decodeForwarded(message.commands)),
  ): ForwardRejection[] {
    if (leaderTerm === undefined || message.term !== leaderTerm) return [];
    if (!this.#markSeen(message)) return [];
    const rejected = { overloaded: [] as number[], noSpace: [] as number[] };
    for (const [i, encoded] of message.commands.entries()) {
      const decoded = commands[i];
      if (decoded === undefined) continue;
      const { origin, command } = decoded;
      const isFromSender = origin.member === message.from && origin.boot === message.boot;
      if (!isFromSender || isLeaderOnly(command)) continue;
      if (noSpace(command)) {
        rejected.noSpace.push(origin.seq);
      } else if (this.#queue.length >= forwardedCommandsMax || this.#queuedBytes >= forwardedBytesMax) {
        rejected.overloaded.push(origin.seq);
      } else {
        const forwarded = { encoded, command };
        this.#queue.push(forwarded);
        this.#queuedBytes += countedBytes(forwarded);
      }
    }
    const { from: to, term, boot } = message;
    return (['overloaded', 'noSpace'] as const)
      .filter((reason) => rejected[reason].length > 0)
      .map((reason) => ({ type: 'forwardRejection', from: self, to, term, boot, reason, seqs: rejected[reason] }));
  }

  /**
   * Records the batch. Returns false for a repeated batch, one of an older boot, or one below the remembered window.
   * Removed members are forgotten when a new sender appears. Any later batch of theirs could be a repeated one.
   */
  #markSeen({ from, boot, batch }: ForwardCommands): boolean {
    let seen = this.#seen.get(from);
    if (seen === undefined) {
      if (!this.#isMember(from)) return false;
      for (const member of this.#seen.keys()) if (!this.#isMember(member)) this.#seen.delete(member);
    }
    if (seen === undefined || boot > seen.boot) {
      seen = { boot, highest: 0, batches: new Set() };
      this.#seen.set(from, seen);
    }
    if (boot < seen.boot || seen.batches.has(batch) || batch <= seen.highest - forwardBatchesRememberedMax) {
      return false;
    }
    seen.batches.add(batch);
    seen.highest = Math.max(seen.highest, batch);
    if (seen.batches.size > 2 * forwardBatchesRememberedMax) {
      for (const old of seen.batches) if (old <= seen.highest - forwardBatchesRememberedMax) seen.batches.delete(old);
    }
    return true;
  }

  /** Drops the queued commands when leadership is lost. */
  clear(): void {
    this.#queue = [];
    this.#queuedBytes = 0;
  }
}

/** The size that counts towards the limit. It is capped so that one huge command does not fill the queue. */
function countedBytes({ encoded }: OutgoingCommand): number {
  return Math.min(encoded.length, forwardedBytesMax / 4);
}

/** Whether only the leader may create the command. Such commands are never forwarded (L13). */
function isLeaderOnly(command: Command): boolean {
  const types = ['sweep', 'raise', 'frozen', 'skip', 'recover', 'beginWait', 'recordLockTtl'];
  return isPrimaryCommand(command) || types.includes(command.type);
}
