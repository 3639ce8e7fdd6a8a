/**
 * A client's socket with HTTP/2 on it: reads bytes, starts calls, and writes output in as few pieces as possible. Owns the socket; the
 * server decides when to write.
 */
import type { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import { append } from '../base/append.ts';
import { grpcGoodbyeMsMax, statusTextCrampedBytesMax, waitingMessageBytes } from '../base/limits.ts';
import type { SharedLimit } from '../base/shared-limit.ts';
import { Connection, type ConnectionHost, writerBytes } from '../h2/connection.ts';
import type { FrameWriter } from '../h2/frame-writer.ts';
import type { RequestHead } from '../h2/request-head.ts';
import type { Stream } from '../h2/stream.ts';
import { DirectSocket, largeChunkBytesMin } from '../socket/direct-socket.ts';
import { remoteHost } from '../socket/remote-host.ts';
import { ClientLine } from './client-line.ts';
import type { Deadlines } from './deadlines.ts';
import type { Call } from './grpc-call.ts';
import { statusText } from './grpc-frames.ts';
import type { CallOptions, Peer } from './grpc-peer.ts';
import type { AcceptedConnection } from './protocol-server.ts';

/** Frames read before other work gets the event loop; the begin and end of a call count as several. */
const frameWorkMax = 384;
/** Calls of a closed connection that end before other work gets the event loop. */
const endedPerTurnMax = 128;
/** Smaller pieces are copied: that is cheap, and lent memory is far larger than they are. */
const lentBytesMin = writerBytes / 4;

/** Shared by all connections. */
export interface GrpcHost {
  readonly options: CallOptions & { readonly streamsPerConnectionMax: number };
  readonly deadlines: Deadlines;
  readonly streamLimit: SharedLimit;
  /** Calls `send` at the end of this turn. Asked once until then. */
  sendable(connection: GrpcConnection): void;
  /** A socket has brought bytes. */
  reading(bytes: number, nowMs: number): void;
  /** In this turn, for connections that bring large chunks. */
  readonly hasReadEnough: boolean;
  called(connection: GrpcConnection, stream: Stream, head: RequestHead): void;
}

/** A call that follows a redirect within this time is taken for its retry, from a client with no other endpoint. */
const retryMsMax = 400;

export class GrpcConnection implements ConnectionHost, Peer {
  readonly accepted: AcceptedConnection;
  readonly certificateName: string | undefined;
  readonly #host: GrpcHost;
  #redirectedMs = Number.NEGATIVE_INFINITY;
  readonly #socket: Socket;
  readonly #direct: DirectSocket;
  readonly #http2: Connection;
  #name: string | undefined;
  #line: ClientLine | undefined;
  /** Calls whose request arrived in the chunk being read. */
  #asked: Call[] = [];
  #sendable = false;
  /** Unused memory of a lent buffer. Counts until the socket has nothing left to send. */
  #lent = 0;
  /** Buffered bytes of incomplete requests. */
  #partBytes = 0;
  nowMs: number;
  pingedMs: number;
  /** When its last call ended. */
  idleSinceMs: number;

  constructor(accepted: AcceptedConnection, host: GrpcHost) {
    this.accepted = accepted;
    this.certificateName = host.options.certificatesNameUsers ? commonNameOf(accepted.socket) : undefined;
    this.#socket = accepted.socket;
    this.#direct = new DirectSocket(accepted.socket);
    this.#host = host;
    this.nowMs = performance.now();
    this.pingedMs = this.nowMs;
    this.idleSinceMs = this.nowMs;
    const account = host.streamLimit.account(remoteHost(accepted.socket) ?? 'unix');
    this.#http2 = new Connection(this, host.options.streamsPerConnectionMax, account);
    accepted.keepsBy(
      () =>
        this.#http2.keptBytes +
        this.#http2.untakenBytes +
        this.#socket.writableLength +
        this.#lentBytes() +
        this.#partBytes,
    );
  }

  /** Starts reading. */
  listen(): void {
    const take = (chunk: Buffer): void => {
      this.nowMs = performance.now();
      this.#host.reading(chunk.length, this.nowMs);
      this.#read(chunk, chunk.length >= largeChunkBytesMin);
    };
    this.#socket.on('data', take);
    this.#direct.readInto(take);
    this.#socket.on('drain', () => this.sendable());
    this.#socket.resume();
  }

  get name(): string {
    this.#name ??= `${remoteHost(this.#socket) ?? 'unix'}:${this.#socket.remotePort}`;
    return this.#name;
  }

  get line(): ClientLine {
    this.#line ??= new ClientLine(this, this.#socket);
    return this.#line;
  }

  get options(): CallOptions {
    return this.#host.options;
  }

  get deadlines(): Deadlines {
    return this.#host.deadlines;
  }

  get streamCount(): number {
    return this.#http2.streamCount;
  }

  /** The client has answered the last ping. */
  get alive(): boolean {
    return this.#http2.alive;
  }

  mayKeep(bytes: number, pieces = 1): boolean {
    return this.accepted.mayKeep(bytes + pieces * waitingMessageBytes);
  }

  mayRedirect(): boolean {
    if (this.nowMs - this.#redirectedMs < retryMsMax) return false;
    this.#redirectedMs = this.nowMs;
    return true;
  }

  statusText(message: string): string {
    const text = statusText(message);
    const fits = text.length <= statusTextCrampedBytesMax || this.mayKeep(text.length);
    return fits ? text : statusText(message, statusTextCrampedBytesMax);
  }

  keepsPart(bytes: number): void {
    this.#partBytes += bytes;
  }

  addBacklog(bytes: number): void {
    this.#http2.addBacklog(bytes);
  }

  get full(): boolean {
    return this.accepted.full;
  }

  ping(nowMs: number): void {
    this.pingedMs = nowMs;
    this.#http2.ping();
  }

  goodbye(): void {
    this.#http2.goodbye();
  }

  /** Ends an idle connection, unless its client makes a call at the same moment. Cuts it after a time limit. */
  goodbyeInTime(): void {
    this.goodbye();
    this.accepted.allow(grpcGoodbyeMsMax);
    this.accepted.whenLate(() => {
      if (this.streamCount === 0) this.cut();
      else this.accepted.allow(Number.POSITIVE_INFINITY);
    });
  }

  cut(): void {
    this.#socket.destroy();
  }

  /** The socket is closed: ends its calls, some in each turn of the event loop. */
  lost(): void {
    // Made now if there is none: one that a late answer makes would count as open, and keep this connection.
    this.line.closed();
    if (this.#http2.lost(endedPerTurnMax)) setImmediate(() => this.lost());
  }

  /** Writes pending output, unless `socketBytesMax` still wait in the socket; then at its next 'drain'. */
  send(writer: FrameWriter, socketBytesMax: number): void {
    this.#sendable = false;
    const socket = this.#socket;
    if (socket.destroyed || socket.writableEnded) return;
    // The send budget may cut the socket meanwhile.
    for (let more = true; more && !socket.destroyed && socket.writableLength < socketBytesMax; ) {
      more = this.#http2.write(writer);
      if (writer.length > 0) this.#write(writer);
    }
    if (!this.#http2.ended) return;
    // Cuts a client that does not read the last frames.
    this.accepted.whenLate(undefined);
    this.accepted.allow(grpcGoodbyeMsMax);
    socket.destroySoon();
  }

  /** Copies only what the kernel does not take at once. Behind TLS, a large piece is lent to an empty socket instead. */
  #write(writer: FrameWriter): void {
    const socket = this.#socket;
    if (this.#direct.isFree) {
      const taken = this.#direct.offer(writer.bytes, writer.length);
      if (taken === writer.length) writer.clear();
      else socket.write(writer.take(taken));
      return;
    }
    if (writer.length < lentBytesMin || socket.writableLength > 0) {
      socket.write(writer.take());
      return;
    }
    socket.write(writer.written);
    if (socket.writableLength === 0) {
      writer.clear();
      return;
    }
    this.#lent = writer.part() - socket.writableLength;
    // Only counted: the piece itself was admitted.
    this.accepted.mayKeep(this.#lent);
  }

  /** Unused memory of a lent buffer, while the socket still sends. */
  #lentBytes(): number {
    if (this.#socket.writableLength === 0) this.#lent = 0;
    return this.#lent;
  }

  asked(call: Call): void {
    append(this.#asked, call);
  }

  // ── ConnectionHost ───────────────────────────────────────────────────────────────────────────────────────────────────────

  called(stream: Stream, head: RequestHead): void {
    this.#host.called(this, stream, head);
  }

  sendable(): void {
    if (this.#sendable) return;
    this.#sendable = true;
    this.#host.sendable(this);
  }

  lingering(): void {
    setImmediate(() => this.#http2.letGo());
  }

  idle(): void {
    this.idleSinceMs = performance.now();
  }

  /** Reads a chunk. One of thousands of frames takes several turns of the event loop. */
  #read(chunk: Buffer, isLarge: boolean): void {
    const { untakenBytes } = this.#http2;
    const read = this.#http2.read(chunk, this.nowMs, frameWorkMax);
    // Only counted: flow control has allowed these bytes.
    if (this.#http2.untakenBytes > untakenBytes) this.accepted.mayKeep(this.#http2.untakenBytes - untakenBytes);
    if (read < chunk.length) this.#rest(chunk.subarray(read));
    if (this.#asked.length > 0) this.#run();
    if (read === chunk.length && isLarge && this.#host.hasReadEnough) this.#rest(undefined);
  }

  /** Reads on in the next turn of the event loop, with what is `left` of a chunk first. */
  #rest(left: Buffer | undefined): void {
    this.#socket.pause();
    setImmediate(() => {
      if (this.#socket.destroyed) return;
      this.#socket.resume();
      if (left === undefined) return;
      this.nowMs = performance.now();
      this.#read(left, false);
    });
  }

  /** Runs calls only after what came with them is read, as that may cancel them. */
  #run(): void {
    const calls = this.#asked;
    this.#asked = [];
    for (const call of calls) call.run();
  }
}

/** The name in a certificate that the client has shown and the door has accepted. */
function commonNameOf(socket: Socket): string | undefined {
  if (!(socket instanceof TLSSocket) || !socket.authorized) return undefined;
  // There may be several names, whatever the types say.
  const names: unknown = socket.getPeerCertificate().subject?.CN;
  const name: unknown = Array.isArray(names) ? names.at(-1) : names;
  return typeof name === 'string' && name !== '' ? name : undefined;
}
