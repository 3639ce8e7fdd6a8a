/**
 * A framed connection between two members, with keepalive and backpressure. Frames are either pulled with `read`
 * (handshakes, boot queries, snapshots) or pushed to a `consume` callback (messages).
 *
 * A ping carries the sender's time, which the pong echoes. Frames arrive in order, so a pong also proves that
 * everything before its ping was read. Pings serve three purposes:
 * - Keepalive: a connection that stays silent is closed, even if TCP would wait forever.
 * - Flow control: only a *window* of unacknowledged bulk messages, such as log entries, may be in flight, so that a
 *   heartbeat does not wait long behind them (`SendWindow`).
 * - `delivered`, which waits until the other side has read everything.
 */
import type { Socket } from 'node:net';
import { assert } from '../../base/assert.ts';
import {
  largeChunkBytesMin,
  peerFirstFrameBytesMax,
  peerFrameBytesMax,
  peerReadBytesPerIterationMax,
} from '../../base/limits.ts';
import { remoteHost } from '../socket/remote-host.ts';
import { distrustEvent } from '../tls/certificate-policy.ts';
import { SendWindow } from './send-window.ts';
import type { PeerTimings } from './timings.ts';
import type { ByteWriter } from './wire/byte-writer.ts';
import { Reassembler } from './wire/fragments.ts';
import { type Frame, type FrameBytes, FrameParser, type FrameType, FrameWriter } from './wire/frame.ts';

export class Channel {
  /** The remote address, without and with its port. */
  readonly host: string;
  readonly address: string;
  receivedBytes = 0;
  sentBytes = 0;
  /** Called when the socket drains or `freeWindowBytes` may have grown. */
  onDrain: (() => void) | undefined;
  /** Called with the round-trip time of each keepalive ping. */
  onRoundTrip: ((ms: number) => void) | undefined;
  /**
   * Resolves when reading and writing end, for any reason. A rejected connection stays open a little longer, to deliver
   * its last frame.
   */
  readonly stopped: Promise<void>;
  /** Resolves later, when the socket is closed. */
  readonly closed: Promise<void>;
  /** Resolves some seconds before this side closes the connection because it no longer trusts the other's CA. */
  readonly distrusted: Promise<void>;

  readonly #socket: Socket;
  /** The writer's buffer is small, so that unauthenticated connections use little memory. */
  readonly #writer = new FrameWriter(1024);
  readonly #parser = new FrameParser(peerFirstFrameBytesMax);
  /** Joins the fragments (`part` frames) of a large frame. Undefined during the handshake, when none are allowed. */
  #reassembler: Reassembler | undefined;
  readonly #window = new SendWindow();
  #closeReason: string | undefined;
  #resolveStopped: () => void = () => {};
  #reader: ((frame: Frame | undefined) => void) | undefined;
  #consumer: ((frame: Frame) => void) | undefined;
  readonly #drainWaiters: (() => void)[] = [];
  /** Set by `delivered`. */
  #delivery: { readonly sinceMs: number; readonly resolve: () => void } | undefined;
  #keepalive: NodeJS.Timeout | undefined;
  /** Bytes received in large chunks during this event loop iteration. */
  #iterationBytes = 0;
  #lastActivityMs = performance.now();

  /** Takes over a connected socket. */
  constructor(socket: Socket) {
    this.#socket = socket;
    this.host = remoteHost(socket) ?? '?';
    this.address = `${this.host}:${socket.remotePort ?? 0}`;
    socket.setNoDelay(true);
    // An unauthenticated peer's bytes stay in the socket until a reader requests them.
    socket.pause();
    socket.on('data', (chunk: Buffer) => this.#onData(chunk));
    socket.on('drain', () => this.#handleDrain());
    socket.on('error', (error) => this.destroy(error.message));
    socket.on('end', () => this.destroy('closed by the other side'));
    this.stopped = new Promise((resolve) => {
      this.#resolveStopped = resolve;
    });
    this.distrusted = new Promise((resolve) => socket.once(distrustEvent, resolve));
    this.closed = new Promise((resolve) => {
      socket.on('close', () => {
        this.destroy('connection closed');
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

  /** How many more bytes of bulk messages may be sent before the peer acknowledges some. */
  get freeWindowBytes(): number {
    return this.#window.freeBytes;
  }

  /** Allows large frames and starts the keepalive. Call this after the handshake. */
  establish(timings: PeerTimings): void {
    this.#parser.frameBytesMax = peerFrameBytesMax;
    this.#reassembler = new Reassembler();
    this.#lastActivityMs = performance.now();
    let lastTickMs = this.#lastActivityMs;
    this.#keepalive = setInterval(() => {
      const nowMs = performance.now();
      // This process was suspended. The peer's data may be waiting in the socket, so the silence proves nothing.
      if (nowMs - lastTickMs > timings.pingMs * 2) this.#lastActivityMs = nowMs;
      lastTickMs = nowMs;
      // Nor does it prove anything while this side is not reading.
      const isPaused = this.#socket.isPaused();
      if (!isPaused && nowMs - this.#lastActivityMs > timings.idleTimeoutMs) return this.destroy('keepalive timed out');
      if (this.#socket.writableLength === 0) this.ping();
    }, timings.pingMs);
    this.#keepalive.unref();
  }

  /** Sends a ping, whose response is reported to `onRoundTrip`. */
  ping(): void {
    this.write('ping', (writer) => writer.f64(performance.now()));
  }

  /** Resolves when the other side has read all that was sent so far, or the connection ends. One caller at a time. */
  delivered(): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#delivery = { sinceMs: performance.now(), resolve };
    this.ping();
    return Promise.race([promise, this.stopped]);
  }

  /** The next frame other than a ping; undefined once the connection has ended. One caller at a time. */
  read(): Promise<Frame | undefined> {
    assert(this.#reader === undefined && this.#consumer === undefined, 'channel: must have at most one reader');
    if (this.#closeReason !== undefined) return Promise.resolve(undefined);
    return new Promise((resolve) => {
      this.#reader = resolve;
      this.#deliverFrames();
    });
  }

  /** Passes all further frames except pings to `consume`, synchronously on arrival. Replaces any earlier consumer. */
  consume(consume: (frame: Frame) => void): void {
    assert(this.#reader === undefined, 'channel: must have at most one reader');
    this.#consumer = consume;
    this.#deliverFrames();
  }

  write(type: FrameType, fill: (writer: ByteWriter) => void): void {
    const frame = this.#writer.frame(type, fill);
    assert(frame !== undefined, `channel: ${type} must fit into a frame`);
    this.send([frame]);
  }

  /** Sends prepared frames, in one system call if the socket is free. */
  send(frames: readonly FrameBytes[]): void {
    if (this.#closeReason !== undefined) return;
    const socket = this.#socket;
    for (const frame of frames) if (frame.isBulk === true) this.#window.recordSent(frame.bytes);
    socket.cork();
    for (const frame of frames) {
      this.sentBytes += frame.bytes;
      for (const piece of frame.pieces) socket.write(piece);
    }
    this.#requestAcknowledgement();
    socket.uncork();
  }

  /** Sends a ping if the window needs one. Its pong acknowledges the bulk messages before it. */
  #requestAcknowledgement(): void {
    if (!this.#window.needsPing) return;
    const nowMs = performance.now();
    // `write` calls this method again, so the ping must be recorded first.
    this.#window.recordPing(nowMs);
    this.write('ping', (writer) => writer.f64(nowMs));
  }

  /** Resolves when the socket can take more data, or the connection has ended. */
  drained(): Promise<void> {
    if (this.#closeReason !== undefined || !this.#socket.writableNeedDrain) return Promise.resolve();
    return new Promise((resolve) => this.#drainWaiters.push(resolve));
  }

  /** Sends queued data and then closes. The socket is destroyed after `graceMs` at the latest. */
  close(reason: string, graceMs: number): void {
    if (this.#closeReason !== undefined) return;
    this.#stop(reason);
    const timer = setTimeout(() => this.#socket.destroy(), graceMs);
    this.#socket.once('close', () => clearTimeout(timer));
    // Keep reading: unread data would turn the close into a reset, which could destroy our last frame.
    this.#socket.resume();
    this.#socket.end();
  }

  /** Closes at once. */
  destroy(reason: string): void {
    if (this.#closeReason === undefined) this.#stop(reason);
    this.#socket.destroy();
  }

  #stop(reason: string): void {
    this.#closeReason = reason;
    this.#resolveStopped();
    clearInterval(this.#keepalive);
    this.#consumer = undefined;
    this.#reader?.(undefined);
    this.#reader = undefined;
    for (const wake of this.#drainWaiters.splice(0)) wake();
  }

  #onData(chunk: Buffer): void {
    if (this.#closeReason !== undefined) return;
    this.receivedBytes += chunk.byteLength;
    this.#lastActivityMs = performance.now();
    this.#parser.push(chunk);
    this.#deliverFrames();
    if (this.#consumer !== undefined && chunk.length >= largeChunkBytesMin) this.#pace(chunk.length);
  }

  /** A fast peer could occupy the event loop, so reading pauses until the next iteration after a limit of bytes. */
  #pace(bytes: number): void {
    if (this.#iterationBytes === 0) {
      setImmediate(() => {
        this.#iterationBytes = 0;
        this.#socket.resume();
      });
    }
    this.#iterationBytes += bytes;
    if (this.#iterationBytes >= peerReadBytesPerIterationMax) this.#socket.pause();
  }

  /** Delivers buffered frames while there is a reader, and reads from the socket only if the reader wants more. */
  #deliverFrames(): void {
    while (this.#closeReason === undefined && (this.#reader !== undefined || this.#consumer !== undefined)) {
      const frame = this.#parser.next();
      if (frame === undefined) {
        this.#socket.resume();
        return;
      }
      // A string describes why the bytes are invalid.
      if (typeof frame === 'string') this.destroy(frame);
      else if (frame.type === 'ping' || frame.type === 'pong') this.#onPingOrPong(frame);
      else if (frame.type === 'part') this.#onFragment(frame.body);
      else this.#deliver(frame);
    }
    if (this.#closeReason === undefined) this.#socket.pause();
  }

  #onFragment(fragment: Buffer): void {
    const result = this.#reassembler === undefined ? 'unexpected part frame' : this.#reassembler.push(fragment);
    if (typeof result === 'string') this.destroy(result);
    else if (result !== undefined) this.#deliver(result);
  }

  #deliver(frame: Frame): void {
    const reader = this.#reader;
    this.#reader = undefined;
    if (reader !== undefined) reader(frame);
    else this.#consumer?.(frame);
  }

  #onPingOrPong(frame: Frame): void {
    const sentMs = frame.body.byteLength === 8 ? frame.body.readDoubleLE(0) : Number.NaN;
    if (Number.isNaN(sentMs)) this.destroy('malformed ping');
    else if (frame.type === 'pong') this.#onPong(sentMs);
    // A peer that pings but does not read must not fill our memory, so a full socket gets no pong. One with only a
    // write pending, as is usual with TLS, gets it: a peer whose window is full would otherwise stall.
    else if (!this.#socket.writableNeedDrain) this.write('pong', (writer) => writer.f64(sentMs));
  }

  #onPong(sentMs: number): void {
    const nowMs = performance.now();
    // A pong echoes this process's clock. Any other value would corrupt the latency metrics.
    if (sentMs < 0 || sentMs > nowMs) {
      this.destroy('malformed pong');
      return;
    }
    if (this.#delivery !== undefined && sentMs >= this.#delivery.sinceMs) this.#delivery.resolve();
    const acknowledgesBulkData = this.#window.acknowledge(sentMs, nowMs);
    if (acknowledgesBulkData) {
      this.#requestAcknowledgement();
      this.onDrain?.();
    } else this.onRoundTrip?.(nowMs - sentMs);
  }

  #handleDrain(): void {
    this.#lastActivityMs = performance.now();
    for (const wake of this.#drainWaiters.splice(0)) wake();
    this.onDrain?.();
  }
}
