/**
 * A framed connection between two members, with keepalive and backpressure. Frames are either pulled with `read` (handshakes, probes,
 * snapshots) or pushed to a `consume` callback (messages). A connection that stays silent is closed, even if TCP would wait forever.
 */
import type { Socket } from 'node:net';
import { assert } from '../../base/assert.ts';
import { peerFirstFrameBytesMax, peerFrameBytesMax } from '../../base/limits.ts';
import { DirectSocket, largeChunkBytesMin, readBytesPerIterationMax } from '../socket/direct-socket.ts';
import { remoteHost } from '../socket/remote-host.ts';
import { FragmentWindow } from './fragment-window.ts';
import type { PeerTimings } from './timings.ts';
import { Reassembler } from './wire/fragments.ts';
import { type Frame, type FrameBytes, FrameParser, type FrameType, FrameWriter } from './wire/frame.ts';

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
  /** Resolves when reading and writing end, for any reason. A rejected connection stays open a little longer, to deliver its last frame. */
  readonly stopped: Promise<void>;
  /** Resolves later, when the socket is closed. */
  readonly ended: Promise<void>;

  readonly #socket: Socket;
  readonly #direct: DirectSocket;
  /** Its buffer is small, so that unauthenticated connections use little memory. */
  readonly #writer = new FrameWriter(1024);
  readonly #parser = new FrameParser(peerFirstFrameBytesMax);
  /**
   * Undefined during the handshake, because an unauthenticated peer may not send fragments (the pieces of a large frame, `part` on the
   * wire).
   */
  #reassembler: Reassembler | undefined;
  readonly #fragmentWindow = new FragmentWindow();
  #closeReason: string | undefined;
  #resolveStopped: () => void = () => {};
  #reader: ((frame: Frame | undefined) => void) | undefined;
  #consume: ((frame: Frame) => void) | undefined;
  #drainWaiters: (() => void)[] = [];
  #onDrain: (() => void) | undefined;
  #keepalive: NodeJS.Timeout | undefined;
  /** Bytes received in large chunks during this event loop iteration. */
  #iterationBytes = 0;
  #lastActivityMs = performance.now();

  /** Takes over a connected socket. */
  constructor(socket: Socket) {
    this.#socket = socket;
    this.#direct = new DirectSocket(socket);
    this.host = remoteHost(socket) ?? '?';
    this.address = `${this.host}:${socket.remotePort ?? 0}`;
    socket.setNoDelay(true);
    // An unauthenticated peer's bytes stay in the socket until a reader requests them.
    socket.pause();
    socket.on('data', (chunk: Buffer) => this.#onData(chunk));
    socket.on('drain', () => this.#handleDrain());
    socket.on('error', (error) => this.end(error.message));
    socket.on('end', () => this.end('closed by the other side'));
    this.stopped = new Promise((resolve) => {
      this.#resolveStopped = resolve;
    });
    this.ended = new Promise((resolve) => {
      socket.on('close', () => {
        this.end('connection closed');
        resolve();
      });
    });
  }

  /** Why the connection ended; undefined while it is open. */
  get closeReason(): string | undefined {
    return this.#closeReason;
  }

  /** The time since data last arrived or the socket last drained. */
  get idleMs(): number {
    return performance.now() - this.#lastActivityMs;
  }

  /** Bytes written but not yet accepted by the kernel. */
  get bufferedBytes(): number {
    return this.#socket.writableLength;
  }

  /** False while too many fragments are unacknowledged. */
  get canSendFragments(): boolean {
    return this.#fragmentWindow.canSend(performance.now());
  }

  /** Allows large frames and starts the keepalive. Call it after the handshake. */
  open(timings: PeerTimings): void {
    this.#parser.frameBytesMax = peerFrameBytesMax;
    this.#reassembler = new Reassembler();
    this.#lastActivityMs = performance.now();
    let lastTickMs = this.#lastActivityMs;
    this.#keepalive = setInterval(() => {
      const nowMs = performance.now();
      // This process was suspended. The peer's data may be waiting in the socket, so the silence proves nothing.
      if (nowMs - lastTickMs > timings.pingMs * 2) this.#lastActivityMs = nowMs;
      lastTickMs = nowMs;
      const isPaused = this.#socket.isPaused();
      if (!isPaused && nowMs - this.#lastActivityMs > timings.idleTimeoutMs) return this.end('keepalive timed out');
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
    this.#direct.readInto((chunk) => this.#onData(chunk));
    this.#pump();
  }

  /** Sets the callback for when the socket drains or the fragment window reopens. */
  onDrain(callback: () => void): void {
    this.#onDrain = callback;
  }

  write(type: FrameType, fill: Parameters<FrameWriter['frame']>[1]): void {
    const frame = this.#writer.frame(type, fill);
    assert(frame !== undefined, `channel: ${type} fits a frame`);
    this.send([frame]);
  }

  /** Sends prepared frames, in one system call if the socket is free. */
  send(frames: readonly FrameBytes[]): void {
    if (this.#closeReason !== undefined) return;
    const socket = this.#socket;
    const [first] = frames;
    if (frames.length === 1 && first?.pieces.length === 1 && first.isFragment !== true) {
      this.#sendPiece(first.pieces[0] as Buffer);
      return;
    }
    let fragmentBytes = 0;
    socket.cork();
    for (const frame of frames) {
      this.bytes.sent += frame.bytes;
      if (frame.isFragment === true) fragmentBytes += frame.bytes;
      for (const piece of frame.pieces) socket.write(piece);
    }
    if (fragmentBytes > 0) {
      const nowMs = performance.now();
      this.#fragmentWindow.recordSent(fragmentBytes, nowMs);
      this.write('ping', (writer) => writer.f64(nowMs));
    }
    socket.uncork();
  }

  #sendPiece(piece: Buffer): void {
    this.bytes.sent += piece.length;
    const written = this.#direct.tryWrite(piece);
    if (written < piece.length) this.#socket.write(piece.subarray(written));
  }

  /** Resolves when the kernel has accepted all written data, or the connection has ended. */
  drained(): Promise<void> {
    if (this.#closeReason !== undefined || !this.#socket.writableNeedDrain) return Promise.resolve();
    return new Promise((resolve) => this.#drainWaiters.push(resolve));
  }

  /** Sends queued data, then closes; after `graceMs` at the latest. */
  finish(reason: string, graceMs: number): void {
    if (this.#closeReason !== undefined) return;
    this.#stop(reason);
    const timer = setTimeout(() => this.#socket.destroy(), graceMs);
    this.#socket.once('close', () => clearTimeout(timer));
    // Keep reading: unread data would turn the close into a reset, which could destroy our last frame.
    this.#socket.resume();
    this.#socket.end();
  }

  /** Closes at once. */
  end(reason: string): void {
    if (this.#closeReason === undefined) this.#stop(reason);
    this.#socket.destroy();
  }

  #stop(reason: string): void {
    this.#closeReason = reason;
    this.#resolveStopped();
    clearInterval(this.#keepalive);
    this.#consume = undefined;
    const reader = this.#reader;
    this.#reader = undefined;
    reader?.(undefined);
    this.#wakeDrainWaiters();
  }

  #onData(chunk: Buffer): void {
    if (this.#closeReason !== undefined) return;
    this.bytes.received += chunk.byteLength;
    this.#lastActivityMs = performance.now();
    this.#parser.push(chunk);
    this.#pump();
    if (this.#consume !== undefined && chunk.length >= largeChunkBytesMin) this.#pace(chunk.length);
  }

  /** Pauses reading until the next event loop iteration once this iteration's budget is spent. */
  #pace(bytes: number): void {
    if (this.#iterationBytes === 0) {
      setImmediate(() => {
        this.#iterationBytes = 0;
        this.#socket.resume();
      });
    }
    this.#iterationBytes += bytes;
    if (this.#iterationBytes >= readBytesPerIterationMax) this.#socket.pause();
  }

  #pump(): void {
    while (this.#closeReason === undefined && (this.#reader !== undefined || this.#consume !== undefined)) {
      const frame = this.#parser.next();
      if (frame === undefined) {
        this.#socket.resume();
        return;
      }
      if (typeof frame === 'string') this.end(frame);
      else if (frame.type === 'ping' || frame.type === 'pong') this.#onPingOrPong(frame);
      else if (frame.type === 'part') this.#onFragment(frame.body);
      else this.#deliver(frame);
    }
    if (this.#closeReason !== undefined) {
      const reader = this.#reader;
      this.#reader = undefined;
      reader?.(undefined);
    } else this.#socket.pause();
  }

  #onFragment(fragment: Buffer): void {
    const result = this.#reassembler === undefined ? 'unexpected part frame' : this.#reassembler.push(fragment);
    if (typeof result === 'string') this.end(result);
    else if (result !== undefined) this.#deliver(result);
  }

  #deliver(frame: Frame): void {
    const reader = this.#reader;
    this.#reader = undefined;
    if (reader !== undefined) reader(frame);
    else this.#consume?.(frame);
  }

  #onPingOrPong(frame: Frame): void {
    const sentMs = frame.body.byteLength === 8 ? frame.body.readDoubleLE(0) : Number.NaN;
    if (Number.isNaN(sentMs)) this.end('malformed ping');
    else if (frame.type === 'pong') {
      const nowMs = performance.now();
      // A pong echoes this process's clock. Any other value would corrupt the latency metrics.
      if (sentMs < 0 || sentMs > nowMs) this.end('malformed pong');
      else if (this.#fragmentWindow.acknowledge(sentMs, nowMs)) this.#onDrain?.();
      else {
        this.rttMs = nowMs - sentMs;
        this.onRoundTrip?.(this.rttMs);
      }
    }
    // Pongs are not queued up for a peer that does not read.
    else if (this.#socket.writableLength === 0) this.write('pong', (writer) => writer.f64(sentMs));
  }

  #handleDrain(): void {
    this.#lastActivityMs = performance.now();
    this.#wakeDrainWaiters();
    this.#onDrain?.();
  }

  #wakeDrainWaiters(): void {
    const waiters = this.#drainWaiters;
    this.#drainWaiters = [];
    for (const wake of waiters) wake();
  }
}
