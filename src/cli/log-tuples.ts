/**
 * Reads a log's commands with msgpackr: their frame within an entry, and the types of their fields. Deliberately not with the state
 * machine's own codec, so that it prints exactly what is on disk, and proves that other programs can read the log.
 */
import { Unpackr } from 'msgpackr/unpack';

/** First bytes of an entry's payload. */
const knownFormats: readonly unknown[] = [1, 2, 3, 4];
const lengthBytes = 4;
const unpackr = new Unpackr({ useRecords: false, int64AsType: 'bigint' });

/** Commands in a form that this program does not know. */
export class Unreadable extends Error {
  override readonly name = 'Unreadable';
}

/** The commands of an entry, each a tuple. Throws `Unreadable`. */
export function commandsIn(payload: Uint8Array): readonly Tuple[] {
  const view = new DataView(payload.buffer, payload.byteOffset, payload.byteLength);
  const format = payload[0];
  if (!knownFormats.includes(format))
    throw new Unreadable(`commands of format ${format}; this version knows ${knownFormats.join(', ')}`);
  const commands: Tuple[] = [];
  for (let at = 1; at < payload.length; ) {
    const begin = at + lengthBytes;
    at = begin > payload.length ? begin : begin + view.getUint32(at);
    if (at > payload.length) throw new Unreadable('commands that are cut short');
    commands.push(new Tuple(unpacked(payload.subarray(begin, at))));
  }
  return commands;
}

function unpacked(bytes: Uint8Array): unknown {
  try {
    return unpackr.unpack(bytes);
  } catch (error) {
    throw new Unreadable(`a command that is no msgpack: ${error instanceof Error ? error.message : String(error)}`);
  }
}

/** Reads the fields of a tuple in order. Each method throws `Unreadable` if the next field has another type. */
export class Tuple {
  readonly #fields: readonly unknown[];
  #at = 0;

  constructor(fields: unknown) {
    if (!Array.isArray(fields)) throw new Unreadable('a command with something else in the place of a list');
    this.#fields = fields;
  }

  /** A lease id (signed) or a member id (unsigned). */
  id(): bigint {
    const field = this.#next();
    return typeof field === 'bigint' ? field : wrong('an id');
  }

  number(): number {
    const field = this.#next();
    return typeof field === 'number' ? field : wrong('a number');
  }

  bytes(): Uint8Array {
    const field = this.#next();
    return field instanceof Uint8Array ? field : wrong('bytes');
  }

  text(): string {
    const field = this.#next();
    return typeof field === 'string' ? field : wrong('a text');
  }

  /** A number, an id or bytes. */
  operand(): number | bigint | Uint8Array {
    const field = this.#next();
    const isOne = typeof field === 'number' || typeof field === 'bigint' || field instanceof Uint8Array;
    return isOne ? field : wrong('a number, an id or bytes');
  }

  /** One of `choices`, by its index. */
  choice(choices: readonly string[]): string {
    return choices[this.number()] ?? wrong(`one of ${choices.join(', ')}`);
  }

  /** Reads a nested list: calls `read` until its fields are used up, and returns the results. */
  list<T>(read: (list: Tuple) => T): readonly T[] {
    const list = new Tuple(this.#next());
    const made: T[] = [];
    while (list.#at < list.#fields.length) made.push(read(list));
    return made;
  }

  /** Reads a nested list of tuples: calls `read` for each, and returns the results. */
  tuples<T>(read: (tuple: Tuple) => T): readonly T[] {
    return this.list((list) => {
      const tuple = new Tuple(list.#next());
      return tuple.whole(read(tuple));
    });
  }

  /** Returns `made` if no field is left. */
  whole<T>(made: T): T {
    return this.#at === this.#fields.length ? made : wrong('nothing more');
  }

  #next(): unknown {
    return this.#fields[this.#at++];
  }
}

function wrong(expected: string): never {
  throw new Unreadable(`a command with something else in the place of ${expected}`);
}
