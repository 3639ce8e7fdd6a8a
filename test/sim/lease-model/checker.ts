/**
 * Tracks the chosen log of `LeaseModel`, and checks L1, L2, L2-mirror, L8 and R4 against it. An entry counts as applied
 * once it is chosen, which is the earliest time at which any member could apply it.
 */

import type { Entry } from '../../../src/core/raft/entry.ts';
import { StateMachine } from '../../../src/core/state/state-machine.ts';
import type { Command } from '../../../src/core/store/commands/command.ts';
import { unpackCommands } from '../../core/state/support/at-once.ts';
import { Violation } from '../violation.ts';

/** A keep-alive and its response. */
export interface ModelKeepAlive {
  readonly sentMs: number;
  /** The incarnation of the lease when the request was sent, or 0 if it did not exist. */
  readonly incarnation: number;
  /** The number of incarnations created before the request. */
  readonly incarnationCount: number;
  response: 'alive' | 'gone' | undefined;
}

export class LeaseModelChecker {
  readonly #machine = new StateMachine();
  #chosen: Entry[] = [];
  /** The current incarnation by lease ID, or 0 if the lease has ended. */
  readonly #incarnations = new Map<bigint, number>();
  #incarnationCount = 0;
  readonly #floorMs = new Map<number, number>();
  readonly #ends = new Map<number, { readonly atMs: number; readonly expired: boolean }>();

  recordRequest(id: bigint, nowMs: number): ModelKeepAlive {
    return {
      sentMs: nowMs,
      incarnation: this.#incarnations.get(id) ?? 0,
      incarnationCount: this.#incarnationCount,
      response: undefined,
    };
  }

  checkResponse(request: ModelKeepAlive, type: 'alive' | 'gone', grantedMs: number): void {
    request.response = type;
    const end = this.#ends.get(request.incarnation);
    if (type === 'gone') {
      if (request.incarnation !== 0 && end === undefined) {
        throw new Violation('L2-mirror', 'reported "not found" for a lease that existed throughout');
      }
      return;
    }
    const floorMs = request.sentMs + grantedMs;
    if (
      (end !== undefined && end.atMs < request.sentMs) ||
      (request.incarnation === 0 && request.incarnationCount === this.#incarnationCount)
    ) {
      throw new Violation('L2', 'a keep-alive succeeded although its lease had already ended');
    }
    if (end?.expired === true && end.atMs < floorMs) {
      throw new Violation('L1', `expired at ${end.atMs}, acknowledged until ${floorMs}`);
    }
    this.#floorMs.set(request.incarnation, Math.max(this.#floorMs.get(request.incarnation) ?? 0, floorMs));
  }

  /** Records that these entries are on a quorum and cannot be undone. */
  choose(log: readonly Entry[], nowMs: number): void {
    const commonLength = Math.min(log.length, this.#chosen.length);
    if (log[commonLength - 1] !== this.#chosen[commonLength - 1]) {
      throw new Violation('R4', 'two entries are chosen for one index');
    }
    for (const entry of log.slice(this.#chosen.length)) {
      this.#chosen.push(entry);
      const commands = entry.kind === 'commands' ? unpackCommands(entry.payload).map(({ command }) => command) : [];
      const before = commands.map((command) => this.#readLeases(command));
      this.#machine.apply(entry);
      commands.forEach((command, i) => {
        this.#checkCommand(command, before[i] ?? [], nowMs);
      });
    }
  }

  /** Returns the current state of the leases that a command refers to. */
  #readLeases(command: Command): { id: bigint; stamp: number; remainingMs: number }[] {
    const { lessor } = this.#machine;
    const ids = 'leases' in command ? command.leases.map(({ id }) => id) : 'id' in command ? [command.id] : [];
    return ids
      .map((id) => ({ id, slot: lessor.slotOf(id) }))
      .filter(({ slot }) => slot >= 0)
      .map(({ id, slot }) => ({ id, stamp: lessor.stampAt(slot), remainingMs: lessor.remainingMsAt(slot) }));
  }

  #checkCommand(
    command: Command,
    before: readonly { id: bigint; stamp: number; remainingMs: number }[],
    nowMs: number,
  ): void {
    const { lessor } = this.#machine;
    if (command.type === 'grant' && before.length === 0) {
      this.#incarnations.set(command.id, ++this.#incarnationCount);
      this.#floorMs.set(this.#incarnationCount, nowMs + command.ttlMs);
    }
    for (const { id, stamp, remainingMs } of before) {
      const slot = lessor.slotOf(id);
      const targetStamp = 'term' in command ? command.leases.find((lease) => lease.id === id)?.stamp : stamp;
      const changed = slot < 0 || lessor.remainingMsAt(slot) !== remainingMs;
      if (changed && targetStamp !== stamp) {
        throw new Violation('L8', `${command.type} touched another incarnation of its lease`);
      }
      if (slot < 0) this.#end(id, command.type === 'expire', nowMs);
    }
  }

  #end(id: bigint, expired: boolean, nowMs: number): void {
    const incarnation = this.#incarnations.get(id) ?? 0;
    this.#incarnations.set(id, 0);
    this.#ends.set(incarnation, { atMs: nowMs, expired });
    const floorMs = this.#floorMs.get(incarnation) ?? 0;
    if (expired && nowMs < floorMs) throw new Violation('L1', `expired at ${nowMs}, acknowledged until ${floorMs}`);
  }
}
