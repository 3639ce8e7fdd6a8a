/**
 * Passes the input of an HTTP/1.1 connection to Node's parser (docs/internals/transport.md#http11).
 *
 * Node parses everything that it reads, and one read may hold thousands of pipelined requests. They would fill the heap
 * and delay other clients. So the parser gets *slices*, none of which holds parts of two requests. The rest waits here
 * as bytes while the connection has too many open requests, or has used its share of the event loop iteration.
 * Invariants: V6 (pending work is bounded).
 */
import type { IncomingMessage, Server } from 'node:http';
import type { Socket } from 'node:net';
import { assert } from '../../../base/assert.ts';
import { httpReadAheadBytes } from '../../../base/limits.ts';
import type { Scheduler } from '../../../platform/scheduler.ts';
import type { AcceptedConnection } from '../../../transport/grpc/listener/protocol-server.ts';
import { remoteHost } from '../../../transport/socket/remote-host.ts';

/** A slice cannot be interrupted, and may hold hundreds of chunks or JSON values. */
const sliceBytesMax = 1_024;
/** Slices per iteration that do not wait for the scheduler. They suffice for a renewal. */
const promptSlicesMax = 4;
const noBytes = Buffer.alloc(0);

/** The undocumented parts of a socket that Node's HTTP server uses for backpressure. */
interface ServerSocket extends Socket {
  /** Much output is unsent. The parser must get no input until Node clears this. */
  readonly _paused?: boolean;
  readonly _handle?: { readStart(): void; readStop(): void } | null;
}

export class Http1Input {
  readonly #connection: AcceptedConnection;
  readonly #socket: ServerSocket;
  readonly #scheduler: Scheduler;
  readonly #mayOpenRequest: () => boolean;
  readonly #parse: (slice: Buffer) => void;
  /** Undefined once it has been called. */
  #endParser: (() => void) | undefined;
  #unparsed: Buffer = noBytes;
  /** The request whose body is arriving. */
  #request: IncomingMessage | undefined;
  /** The rest of its Content-Length, or 0 if it is chunked. */
  #bodyBytesLeft = 0;
  #promptSlices = 0;
  #isScheduled = false;
  #isReading = true;

  /** Gives the connection to `server`. Call `schedule` whenever `mayOpenRequest` may have become true. */
  constructor(server: Server, connection: AcceptedConnection, scheduler: Scheduler, mayOpenRequest: () => boolean) {
    const { socket } = connection;
    this.#connection = connection;
    this.#socket = socket;
    this.#scheduler = scheduler;
    this.#mayOpenRequest = mayOpenRequest;
    server.emit('connection', socket);
    this.#parse = takeLastListener(socket, 'data');
    this.#endParser = takeLastListener(socket, 'end');
    // With a listener for 'data', Node's parser no longer reads the socket by itself.
    socket.on('data', (chunk: Buffer) => this.#onData(chunk));
    socket.on('end', () => this.#advance());
    socket.on('drain', () => this.schedule());
  }

  /** Bytes of requests that have not begun. The rest of a body is left to the `UploadBudget`. */
  get pipelinedBytes(): number {
    return this.#request === undefined ? this.#unparsed.length : 0;
  }

  /** So many pipelined requests wait that the socket is not read, and a disconnection would go unnoticed. */
  get isBackedUp(): boolean {
    return this.pipelinedBytes >= httpReadAheadBytes;
  }

  /** Reports that the parser has reached the end of a request's headers. */
  onRequest(request: IncomingMessage): void {
    this.#request = request;
    this.#bodyBytesLeft = Number(request.headers['content-length'] ?? 0);
    request.on('resume', () => this.schedule());
  }

  /** Parses the waiting input in a later iteration, if it can by then. */
  schedule(): void {
    if (this.#isScheduled || this.#unparsed.length === 0) return;
    this.#isScheduled = true;
    // The connections of a host count as one client, so that it gains nothing by opening more. The next task is
    // queued outside this one, because the handlers must first have consumed what this one has parsed.
    void this.#scheduler
      .run('bulk', () => this.#parseSlices(), remoteHost(this.#socket))
      .then(() => {
        this.#isScheduled = false;
        this.#advance();
      });
  }

  #onData(chunk: Buffer): void {
    const wasEmpty = this.#unparsed.length === 0;
    this.#unparsed = wasEmpty ? chunk : Buffer.concat([this.#unparsed, chunk]);
    if (wasEmpty) this.#parseSlices();
    // The bytes count even if this is refused, because the send budget then counts `pipelinedBytes`.
    if (this.#unparsed.length > 0) this.#connection.tryReserve(chunk.length);
    this.#advance();
  }

  /** Starts or stops reading, and arranges the parser's next step. */
  #advance(): void {
    const socket = this.#socket;
    if (socket.destroyed) return;
    // A paused socket would go on reading, and keep an object for each packet. So its handle is stopped instead.
    if (this.#unparsed.length >= httpReadAheadBytes) {
      this.#isReading = false;
      socket._handle?.readStop();
      if (!socket.writable) socket.destroy();
    } else if (!this.#isReading && !socket.readableEnded) {
      this.#isReading = true;
      socket._handle?.readStart();
    }
    if (this.#canParse()) this.schedule();
    else if (this.#unparsed.length === 0 && socket.readableEnded) {
      this.#endParser?.();
      this.#endParser = undefined;
    }
  }

  #canParse(): boolean {
    const request = this.#request;
    if (this.#unparsed.length === 0 || !this.#socket.writable || this.#socket._paused === true) return false;
    if (request === undefined) return this.#mayOpenRequest();
    // A paused request keeps an object for each chunk, and a chunk may have one byte.
    return request.readableFlowing === true || request.readableLength === 0;
  }

  #parseSlices(): void {
    while (this.#canParse() && this.#takeTime()) {
      const length = this.#nextSliceLength();
      const slice = this.#unparsed.subarray(0, length);
      this.#unparsed = length < this.#unparsed.length ? this.#unparsed.subarray(length) : noBytes;
      if (this.#bodyBytesLeft > 0) this.#bodyBytesLeft -= length;
      this.#parse(slice);
      // Node pauses the socket along with its parser. Reading goes on, or a disconnection would go unnoticed.
      this.#socket.resume();
      if (this.#request?.complete === true) {
        this.#request = undefined;
        this.#bodyBytesLeft = 0;
      }
      // A new request's handler gets its body only in the next tick, where the scheduler cannot stop the work.
      if ((this.#request?.readableLength ?? 0) >= promptSlicesMax * sliceBytesMax) return;
    }
  }

  /** Whether one more slice may be parsed in this iteration. */
  #takeTime(): boolean {
    if (!this.#scheduler.isSpent()) return true;
    if (this.#promptSlices === promptSlicesMax) return false;
    if (this.#promptSlices++ === 0) setImmediate(() => (this.#promptSlices = 0));
    return true;
  }

  /** A slice ends with a body of known length, or with an empty line, which ends headers and chunked bodies. */
  #nextSliceLength(): number {
    const bytes = this.#unparsed.subarray(0, sliceBytesMax);
    if (this.#bodyBytesLeft > 0) return Math.min(bytes.length, this.#bodyBytesLeft);
    // The previous slice may have ended just before the empty line, or within it.
    const lineLength = bytes.indexOf('\n') + 1;
    if (lineLength <= '\r\n'.length) return lineLength === 0 ? bytes.length : lineLength;
    const index = bytes.indexOf('\n\r\n', lineLength - 1);
    return index < 0 ? bytes.length : index + '\n\r\n'.length;
  }
}

/** Removes the listener that Node's HTTP server has just added, and returns it. */
function takeLastListener(socket: Socket, event: 'data' | 'end'): (chunk?: Buffer) => void {
  const listener = socket.listeners(event).at(-1) as ((chunk?: Buffer) => void) | undefined;
  assert(listener !== undefined, "Node's HTTP server must listen to its sockets");
  socket.off(event, listener);
  return listener;
}
