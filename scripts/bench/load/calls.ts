/** Individual RPCs over the load generator's connection, for benchmarks that examine each response. */
import { Call, Connection } from './connection.ts';

/** The result of a call; `message` is empty unless the code is 0. */
export interface CallResult {
  readonly code: number;
  readonly text: string;
  readonly message: Buffer;
  /** Time of its end, on `performance`'s clock. */
  readonly nowMs: number;
}

class UnaryCall extends Call {
  readonly #connection: Connection;
  readonly #done: (result: CallResult) => void;
  #message = Buffer.alloc(0);

  constructor(connection: Connection, done: (result: CallResult) => void) {
    super();
    this.#connection = connection;
    this.#done = done;
  }

  message(bytes: Buffer, from: number, to: number): void {
    this.#message = Buffer.from(bytes.subarray(from, to));
  }

  ended(code: number, text: string): void {
    this.#done({ code, text, message: this.#message, nowMs: this.#connection.nowMs });
  }
}

/** Sends at once; never rejects. */
export function callUnary(connection: Connection, path: string, framed: Buffer): Promise<CallResult> {
  return new Promise((resolve) => {
    connection.open(path, new UnaryCall(connection, resolve), framed);
    connection.flush();
  });
}

/** Like `callUnary`, but rejects unless the code is 0. */
export async function callOrThrow(connection: Connection, path: string, framed: Buffer): Promise<Buffer> {
  const { code, text, message } = await callUnary(connection, path, framed);
  if (code !== 0) throw new Error(`${path}: ${code} ${text}`);
  return message;
}

/** A stream that stays open, and reports its messages and its end. */
export class StreamCall extends Call {
  readonly #connection: Connection;
  readonly #onMessage: (bytes: Buffer, from: number, to: number, nowMs: number) => void;
  readonly #onEnd: (text: string) => void;

  constructor(
    connection: Connection,
    onMessage: (bytes: Buffer, from: number, to: number, nowMs: number) => void,
    onEnd: (text: string) => void,
  ) {
    super();
    this.#connection = connection;
    this.#onMessage = onMessage;
    this.#onEnd = onEnd;
  }

  message(bytes: Buffer, from: number, to: number): void {
    this.#onMessage(bytes, from, to, this.#connection.nowMs);
  }

  ended(code: number, text: string): void {
    this.#onEnd(`${code} ${text}`);
  }
}

export function withConnection<T>(endpoint: string, work: (connection: Connection) => Promise<T>): Promise<T> {
  const connection = new Connection(endpoint);
  return connection.ready.then(() => work(connection)).finally(() => connection.close());
}
