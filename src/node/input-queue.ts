/**
 * The inputs waiting for a turn, in order. A turn takes a limited number; later ones wait for the next turn. While a long command is under
 * way, only inputs that do not concern the state are taken. Lease queries and their responses have a queue of their own, of which every
 * turn takes a share (L19).
 */
import { inputsPerTurnMax } from '../base/limits.ts';
import type { Input } from './input.ts';
import { isDigestMessage, isForward } from './peer-message.ts';

/** A command or a read takes as long as so many renewals, and so does each operation of a txn. */
const commandWork = 6;
const operationWork = 6;
/** Calls that waited for a long command count so many times, as all are answered together, by code that V8 has not run lately. */
const waitedWeight = 5;
/** A write is large from this size on. */
export const largeBytesMin = 16 * 1024;

export class InputQueue {
  readonly #perTurnMax: number;
  #inputs: Input[] = [];
  readonly #leaseInputs: Input[] = [];
  /** So many of the first are known to concern the state: a long command takes thousands of turns. */
  #passed = 0;
  /** So many of the first have waited for a long command. */
  #waited = 0;
  #largeBytes = 0;

  constructor(perTurnMax = inputsPerTurnMax) {
    this.#perTurnMax = perTurnMax;
  }

  get length(): number {
    return this.#inputs.length + this.#leaseInputs.length;
  }

  /** The same without a first input that is a sync of the log. */
  get lengthBehindSync(): number {
    return this.length - (this.#inputs[0]?.type === 'persisted' ? 1 : 0);
  }

  /** About how many bytes the large writes of this member's clients add. */
  get largeBytes(): number {
    return this.#largeBytes;
  }

  get hasMoreThanTicks(): boolean {
    return this.#leaseInputs.length > 0 || this.#inputs.some(({ type }) => type !== 'tick');
  }

  push(input: Input): void {
    (isLeaseInput(input) ? this.#leaseInputs : this.#inputs).push(input);
    this.#largeBytes += largeBytesOf(input);
  }

  /** All that `takeStateless` has left wait for a long command: later turns take their calls in smaller lots. */
  heldUp(): void {
    this.#waited = this.#passed;
  }

  /** Some of those are still here. */
  get isHeldUp(): boolean {
    return this.#waited > 0;
  }

  /** Takes the turn's inputs: at least one, up to the limit of work; each query in a batch counts. */
  take(): readonly Input[] {
    // To take them all may last seconds, in which heartbeats must go on.
    return this.isHeldUp ? [...this.takeStateless(), ...this.#takeFirst()] : this.#withLeaseInputs(this.#takeFirst());
  }

  /** Adds the turn's share of lease inputs. */
  #withLeaseInputs(others: readonly Input[]): readonly Input[] {
    const inputs = this.#leaseInputs;
    let end = 0;
    for (let left = this.#perTurnMax; end < inputs.length && left > 0; end++) left -= workOf(inputs[end] as Input);
    return end === 0 ? others : inputs.splice(0, end).concat(others);
  }

  #takeFirst(): readonly Input[] {
    const inputs = this.#inputs;
    let end = 0;
    for (let left = this.#perTurnMax; end < inputs.length && left > 0; end++) {
      const input = inputs[end] as Input;
      left -= workOf(input) * (end < this.#waited ? waitedWeight : 1);
      this.#largeBytes -= largeBytesOf(input);
    }
    this.#passed = Math.max(0, this.#passed - end);
    this.#waited = Math.max(0, this.#waited - end);
    this.#inputs = end === inputs.length ? [] : inputs.slice(end);
    return end === inputs.length ? inputs : inputs.slice(0, end);
  }

  /** Takes all inputs that do not concern the state, and a share of the lease inputs. */
  takeStateless(): readonly Input[] {
    const taken: Input[] = [];
    for (const input of this.#inputs.splice(this.#passed)) (isStateless(input) ? taken : this.#inputs).push(input);
    this.#passed = this.#inputs.length;
    return this.#withLeaseInputs(taken);
  }
}

/** Only a txn whose request is large has been measured. */
function largeBytesOf(input: Input): number {
  if (input.type !== 'propose') return 0;
  const { command } = input;
  let bytes = 0;
  if (command.type === 'put') bytes = command.key.length + command.value.length;
  else if (command.type === 'txn') bytes = command.growth?.newBytes ?? 0;
  return bytes < largeBytesMin ? 0 : bytes;
}

/** Bytes do not count: they would wait here, ahead of every limit. Large writes wait outside (`largeBytes`). */
function workOf(input: Input): number {
  if (input.type === 'leaseQueries') return input.count;
  if (input.type === 'barrier') return commandWork;
  if (input.type === 'message' && input.message.type === 'forwardCommands')
    return commandWork * input.message.commands.length;
  if (input.type !== 'propose') return 1;
  const { command } = input;
  return command.type === 'txn'
    ? commandWork + operationWork * (command.success.length + command.failure.length)
    : commandWork;
}

function isLeaseInput(input: Input): boolean {
  const { type } = input.type === 'message' ? input.message : input;
  return type === 'leaseQueries' || type === 'question' || type === 'forwardQueries' || type === 'forwardReplies';
}

/** Whether the input concerns only the log, other members, or what this member wrote. */
function isStateless(input: Input): boolean {
  switch (input.type) {
    case 'tick':
    case 'linkLost':
    case 'persisted':
    case 'imageWritten':
    case 'snapshotSent':
      return true;
    case 'message':
      return !isDigestMessage(input.message) && !isForward(input.message);
    default:
      return false;
  }
}
