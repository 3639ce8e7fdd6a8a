/** Generates closed-loop load with unary RPCs. */
import { Call, type Connection } from './connection.ts';
import { invalidResponse, Loop, type RequestSource, type ResponseCheck } from './loop.ts';
import type { Recorder } from './meter.ts';

class UnaryClient extends Call {
  readonly connection: Connection;
  readonly #check: ResponseCheck;
  readonly #done: (call: UnaryClient, error: string) => void;
  sentMs = 0;
  #hasValidResponse = false;

  constructor(connection: Connection, check: ResponseCheck, done: (call: UnaryClient, error: string) => void) {
    super();
    this.connection = connection;
    this.#check = check;
    this.#done = done;
  }

  send(path: string, request: Buffer, sentMs: number): void {
    this.sentMs = sentMs;
    this.#hasValidResponse = false;
    this.connection.open(path, this, request);
  }

  message(bytes: Buffer, from: number, to: number): void {
    this.#hasValidResponse = this.#check(bytes, from, to);
  }

  ended(code: number, text: string): void {
    this.#done(this, code !== 0 ? `${code} ${text}` : this.#hasValidResponse ? '' : invalidResponse);
  }
}

/** Each client sends its next request as soon as it has a response. */
export class ClosedLoop extends Loop {
  readonly #calls: readonly UnaryClient[];
  readonly #source: RequestSource;

  constructor(meter: Recorder, connections: readonly Connection[], clients: number, source: RequestSource) {
    super(meter);
    this.#source = source;
    const done = (call: UnaryClient, error: string): void => this.#done(call, error);
    this.#calls = Array.from(
      { length: clients },
      (_, n) => new UnaryClient(connections[n % connections.length] as Connection, source.check, done),
    );
  }

  start(): void {
    for (const call of this.#calls) {
      this.clientStarted();
      this.#sendNext(call, performance.now());
    }
    for (const { connection } of this.#calls) connection.flush();
  }

  #sendNext(call: UnaryClient, nowMs: number): void {
    const request = this.stopping || call.connection.closed ? undefined : this.#source.next();
    if (request === undefined) this.clientFinished();
    else call.send(this.#source.path, request, nowMs);
  }

  #done(call: UnaryClient, error: string): void {
    if (error === '') this.meter.done(call.sentMs, call.connection.nowMs);
    else this.failed(error);
    this.#sendNext(call, call.connection.nowMs);
  }
}
