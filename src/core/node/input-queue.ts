/**
 * Queues the node's inputs in order. Each turn takes a bounded amount of work. While a *long command*, one that takes
 * several turns, is being applied, only inputs that do not touch the state machine are taken. Lease queries and their
 * responses have a separate queue, which every turn serves.
 * Invariants: L19 (unrelated entries never delay renewals).
 */
import { inputsPerTurnMax } from '../../base/limits.ts';
import type { Input } from './input.ts';
import { isDigestMessage, isForward } from './peer-message.ts';

/** The cost of a command or read, and of each transaction operation, relative to a renewal. */
const commandWork = 6;
const operationWork = 6;
/** The size from which a write counts as large. */
export const largeBytesMin = 16 * 1024;

export class InputQueue {
  readonly #perTurnMax: number;
  #inputs: Input[] = [];
  readonly #leaseInputs: Input[] = [];
  /** The number of leading inputs known to touch the state. They are not rescanned in each turn of a long command. */
  #scanned = 0;
  #largeBytes = 0;

  constructor(perTurnMax = inputsPerTurnMax) {
    this.#perTurnMax = perTurnMax;
  }

  get length(): number {
    return this.#inputs.length + this.#leaseInputs.length;
  }

  /** The approximate size of the queued large writes from local clients. */
  get largeBytes(): number {
    return this.#largeBytes;
  }

  get hasMoreThanTicks(): boolean {
    return this.#leaseInputs.length > 0 || this.#inputs.some(({ type }) => type !== 'tick');
  }

  push(input: Input): void {
    (isLeaseInput(input) ? this.#leaseInputs : this.#inputs).push(input);
    this.#largeBytes += largeWriteBytes(input);
  }

  /** Takes the inputs for one turn: at least one, and more up to the work limit. */
  take(): readonly Input[] {
    // Draining the backlog of a long command can take seconds, during which heartbeats must continue.
    return this.#scanned > 0
      ? [...this.takeStateless(), ...this.#takeBatch()]
      : this.#withLeaseInputs(this.#takeBatch());
  }

  /** Adds the turn's share of lease inputs. */
  #withLeaseInputs(others: readonly Input[]): readonly Input[] {
    const inputs = this.#leaseInputs;
    let end = 0;
    for (let budget = this.#perTurnMax; end < inputs.length && budget > 0; end++) {
      budget -= estimateWork(inputs[end] as Input);
    }
    return end === 0 ? others : inputs.splice(0, end).concat(others);
  }

  #takeBatch(): readonly Input[] {
    const inputs = this.#inputs;
    let end = 0;
    for (let budget = this.#perTurnMax; end < inputs.length && budget > 0; end++) {
      const input = inputs[end] as Input;
      budget -= estimateWork(input);
      this.#largeBytes -= largeWriteBytes(input);
    }
    this.#scanned = Math.max(0, this.#scanned - end);
    this.#inputs = end === inputs.length ? [] : inputs.slice(end);
    return end === inputs.length ? inputs : inputs.slice(0, end);
  }

  /** Takes all inputs that do not concern the state, and a share of the lease inputs. */
  takeStateless(): readonly Input[] {
    const taken: Input[] = [];
    for (const input of this.#inputs.splice(this.#scanned)) (isStateless(input) ? taken : this.#inputs).push(input);
    this.#scanned = this.#inputs.length;
    return this.#withLeaseInputs(taken);
  }
}

/** Returns the size of a large write, and otherwise 0. `growth` is set only on large transactions. */
function largeWriteBytes(input: Input): number {
  if (input.type !== 'propose') return 0;
  const { command } = input;
  let bytes = 0;
  if (command.type === 'put') bytes = command.key.length + command.value.length;
  else if (command.type === 'txn') bytes = command.growth?.newBytes ?? 0;
  return bytes < largeBytesMin ? 0 : bytes;
}

/**
 * Estimates the cost of an input. Size is ignored: taking large writes more slowly would make them pile up in this
 * queue, which has no size limit. `LargeWriteThrottle` holds them back before they are queued.
 */
function estimateWork(input: Input): number {
  if (input.type === 'barrier' || input.type === 'localBarrier') return commandWork;
  if (input.type === 'message' && input.message.type === 'forwardCommands') {
    return commandWork * input.message.commands.length;
  }
  if (input.type !== 'propose') return 1;
  const { command } = input;
  return command.type === 'txn'
    ? commandWork + operationWork * (command.success.length + command.failure.length)
    : commandWork;
}

function isLeaseInput(input: Input): boolean {
  const { type } = input.type === 'message' ? input.message : input;
  return type === 'leaseQuery' || type === 'forwardQueries' || type === 'forwardReplies';
}

/** Whether the input can be handled without touching the state machine. */
function isStateless(input: Input): boolean {
  switch (input.type) {
    case 'tick':
    case 'linkLost':
    case 'persisted':
    case 'backendWritten':
    case 'snapshotSent':
      return true;
    case 'message':
      return !isDigestMessage(input.message) && !isForward(input.message);
    default:
      return false;
  }
}
