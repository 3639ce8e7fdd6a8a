/** Load of unary calls: clients that call again after each answer. */
import { Call, type Connection } from './connection.ts';
import { type Asked, type Check, Loop, wrong } from './loop.ts';
import type { Told } from './meter.ts';

class OneCall extends Call {
  readonly connection: Connection;
  readonly #check: Check;
  readonly #done: (call: OneCall, problem: string) => void;
  sentMs = 0;
  #answered = false;

  constructor(connection: Connection, check: Check, done: (call: OneCall, problem: string) => void) {
    super();
    this.connection = connection;
    this.#check = check;
    this.#done = done;
  }

  ask(path: string, request: Buffer, sentMs: number): void {
    this.sentMs = sentMs;
    this.#answered = false;
    this.connection.open(path, this, request);
  }

  message(bytes: Buffer, from: number, to: number): void {
    this.#answered = this.#check(bytes, from, to);
  }

  ended(code: number, text: string): void {
    this.#done(this, code !== 0 ? `${code} ${text}` : this.#answered ? '' : wrong);
  }
}

/** Clients that each call again as soon as they have an answer. */
export class ClosedLoop extends Loop {
  readonly #calls: readonly OneCall[];
  readonly #asked: Asked;

  constructor(meter: Told, connections: readonly Connection[], clients: number, asked: Asked) {
    super(meter);
    this.#asked = asked;
    const done = (call: OneCall, problem: string): void => this.#done(call, problem);
    this.#calls = Array.from(
      { length: clients },
      (_, n) => new OneCall(connections[n % connections.length] as Connection, asked.check, done),
    );
  }

  start(): void {
    for (const call of this.#calls) {
      this.began();
      this.#again(call, performance.now());
    }
    for (const { connection } of this.#calls) connection.flush();
  }

  #again(call: OneCall, nowMs: number): void {
    const request = this.stopping || call.connection.closed ? undefined : this.#asked.next();
    if (request === undefined) this.over();
    else call.ask(this.#asked.path, request, nowMs);
  }

  #done(call: OneCall, problem: string): void {
    if (problem === '') this.meter.done(call.sentMs, call.connection.nowMs);
    else this.failed(problem);
    this.#again(call, call.connection.nowMs);
  }
}
