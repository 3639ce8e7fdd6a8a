/**
 * Decodes and validates the commands in appends and forwarded batches before they reach Raft, to which payloads are
 * opaque. Large messages are decoded over several turns, and later ones wait in order. The commands of an entry are
 * cached until it is applied.
 * Invariants: D1 (replicas have identical state), D4 (all releases decode commands identically).
 */
import { emptyBytes } from '../../base/bytes.ts';
import { decodedBytesMax } from '../../base/limits.ts';
import type { Steps } from '../../base/steps.ts';
import type { Entry, Index, MemberId } from '../raft/entry.ts';
import type { Append } from '../raft/message.ts';
import { decodeForwarded, decodePayload } from '../store/commands/codec.ts';
import type { OriginatedCommand } from '../store/commands/command.ts';
import { largeTxnBytes, precomputeGrowth } from '../store/quota.ts';
import type { ForwardCommands } from './peer-message.ts';

interface CachedEntry {
  /** Eviction clears both fields, because a `Map` keeps deleted values alive through young-generation collections. */
  payload: Uint8Array;
  commands: readonly OriginatedCommand[] | undefined;
}

const stepsPerTurnMax = 2;

export interface DecodedMessage {
  readonly message: Append | ForwardCommands;
  /** For a forwarded batch: its commands in order, with undefined for each malformed one. */
  readonly commands?: readonly (OriginatedCommand | undefined)[];
}

export class CommandDecoder {
  readonly #valueBytes: (key: Uint8Array) => number;
  readonly #onMalformed: (from: MemberId, reason: string) => void;
  #cache = new Map<Index, CachedEntry>();
  #cachedBytes = 0;
  #waiting: (Append | ForwardCommands)[] = [];
  #steps: Steps<DecodedMessage | undefined> | undefined;

  /** `valueBytes` returns a key's value length. `onMalformed` is called for each message with an invalid command. */
  constructor(
    valueBytes: (key: Uint8Array) => number = () => 0,
    onMalformed: (from: MemberId, reason: string) => void = () => undefined,
  ) {
    this.#onMalformed = onMalformed;
    this.#valueBytes = valueBytes;
  }

  /** Whether a message is partly decoded, so that `decode` must be called again in the next turn. */
  get hasPending(): boolean {
    return this.#waiting.length > 0;
  }

  /**
   * Queues `message`, or continues without one, and returns the messages that are now fully decoded. An append with an
   * invalid command is dropped as if lost, because a committed invalid command would crash every member at every start.
   */
  decode(message?: Append | ForwardCommands): readonly DecodedMessage[] {
    if (message !== undefined) {
      this.#waiting.push(message);
      if (this.#waiting.length > 1) return [];
    }
    const messages: DecodedMessage[] = [];
    for (let budget = stepsPerTurnMax; budget > 0;) {
      const next = this.#waiting[0];
      if (next === undefined) break;
      this.#steps ??= next.type === 'append' ? this.#decodeAppend(next) : this.#decodeForwarded(next);
      const step = this.#steps.next();
      if (step.done !== true) {
        budget--;
        continue;
      }
      this.#steps = undefined;
      this.#waiting.shift();
      if (step.value !== undefined) messages.push(step.value);
    }
    return messages;
  }

  /** Takes the cached commands of an entry. Returns undefined if they must be decoded again. */
  takeCached({ index, payload }: Entry): readonly OriginatedCommand[] | undefined {
    const decoded = this.#cache.get(index);
    if (decoded === undefined) return undefined;
    const commands = decoded.payload === payload ? decoded.commands : undefined;
    this.#evict(index, decoded);
    return commands;
  }

  /** Also computes how much each large transaction adds to the state, so that the quota check stays short. */
  *#decodeForwarded(message: ForwardCommands): Steps<DecodedMessage> {
    const commands = yield* decodeForwarded(message.commands);
    if (commands.includes(undefined)) this.#onMalformed(message.from, 'an invalid forwarded command');
    for (let i = 0; i < commands.length; i++) {
      const each = commands[i];
      if (each?.command.type === 'txn' && (message.commands[i] as Uint8Array).length >= largeTxnBytes) {
        commands[i] = { ...each, command: yield* precomputeGrowth(each.command, this.#valueBytes) };
      }
    }
    return { message, commands };
  }

  /** Caches the commands of each entry. Returns undefined if one is invalid. */
  *#decodeAppend(message: Append): Steps<DecodedMessage | undefined> {
    for (const entry of message.entries) {
      if (entry.kind !== 'commands') continue;
      const commands = yield* decodePayload(entry.payload);
      if (typeof commands === 'string') {
        this.#onMalformed(message.from, `an invalid command at index ${entry.index}: ${commands}`);
        return undefined;
      }
      this.#store(entry, commands);
    }
    return { message };
  }

  #store({ index, payload }: Entry, commands: readonly OriginatedCommand[]): void {
    const before = this.#cache.get(index);
    if (before !== undefined) this.#evict(index, before);
    if (this.#cachedBytes + payload.length > decodedBytesMax) {
      this.#cache = new Map();
      this.#cachedBytes = 0;
    }
    this.#cache.set(index, { payload, commands });
    this.#cachedBytes += payload.length;
  }

  #evict(index: Index, decoded: CachedEntry): void {
    this.#cache.delete(index);
    this.#cachedBytes -= decoded.payload.length;
    decoded.payload = emptyBytes;
    decoded.commands = undefined;
  }
}
