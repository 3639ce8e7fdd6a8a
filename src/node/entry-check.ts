/**
 * Reads the commands in other members' messages, since Raft cannot read them and the state machine does not know Raft: the entries of a
 * leader's appends, which can be applied once this has accepted them (`raft/validate.ts` checks the rest), and commands that followers
 * forward. Reads long ones in steps; messages behind them wait, in order. What was read of an entry is kept until it is applied, for that
 * payload only. Invariants: D1, D4.
 */
import { emptyBytes } from '../base/bytes.ts';
import { decodedBytesMax } from '../base/limits.ts';
import { finish, type Steps } from '../base/steps.ts';
import type { Append } from '../raft/message.ts';
import { readingCommands, readingForwarded } from '../state/codec.ts';
import type { OriginatedCommand } from '../state/command.ts';
import { largeTxnBytes, measuringGrowth } from '../state/growth.ts';
import type { Entry, Index } from '../store/entry.ts';
import type { ForwardCommands } from './peer-message.ts';

interface Decoded {
  /** Both are cleared when the entry is forgotten, as a `Map` keeps deleted values from the young generation's collections. */
  payload: Uint8Array;
  commands: readonly OriginatedCommand[] | undefined;
}

const stepsPerTurnMax = 2;

/** A message whose commands are read. */
export type Checked =
  | { readonly message: Append }
  /** `commands`: one for each that was sent; undefined for malformed ones. */
  | { readonly message: ForwardCommands; readonly commands: readonly (OriginatedCommand | undefined)[] };

export class EntryCheck {
  readonly #valueBytes: (key: Uint8Array) => number;
  #decoded = new Map<Index, Decoded>();
  #bytes = 0;
  #waiting: (Append | ForwardCommands)[] = [];
  #steps: Steps<Checked | undefined> | undefined;

  /** `valueBytes` returns the length of a key's value. */
  constructor(valueBytes: (key: Uint8Array) => number = () => 0) {
    this.#valueBytes = valueBytes;
  }

  /** Some message is not read to its end: call `read` again in the next turn. */
  get waits(): boolean {
    return this.#waiting.length > 0;
  }

  /**
   * Takes another message, and returns those that are read now: none while an earlier one takes its steps. Drops an append with commands
   * that cannot be applied, as if lost: once committed, they would end every member for ever.
   */
  read(message?: Append | ForwardCommands): readonly Checked[] {
    if (message !== undefined && this.#waiting.push(message) > 1) return [];
    const checked: Checked[] = [];
    for (let left = stepsPerTurnMax; left > 0; ) {
      const next = this.#waiting[0];
      if (next === undefined) break;
      this.#steps ??= this.#checking(next);
      const step = this.#steps.next();
      if (step.done !== true) {
        left--;
        continue;
      }
      this.#steps = undefined;
      this.#waiting.shift();
      if (step.value !== undefined) checked.push(step.value);
    }
    return checked;
  }

  /** Whether all entries could be applied once committed. */
  all(entries: readonly Entry[]): boolean {
    return finish(this.#readingAll(entries));
  }

  /** Takes the decoded commands of a checked entry; undefined if they must be decoded again. */
  take({ index, payload }: Entry): readonly OriginatedCommand[] | undefined {
    const decoded = this.#decoded.get(index);
    if (decoded === undefined) return undefined;
    const commands = decoded.payload === payload ? decoded.commands : undefined;
    this.#forget(index, decoded);
    return commands;
  }

  *#checking(message: Append | ForwardCommands): Steps<Checked | undefined> {
    if (message.type === 'append') return (yield* this.#readingAll(message.entries)) ? { message } : undefined;
    const commands = yield* readingForwarded(message.commands);
    for (let at = 0; at < commands.length; at++) {
      const each = commands[at];
      if (each?.command.type === 'txn' && (message.commands[at] as Uint8Array).length >= largeTxnBytes)
        commands[at] = { ...each, command: yield* measuringGrowth(each.command, this.#valueBytes) };
    }
    return { message, commands };
  }

  *#readingAll(entries: readonly Entry[]): Steps<boolean> {
    for (const entry of entries) if (entry.kind === 'commands' && !(yield* this.#reading(entry))) return false;
    return true;
  }

  *#reading({ index, payload }: Entry): Steps<boolean> {
    const commands = yield* readingCommands(payload);
    if (typeof commands === 'string') return false;
    const before = this.#decoded.get(index);
    if (before !== undefined) this.#forget(index, before);
    if (this.#bytes + payload.length > decodedBytesMax) {
      this.#decoded = new Map();
      this.#bytes = 0;
    }
    this.#decoded.set(index, { payload, commands });
    this.#bytes += payload.length;
    return true;
  }

  #forget(index: Index, decoded: Decoded): void {
    this.#decoded.delete(index);
    this.#bytes -= decoded.payload.length;
    decoded.payload = emptyBytes;
    decoded.commands = undefined;
  }
}
