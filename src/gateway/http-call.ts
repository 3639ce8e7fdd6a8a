/**
 * One HTTP request as a service's call, and its answer as the service's output. Owns the end of the call, whether it is answered, failed,
 * late or left by its client: the signal then aborts once, and nothing more is written.
 */
import type { OutgoingHttpHeaders } from 'node:http';
import { remoteHost } from '../socket/remote-host.ts';
import { callEnded, RpcError, rpcError } from '../wire/errors.ts';
import type { LongAnswer } from '../wire/long-answer.ts';
import { readTurns } from '../wire/read-turns.ts';
import type { CallContext, Outgoing } from '../wire/transport.ts';
import { errorJson, gatewayErrors, httpStatus, streamErrorJson } from './errors.ts';
import type { HttpConnections, HttpRequest, HttpResponse } from './exchange.ts';
import { jsonParts } from './json-parts.ts';
import { messageJson } from './json-write.ts';
import type { Route } from './routes.ts';

/** Sent with every answer of the port, like etcd's default `--cors='*'`. */
export const corsHeaders = {
  'Access-Control-Allow-Headers': 'accept, content-type, authorization',
  'Access-Control-Allow-Methods': 'POST, GET, OPTIONS, PUT, DELETE',
  'Access-Control-Allow-Origin': '*',
} as const;

const jsonHeaders = { ...corsHeaders, 'Content-Type': 'application/json' } as const;
const grpcType = 'application/grpc';
const timerMsMax = 2 ** 31 - 1;
/** Units of a Grpc-Timeout header, in milliseconds. */
const unitMs: ReadonlyMap<string, number> = new Map([
  ['H', 3_600_000],
  ['M', 60_000],
  ['S', 1_000],
  ['m', 1],
  ['u', 1e-3],
  ['n', 1e-6],
]);

export interface HttpCallOptions {
  /** Unsent bytes of a stream at which `write` returns false. */
  readonly bufferBytesMax: number;
  readonly connections: HttpConnections;
}

export class HttpCall implements CallContext, Outgoing {
  readonly route: Route;
  readonly request: HttpRequest;
  timeoutMs: number | undefined;
  readonly metadata = { get: (name: string): string | undefined => this.#metadatum(name) };
  readonly #response: HttpResponse;
  readonly #abort = new AbortController();
  readonly #options: HttpCallOptions;
  #timer: NodeJS.Timeout | undefined;
  #pendingBytes = 0;
  #wakeAt = 0;
  #waiters: (() => void)[] = [];
  #over = false;
  /** An answer is only partly written. */
  #torn = false;

  constructor(route: Route, request: HttpRequest, response: HttpResponse, options: HttpCallOptions) {
    this.route = route;
    this.request = request;
    this.#response = response;
    this.#options = options;
    response.on('close', () => this.#finish());
    options.connections.whenClosed(request, () => this.#finish());
    // A broken connection also closes. Without a listener its error would end the process.
    response.on('error', () => this.#finish());
    this.timeoutMs = this.#readTimeout();
  }

  get connections(): HttpConnections {
    return this.#options.connections;
  }

  get peer(): string {
    const { socket } = this.request;
    return `${remoteHost(socket) ?? 'unix'}:${socket.remotePort}`;
  }

  get unread(): boolean {
    return this.connections.isFull(this.request);
  }

  get signal(): AbortSignal {
    return this.#abort.signal;
  }

  /** Answered, failed or left. Later output is ignored. */
  get over(): boolean {
    return this.#over;
  }

  /** Ends the call at once, and cuts the connection after the answers before this one. */
  cut(): void {
    this.#finish();
    this.#response.destroy();
  }

  /** Sends the answer of a unary call. */
  answer(message: Uint8Array): void {
    if (this.#over) return;
    const json = this.#json(message);
    if (json instanceof RpcError) {
      this.refuse(json);
      return;
    }
    this.#head(200, { 'Grpc-Metadata-Content-Type': grpcType, 'Content-Length': Buffer.byteLength(json) });
    this.#last(json);
  }

  /** Sends a long answer as it is made. A client that takes nothing for the time limit of a request is cut. */
  async answerSlowly(answer: LongAnswer): Promise<void> {
    if (this.#over) return;
    this.connections.sends(this.request);
    this.#head(200, { 'Grpc-Metadata-Content-Type': grpcType });
    await this.#parts(answer);
    if (!this.#over) this.#last();
  }

  /** Writes one long message of a stream, as one line. */
  async writeSlowly(message: LongAnswer): Promise<void> {
    if (this.#over) return;
    if (!this.#response.headersSent) this.#head(200, { 'Grpc-Metadata-Content-Type': grpcType });
    this.#push('{"result":');
    await this.#parts(message);
    if (!this.#over) this.#push('}\n');
  }

  async #parts(answer: LongAnswer): Promise<void> {
    this.#torn = true;
    for (const part of jsonParts(this.route.answer, answer)) {
      readTurns.spent(part.length);
      // Parts are sent even above the budget, or an answer might never end.
      const mayKeep = this.connections.mayKeep(this.request, part.length);
      if (!this.#push(part) || !mayKeep) await this.whenWritable(mayKeep ? undefined : 0);
      await readTurns.goOn(this.peer);
      if (this.#over) return;
    }
    this.#torn = false;
  }

  /** Answers with an error. */
  refuse(error: RpcError): void {
    if (this.#over) return;
    const json = errorJson(error);
    this.#head(httpStatus(error), { 'Content-Length': Buffer.byteLength(json) });
    this.#finish(error);
    this.#last(json);
  }

  /** Writes one message of a stream, as one line and one chunk. */
  write(message: Uint8Array): boolean {
    if (this.#over) return true;
    const json = this.#json(message);
    if (json instanceof RpcError) {
      this.fail(json);
      return true;
    }
    if (!this.#response.headersSent) this.#head(200, { 'Grpc-Metadata-Content-Type': grpcType });
    return this.#push(`{"result":${json}}\n`);
  }

  #push(text: string): boolean {
    const bytes = Buffer.from(text);
    this.#pendingBytes += bytes.length;
    this.#writeChunk(bytes, () => {
      this.#pendingBytes -= bytes.length;
      if (this.#pendingBytes <= this.#wakeAt) this.#wakeWaiters();
    });
    return this.#pendingBytes < this.#options.bufferBytesMax;
  }

  /**
   * Some clients parse each HTTP chunk as one JSON value. Node 26 merges the writes of one tick into one chunk, unless the socket is
   * already corked. The chunks of one tick still share a system call.
   */
  #writeChunk(chunk: Buffer | string, written?: () => void): void {
    const { socket } = this.#response;
    if (socket !== null && socket.writableCorked === 0) {
      socket.cork();
      process.nextTick(() => socket.uncork());
    }
    this.#response.write(chunk, written);
  }

  whenWritable(pendingBytesMax = this.#options.bufferBytesMax / 2): Promise<void> {
    this.#wakeAt = pendingBytesMax;
    if (this.#over || this.#pendingBytes <= pendingBytesMax) return Promise.resolve();
    return new Promise((resolve) => this.#waiters.push(resolve));
  }

  end(): void {
    if (this.#over) return;
    if (!this.#response.headersSent) this.#head(200, {});
    // A stream without messages is chunked too.
    this.#response.flushHeaders();
    this.#last();
  }

  fail(error: RpcError): void {
    if (this.#over) return;
    if (this.#torn) {
      // After part of an answer no error can be sent.
      this.cut();
      return;
    }
    if (!this.#response.headersSent) this.#head(httpStatus(error), {});
    this.#writeChunk(streamErrorJson(error));
    this.#finish(error);
    this.#last();
  }

  /** Returns the JSON, or the error to send instead. */
  #json(message: Uint8Array): string | RpcError {
    try {
      const json = messageJson(this.route.answer, message);
      const { connections } = this.#options;
      return connections.mayKeep(this.request, json.length) ? json : rpcError('tooManyRequests');
    } catch (error) {
      if (error instanceof RpcError) return error;
      throw error;
    }
  }

  #head(status: number, headers: OutgoingHttpHeaders): void {
    this.#response.writeHead(status, { ...jsonHeaders, ...headers });
  }

  #last(json?: string): void {
    this.#finish();
    this.#response.end(json);
  }

  #finish(why?: RpcError): void {
    if (this.#over) return;
    this.#over = true;
    clearTimeout(this.#timer);
    this.#abort.abort(why ?? callEnded);
    this.#wakeWaiters();
  }

  #wakeWaiters(): void {
    const waiters = this.#waiters;
    this.#waiters = [];
    for (const wake of waiters) wake();
  }

  /** `Grpc-Metadata-Token: x` is gRPC's `token: x`. `Authorization` keeps its name. */
  #metadatum(name: string): string | undefined {
    const { headers } = this.request;
    const found = name === 'authorization' ? headers.authorization : headers[`grpc-metadata-${name}`];
    return Array.isArray(found) ? found[0] : found;
  }

  /** Starts the timer of a Grpc-Timeout header. An invalid or expired one answers the call at once. */
  #readTimeout(): number | undefined {
    const given = this.request.headers['grpc-timeout'];
    if (given === undefined || given === '') return undefined;
    const text = String(given);
    const [, count, unit] = /^([+-]?\d+)([HMSmun])$/.exec(text) ?? [];
    if (count === undefined) {
      this.refuse(gatewayErrors.badTimeout(text));
      return undefined;
    }
    const ms = Number(count) * (unitMs.get(unit ?? '') ?? 0);
    if (ms < 1) this.#late();
    else if (ms <= timerMsMax) this.#timer = setTimeout(() => this.#late(), ms);
    return Math.max(0, ms);
  }

  #late(): void {
    if (this.#response.headersSent) this.fail(gatewayErrors.deadline());
    else this.refuse(gatewayErrors.deadline());
  }
}
