/**
 * Connects a client's socket to an HTTP/2 `Connection`, which does no I/O itself.
 * - Input: each chunk from the socket is parsed, and then the RPCs whose requests it completed are run. A busy
 *   connection pauses until the next event loop iteration, so that it cannot delay the others.
 * - Output: frames collect until `GrpcServer` calls `send`, so that many responses share one write. Until the client
 *   reads them, they count against the *send budget* (`listener/send-budget.ts`).
 * - Lifetime: the server's *preface*, its first frames, makes the connection usable for a gRPC client. A GOAWAY frame
 *   tells the client to open another connection, while its open RPCs finish.
 */
import type { Socket } from 'node:net';
import {
  clientSocketBytesMax,
  grpcGoawayMsMax,
  largeChunkBytesMin,
  statusTextCongestedBytesMax,
  waitingMessageBytes,
} from '../../base/limits.ts';
import type { SharedLimit } from '../../base/shared-limit.ts';
import type { UploadAccount } from '../../base/upload-budget.ts';
import { libraryUserAgent } from '../../proto/user-agent.ts';
import { Connection } from '../http2/connection.ts';
import type { FrameWriter } from '../http2/frame-writer.ts';
import { errorCodes } from '../http2/protocol.ts';
import type { RequestHeaders } from '../http2/request-headers.ts';
import type { Stream } from '../http2/stream.ts';
import type { ConnectionHost } from '../http2/streams.ts';
import { remoteHost } from '../socket/remote-host.ts';
import { distrustEvent } from '../tls/certificate-policy.ts';
import { clientCommonName } from '../tls/common-name.ts';
import type { CallConnection, CallOptions } from './call.ts';
import type { Deadlines } from './deadlines.ts';
import { encodeStatusMessage } from './framing.ts';
import type { AcceptedConnection } from './listener/protocol-server.ts';
import { LivenessTracker } from './liveness-tracker.ts';
import { SocketOutput } from './socket-output.ts';

/** Frames parsed before yielding to the event loop. HEADERS and RST_STREAM count as several. */
const frameWorkMax = 384;
/** RPCs of a closed connection that are aborted before yielding to the event loop. */
const abortsPerIterationMax = 128;

/** The state that all connections share. `GrpcServer` implements it. */
export interface GrpcHost {
  readonly options: CallOptions & { readonly streamsPerConnectionMax: number };
  readonly deadlines: Deadlines;
  readonly streamLimit: SharedLimit;
  /** Calls `send` at the end of this event loop iteration. A connection requests this at most once until then. */
  requestSend(connection: GrpcConnection): void;
  /** Reports input. The server then delays all output until it has read the other sockets too. */
  recordRead(): void;
  onRequest(connection: GrpcConnection, stream: Stream, headers: RequestHeaders): void;
}

/** A request within this time after a redirect is taken for its retry; see `tryRedirect`. */
const retryMsMax = 400;

export class GrpcConnection implements ConnectionHost, CallConnection {
  readonly accepted: AcceptedConnection;
  readonly certificateName: string | undefined;
  readonly options: CallOptions;
  readonly deadlines: Deadlines;
  readonly http2: Connection;
  readonly #host: GrpcHost;
  readonly #socket: Socket;
  readonly #output: SocketOutput;
  #name: string | undefined;
  #liveness: LivenessTracker | undefined;
  /** Calls whose request arrived in the chunk being read. */
  #readyCalls: { run(): void }[] = [];
  #isSendRequested = false;
  /** For `tryRedirect`: its last success, and whether `goAway` was called. */
  #lastRedirectMs = Number.NEGATIVE_INFINITY;
  #wasAskedToReconnect = false;
  /** When input was last read, and when the last PING was sent, by `performance.now()`. */
  lastReadMs: number;
  lastPingMs: number;
  #isPrefaceDelayed = false;
  #prefaceSentMs: number;
  #lastStreamEndMs: number;
  #wasShutDownIdle = false;
  /** Whether a request has arrived. */
  isUsed = false;
  /** The client is this project's Node.js library. */
  #isLibrary = false;

  constructor(accepted: AcceptedConnection, host: GrpcHost) {
    this.accepted = accepted;
    this.certificateName = host.options.certificatesNameUsers ? clientCommonName(accepted.socket) : undefined;
    this.#socket = accepted.socket;
    this.#output = new SocketOutput(accepted.socket);
    this.#host = host;
    this.options = host.options;
    this.deadlines = host.deadlines;
    this.lastReadMs = performance.now();
    this.lastPingMs = this.lastReadMs;
    this.#lastStreamEndMs = this.lastReadMs;
    this.#prefaceSentMs = this.lastReadMs;
    const account = host.streamLimit.account(remoteHost(accepted.socket) ?? 'unix');
    this.http2 = new Connection(this, host.options.streamsPerConnectionMax, account);
    accepted.trackBufferedBytes(() => this.#countBufferedBytes());
    accepted.uploads.enableThrottle(this.http2.streams.receiveWindows);
  }

  get name(): string {
    this.#name ??= `${remoteHost(this.#socket) ?? 'unix'}:${this.#socket.remotePort}`;
    return this.#name;
  }

  get liveness(): LivenessTracker {
    this.#liveness ??= new LivenessTracker(this, this.#socket);
    return this.#liveness;
  }

  get uploads(): UploadAccount {
    return this.accepted.uploads;
  }

  // Input

  listen(): void {
    this.#socket.on('data', (chunk: Buffer) => {
      this.lastReadMs = performance.now();
      this.#host.recordRead();
      const isComplete = this.#read(chunk);
      // After a large chunk, more is probably waiting. If this iteration's time is used up, that is read in the next.
      if (isComplete && chunk.length >= largeChunkBytesMin && this.options.scheduler.isSpent()) this.#deferReading();
    });
    this.#socket.on('drain', () => this.requestSend());
    // The connection will soon be closed because its CA is no longer trusted, so the client should open another.
    this.#socket.once(distrustEvent, () => this.goAway());
    this.#socket.resume();
  }

  /** Parses a chunk. Returns false if it has so many frames that the rest waits for the next event loop iteration. */
  #read(chunk: Buffer): boolean {
    const { receiveWindows } = this.http2.streams;
    const unconsumedBefore = receiveWindows.unconsumedBytes;
    // A stalled client gets no memory for its uploads until it sends something.
    this.uploads.recordInput();
    const consumed = this.http2.read(chunk, this.lastReadMs, frameWorkMax);
    // Paused RPCs keep their input in memory.
    this.#chargeMemoryInUse(receiveWindows.unconsumedBytes - unconsumedBefore);
    if (consumed < chunk.length) this.#deferReading(chunk.subarray(consumed));
    if (this.#readyCalls.length > 0) this.#runReadyCalls();
    return consumed === chunk.length;
  }

  /** Pauses reading until the next event loop iteration, which starts with the `remainder` of a chunk. */
  #deferReading(remainder?: Buffer): void {
    this.#socket.pause();
    setImmediate(() => {
      if (this.#socket.destroyed) return;
      // The socket emits its next chunk only after this callback has returned, so the remainder comes first.
      this.#socket.resume();
      if (remainder === undefined) return;
      this.lastReadMs = performance.now();
      this.#read(remainder);
    });
  }

  runAfterChunk(call: { run(): void }): void {
    this.#readyCalls.push(call);
  }

  #runReadyCalls(): void {
    const calls = this.#readyCalls;
    this.#readyCalls = [];
    for (const call of calls) call.run();
  }

  onRequest(stream: Stream, headers: RequestHeaders): void {
    if (!this.isUsed) this.#onFirstRequest(headers);
    this.#sendPreface();
    this.#host.onRequest(this, stream, headers);
  }

  #onFirstRequest(headers: RequestHeaders): void {
    this.isUsed = true;
    this.#isLibrary = headers.get('user-agent')?.startsWith(libraryUserAgent) === true;
    // `shutdownIdle` may have set a timeout.
    this.accepted.setTimeout(Number.POSITIVE_INFINITY);
  }

  addQueuedRequestBytes(bytes: number): void {
    this.http2.streams.receiveWindows.addBacklog(bytes);
  }

  /** Stops the client from sending the rest, once the current `send` has passed the response to the socket. */
  onResponseEndedBeforeRequest(): void {
    setImmediate(() => this.http2.streams.resetUnfinishedRequests());
  }

  // The send budget. Nothing is released explicitly: when the charges reach a limit, it calls `#countBufferedBytes`.

  /** Unsent output, and the input of paused RPCs. */
  #countBufferedBytes(): number {
    const { bufferedBytes, receiveWindows } = this.http2.streams;
    return bufferedBytes + receiveWindows.unconsumedBytes + this.#output.bufferedBytes;
  }

  tryReserveResponse(bytes: number, pieces = 1): boolean {
    return this.accepted.tryReserve(bytes + pieces * waitingMessageBytes);
  }

  /** The bytes count even if this is refused: the budget first calls `#countBufferedBytes`, which includes them. */
  #chargeMemoryInUse(bytes: number): void {
    if (bytes > 0) this.accepted.tryReserve(bytes);
  }

  get isSendBudgetFull(): boolean {
    return this.accepted.full;
  }

  /** A long text is truncated if it does not fit into the send budget. */
  encodeStatusMessage(message: string): string {
    const text = encodeStatusMessage(message);
    const fits = text.length <= statusTextCongestedBytesMax || this.tryReserveResponse(text.length);
    return fits ? text : encodeStatusMessage(message, statusTextCongestedBytesMax);
  }

  // Output

  requestSend(): void {
    if (this.#isSendRequested) return;
    this.#isSendRequested = true;
    this.#host.requestSend(this);
  }

  /** Writes pending output until the socket buffers `clientSocketBytesMax`. The rest follows on 'drain'. */
  send(writer: FrameWriter): void {
    this.#isSendRequested = false;
    const socket = this.#socket;
    if (socket.destroyed || socket.writableEnded || this.#isPrefaceDelayed) return;
    // The send budget may destroy the socket during the loop.
    for (let more = true; more && !socket.destroyed && socket.writableLength < clientSocketBytesMax;) {
      more = this.http2.write(writer);
      if (writer.length > 0) this.#chargeMemoryInUse(this.#output.write(writer));
    }
    if (this.http2.ended) this.#endSocket();
  }

  /**
   * A closed socket would respond to further input with a TCP reset, which can discard the last frames. So it stays
   * open for a while, unless the client closes it.
   */
  #endSocket(): void {
    this.accepted.setTimeout(grpcGoawayMsMax);
    this.#socket.end();
  }

  // Lifetime

  /**
   * Sends nothing until `delay` resolves or a request arrives. A gRPC client does not use a connection before it has
   * the server's preface, whereas other HTTP/2 clients send their request at once.
   */
  delayPreface(delay: Promise<void>): void {
    this.#isPrefaceDelayed = true;
    void delay.then(() => this.#sendPreface());
  }

  #sendPreface(): void {
    if (!this.#isPrefaceDelayed) return;
    this.#isPrefaceDelayed = false;
    this.#prefaceSentMs = performance.now();
    this.requestSend();
  }

  /** How long the client has been able to use the connection. */
  readyMs(nowMs: number): number {
    return this.#isPrefaceDelayed ? 0 : nowMs - this.#prefaceSentMs;
  }

  /**
   * A member that cannot serve *redirects* an RPC: it refuses the stream, and gRPC retries at the next endpoint. If the
   * client is back within `retryMsMax`, it probably has no other endpoint, and gets an ordinary error instead.
   */
  tryRedirect(): boolean {
    // The library retries after an ordinary error too, and can then report its cause.
    if (this.#isLibrary) return false;
    // After a GOAWAY, no retry arrives on this connection.
    if (this.#wasAskedToReconnect) return true;
    const isRetry = this.lastReadMs - this.#lastRedirectMs < retryMsMax;
    if (isRetry) return false;
    this.#lastRedirectMs = this.lastReadMs;
    return true;
  }

  goAway(): void {
    this.#wasAskedToReconnect = true;
    this.http2.shutdown();
  }

  /** `Reconnects` spares such a connection, because the Node.js library would lose its open RPCs after a GOAWAY. */
  get hasOpenLibraryCalls(): boolean {
    return this.#isLibrary && this.http2.streams.count > 0;
  }

  ping(nowMs: number): void {
    this.lastPingMs = nowMs;
    this.http2.ping();
  }

  onIdle(): void {
    this.#lastStreamEndMs = performance.now();
  }

  needsIdleShutdown(nowMs: number, idleMs: number): boolean {
    return !this.#wasShutDownIdle && this.http2.streams.count === 0 && nowMs - this.#lastStreamEndMs >= idleMs;
  }

  /**
   * Sends GOAWAY, and does not wait long for a client that has never sent a request. Any other may only be paused, and
   * send a request when it resumes, before it reads the GOAWAY. So it is left to the server's keepalive.
   */
  shutdownIdle(): void {
    this.#wasShutDownIdle = true;
    this.http2.shutdown();
    if (!this.isUsed) this.accepted.setTimeout(grpcGoawayMsMax);
  }

  /** The final GOAWAY tells a client that resumes later which requests were not processed, so that it repeats them. */
  closeUnresponsive(): void {
    this.http2.end(errorCodes.noError);
  }

  destroy(): void {
    this.#socket.destroy();
  }

  /** Aborts the RPCs of a closed socket, a limited number per event loop iteration. */
  onClose(): void {
    // The getter creates a tracker if there is none yet. One that was created later would never learn of the close.
    this.liveness.markClosed();
    if (this.http2.streams.abort(abortsPerIterationMax)) setImmediate(() => this.onClose());
  }
}
