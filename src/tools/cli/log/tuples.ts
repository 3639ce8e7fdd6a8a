/**
 * Decodes the commands of a log entry into msgpack tuples. It deliberately avoids the state machine's codec, so that
 * the output shows exactly what is on disk, and proves that other programs can read the log.
 */
import { Unpackr } from 'msgpackr/unpack';

/** Supported versions of the command encoding, which is given in the first payload byte. */
const knownFormats: readonly unknown[] = [1, 2, 3, 4, 5, 6];
const lengthBytes = 4;
const unpackr = new Unpackr({ useRecords: false, int64AsType: 'bigint' });

/** Thrown for commands that are malformed or have an unknown format. */
export class DecodeError extends Error {
  override readonly name = 'DecodeError';
}

/** Returns one tuple per command. Throws `DecodeError`. */
export function decodeCommands(payload: Uint8Array): readonly Tuple[] {
  const view = new DataView(payload.buffer, payload.byteOffset, payload.byteLength);
  const format = payload[0];
  if (!knownFormats.includes(format)) {
    throw new DecodeError(`commands of format ${format}; this version knows ${knownFormats.join(', ')}`);
  }
  const commands: Tuple[] = [];
  for (let offset = 1; offset < payload.length;) {
    const begin = offset + lengthBytes;
    offset = begin > payload.length ? begin : begin + view.getUint32(offset);
    if (offset > payload.length) throw new DecodeError('truncated commands');
    commands.push(new Tuple(unpack(payload.subarray(begin, offset))));
  }
  return commands;
}

function unpack(bytes: Uint8Array): unknown {
  try {
    return unpackr.unpack(bytes);
  } catch (error) {
    throw new DecodeError(`invalid msgpack: ${error instanceof Error ? error.message : String(error)}`);
  }
}

/** Reads the fields of a tuple in order. Each method throws `DecodeError` if the next field has another type. */
export class Tuple {
  readonly #fields: readonly unknown[];
  #index = 0;

  constructor(fields: unknown) {
    if (!Array.isArray(fields)) throw new DecodeError('malformed command: expected a list');
    this.#fields = fields;
  }

  /** A lease id (signed) or a member id (unsigned). */
  id(): bigint {
    const field = this.#next();
    return typeof field === 'bigint' ? field : throwExpected('an id');
  }

  number(): number {
    const field = this.#next();
    return typeof field === 'number' ? field : throwExpected('a number');
  }

  bytes(): Uint8Array {
    const field = this.#next();
    return field instanceof Uint8Array ? field : throwExpected('bytes');
  }

  text(): string {
    const field = this.#next();
    return typeof field === 'string' ? field : throwExpected('a string');
  }

  /** A number, an id or bytes. */
  operand(): number | bigint | Uint8Array {
    const field = this.#next();
    const isOperand = typeof field === 'number' || typeof field === 'bigint' || field instanceof Uint8Array;
    return isOperand ? field : throwExpected('a number, an id or bytes');
  }

  /** One of `choices`, by its index. */
  choice(choices: readonly string[]): string {
    return choices[this.number()] ?? throwExpected(`one of ${choices.join(', ')}`);
  }

  /** Reads a nested list: calls `read` until its fields are used up, and returns the results. */
  list<T>(read: (list: Tuple) => T): readonly T[] {
    const list = new Tuple(this.#next());
    const result: T[] = [];
    while (list.#index < list.#fields.length) result.push(read(list));
    return result;
  }

  /** Reads a nested list of tuples: calls `read` for each, and returns the results. */
  tuples<T>(read: (tuple: Tuple) => T): readonly T[] {
    return this.list((list) => {
      const tuple = new Tuple(list.#next());
      return tuple.finish(read(tuple));
    });
  }

  /** Checks that all fields have been read, and returns `result`. */
  finish<T>(result: T): T {
    return this.#index === this.#fields.length ? result : throwExpected('no further fields');
  }

  #next(): unknown {
    return this.#fields[this.#index++];
  }
}

function throwExpected(expected: string): never {
  throw new DecodeError(`malformed command: expected ${expected}`);
}
