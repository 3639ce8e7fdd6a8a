/**
 * One socket between two members, as frames. Owns parsing, keepalive, backpressure and the end of the connection. Knows no handshake and no
 * messages. Frames are either read one by one (`read`: handshake, question, snapshot) or consumed on arrival (`consume`: messages). A
 * silent connection is closed, even where TCP would wait for ever.
 */
import type { Socket } from 'node:net';
import { assert } from '../base/assert.ts';
import { peerFirstFrameBytesMax, peerFrameBytesMax } from '../base/limits.ts';
import { DirectSocket, largeChunkBytesMin, readBytesPerTurnMax } from '../socket/direct-socket.ts';
import { remoteHost } from '../socket/remote-host.ts';
import { type Frame, type FrameBytes, FrameParser, type FrameType, FrameWriter } from './frame.ts';
import { Headway } from './headway.ts';
import { PartsJoiner } from './parts.ts';
import type { PeerTimings } from './timings.ts';

/** Bytes in and out of one channel. */
export interface ChannelBytes {
  received: number;
  sent: number;
}

export class Channel {
  /** The remote address, without and with its port. */
  readonly host: string;
  readonly address: string;
  readonly bytes: ChannelBytes = { received: 0, sent: 0 };
  /** The last ping's round trip; undefined before the first. */
  rttMs: number | undefined;
  /** Called with every round trip, in milliseconds. */
  onRoundTrip: ((ms: number) => void) | undefined;
  /** Resolves when reading and writing end, for any reason. A refused connection stays open a little longer, to deliver its last frame. */
  readonly stopped: Promise<void>;
  /** Resolves later, when the socket is closed. */
  readonly ended: Promise<void>;

  readonly #socket: Socket;
  readonly #direct: DirectSocket;
  /** For small frames, so that strangers cost little memory. */
  readonly #writer = new FrameWriter(1024);
  readonly #parser = new FrameParser(peerFirstFrameBytesMax);
  /** Undefined until the handshake is over: a stranger may send no parts. */
  #joiner: PartsJoiner | undefined;
  readonly #headway = new Headway();
  #why: string | undefined;
  #tellStopped: () => void = () => {};
  #reader: ((frame: Frame | undefined) => void) | undefined;
  #consume: ((frame: Frame) => void) | undefined;
  #drainWaiters: (() => void)[] = [];
  #onDrain: (() => void) | undefined;
  #keepalive: NodeJS.Timeout | undefined;
  /** Of large chunks in this turn of the event loop. */
  #turnBytes = 0;
  #lastSignMs = performance.now();

  /** Takes over a connected socket. */
  constructor(socket: Socket) {
    this.#socket = socket;
    this.#direct = new DirectSocket(socket);
    this.host = remoteHost(socket) ?? '?';
    this.address = `${this.host}:${socket.remotePort ?? 0}`;
    socket.setNoDelay(true);
    // Reads on demand: a stranger's bytes stay in the socket until a reader waits for them.
    socket.pause();
    socket.on('data', (chunk: Buffer) => this.#arrived(chunk));
    socket.on('drain', () => this.#drained());
    socket.on('error', (error) => this.end(error.message));
    socket.on('end', () => this.end('closed by the other side'));
    this.stopped = new Promise((resolve) => {
      this.#tellStopped = resolve;
    });
    this.ended = new Promise((resolve) => {
      socket.on('close', () => {
        this.end('connection closed');
        resolve();
      });
    });
  }

  /** Why the connection ended; undefined while it is open. */
  get why(): string | undefined {
    return this.#why;
  }

  /** Time since the last sign of life. */
  get silentMs(): number {
    return performance.now() - this.#lastSignMs;
  }

  /** Bytes written but not yet accepted by the kernel. */
  get waitingBytes(): number {
    return this.#socket.writableLength;
  }

  /** Whether parts of long messages may be sent: not if the other side has much to read before them. */
  get takesParts(): boolean {
    return this.#headway.mayGo(performance.now());
  }

  /** After the handshake: allows long frames, and starts the silence timeout. */
  open(timings: PeerTimings): void {
    this.#parser.allow(peerFrameBytesMax);
    this.#joiner = new PartsJoiner();
    this.#lastSignMs = performance.now();
    let lastTickMs = this.#lastSignMs;
    this.#keepalive = setInterval(() => {
      const nowMs = performance.now();
      // This process was suspended. The peer's data wait in the socket, so its silence proves nothing.
      if (nowMs - lastTickMs > timings.pingMs * 2) this.#lastSignMs = nowMs;
      lastTickMs = nowMs;
      const backlog = this.#socket.isPaused();
      if (!backlog && nowMs - this.#lastSignMs > timings.silenceMs) return this.end('no sign of life');
      if (this.#socket.writableLength === 0) this.write('ping', (writer) => writer.f64(nowMs));
    }, timings.pingMs);
    this.#keepalive.unref();
  }

  /** The next frame other than a ping; undefined once the connection has ended. One caller at a time. */
  read(): Promise<Frame | undefined> {
    assert(this.#reader === undefined && this.#consume === undefined, 'channel: one reader at a time');
    return new Promise((resolve) => {
      this.#reader = resolve;
      this.#pump();
    });
  }

  /** Passes all further frames except pings to `consume`, synchronously on arrival. */
  consume(consume: (frame: Frame) => void): void {
    assert(this.#reader === undefined && this.#consume === undefined, 'channel: one reader at a time');
    this.#consume = consume;
    this.#direct.readInto((chunk) => this.#arrived(chunk));
    this.#pump();
  }

  /** Calls back whenever the socket has room again, or parts may be sent again. */
  onDrain(call: () => void): void {
    this.#onDrain = call;
  }

  /** Sends one frame. */
  write(type: FrameType, fill: Parameters<FrameWriter['frame']>[1]): void {
    const frame = this.#writer.frame(type, fill);
    assert(frame !== undefined, `channel: ${type} fits a frame`);
    this.send([frame]);
  }

  /** Sends prepared frames, in one system call if the socket is free. */
  send(frames: readonly FrameBytes[]): void {
    if (this.#why !== undefined) return;
    const socket = this.#socket;
    const [first] = frames;
    if (frames.length === 1 && first?.pieces.length === 1 && first.isPart !== true) {
      this.#sendPiece(first.pieces[0] as Buffer);
      return;
    }
    let partBytes = 0;
    socket.cork();
    for (const frame of frames) {
      this.bytes.sent += frame.bytes;
      if (frame.isPart === true) partBytes += frame.bytes;
      for (const piece of frame.pieces) socket.write(piece);
    }
    if (partBytes > 0) {
      const nowMs = performance.now();
      this.#headway.sent(partBytes, nowMs);
      this.write('ping', (writer) => writer.f64(nowMs));
    }
    socket.uncork();
  }

  #sendPiece(piece: Buffer): void {
    this.bytes.sent += piece.length;
    const taken = this.#direct.offer(piece);
    if (taken < piece.length) this.#socket.write(piece.subarray(taken));
  }

  /** Resolves when the kernel has accepted all written data, or the connection has ended. */
  drained(): Promise<void> {
    if (this.#why !== undefined || !this.#socket.writableNeedDrain) return Promise.resolve();
    return new Promise((resolve) => this.#drainWaiters.push(resolve));
  }

  /** Sends queued data, then closes; after `graceMs` at the latest. */
  finish(why: string, graceMs: number): void {
    if (this.#why !== undefined) return;
    this.#stop(why);
    const timer = setTimeout(() => this.#socket.destroy(), graceMs);
    this.#socket.once('close', () => clearTimeout(timer));
    // Keep reading: unread data would turn the close into a reset, which could destroy our last frame.
    this.#socket.resume();
    this.#socket.end();
  }

  /** Closes at once. */
  end(why: string): void {
    if (this.#why === undefined) this.#stop(why);
    this.#socket.destroy();
  }

  #stop(why: string): void {
    this.#why = why;
    this.#tellStopped();
    clearInterval(this.#keepalive);
    this.#consume = undefined;
    const reader = this.#reader;
    this.#reader = undefined;
    reader?.(undefined);
    this.#wakeDrainWaiters();
  }

  #arrived(chunk: Buffer): void {
    if (this.#why !== undefined) return;
    this.bytes.received += chunk.byteLength;
    this.#lastSignMs = performance.now();
    this.#parser.push(chunk);
    this.#pump();
    if (this.#consume !== undefined && chunk.length >= largeChunkBytesMin) this.#pace(chunk.length);
  }

  /** Leaves the rest of a flood in the socket until the next turn of the event loop. */
  #pace(bytes: number): void {
    if (this.#turnBytes === 0) {
      setImmediate(() => {
        this.#turnBytes = 0;
        this.#socket.resume();
      });
    }
    this.#turnBytes += bytes;
    if (this.#turnBytes >= readBytesPerTurnMax) this.#socket.pause();
  }

  #pump(): void {
    while (this.#why === undefined && (this.#reader !== undefined || this.#consume !== undefined)) {
      const frame = this.#parser.next();
      if (frame === undefined) {
        this.#socket.resume();
        return;
      }
      if (typeof frame === 'string') this.end(frame);
      else if (frame.type === 'ping' || frame.type === 'pong') this.#pinged(frame);
      else if (frame.type === 'part') this.#join(frame.body);
      else this.#hand(frame);
    }
    if (this.#why !== undefined) {
      const reader = this.#reader;
      this.#reader = undefined;
      reader?.(undefined);
    } else this.#socket.pause();
  }

  #join(part: Buffer): void {
    const joined = this.#joiner === undefined ? 'unexpected part frame' : this.#joiner.take(part);
    if (typeof joined === 'string') this.end(joined);
    else if (joined !== undefined) this.#hand(joined);
  }

  #hand(frame: Frame): void {
    const reader = this.#reader;
    this.#reader = undefined;
    if (reader !== undefined) reader(frame);
    else this.#consume?.(frame);
  }

  #pinged(frame: Frame): void {
    const sentMs = frame.body.byteLength === 8 ? frame.body.readDoubleLE(0) : Number.NaN;
    if (Number.isNaN(sentMs)) this.end('malformed ping');
    else if (frame.type === 'pong') {
      const nowMs = performance.now();
      // A pong echoes this process's clock. Any other value would corrupt the latency metrics.
      if (sentMs < 0 || sentMs > nowMs) this.end('malformed pong');
      else if (this.#headway.answered(sentMs, nowMs)) this.#onDrain?.();
      else {
        this.rttMs = nowMs - sentMs;
        this.onRoundTrip?.(this.rttMs);
      }
    }
    // A peer that does not read gets no second answer.
    else if (this.#socket.writableLength === 0) this.write('pong', (writer) => writer.f64(sentMs));
  }

  #drained(): void {
    this.#lastSignMs = performance.now();
    this.#wakeDrainWaiters();
    this.#onDrain?.();
  }

  #wakeDrainWaiters(): void {
    const waiters = this.#drainWaiters;
    this.#drainWaiters = [];
    for (const wake of waiters) wake();
  }
}
