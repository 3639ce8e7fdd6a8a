/**
 * A minimal gRPC client for generating load. It writes HTTP/2 frames from prepared bytes, and parses only frame headers, messages and the
 * status. It obeys flow control, SETTINGS and PING, and has no deadlines or retries.
 */
import { connect, type Socket } from 'node:net';
import { readUint31 } from '../../../src/http2/frame-reader.ts';
import { FrameWriter, flag, frameBytesMax, frameHeaderBytes, initialWindow, setting, type } from './frames.ts';
import { HeaderEncoder } from './header-encoder.ts';
import { HpackReader } from './hpack-reader.ts';

const prefixBytes = 5;
/** Receive windows of a stream and of a connection. */
const streamWindow = 2 ** 20;
const connectionWindow = 2 ** 22;
const headerTableBytesMin = 4_096;
const noBytes = Buffer.alloc(0);
/** gRPC's codes for calls that end without a status from the server. */
const unavailable = 14;
const unknown = 2;

/** Receives the responses of an RPC. It may be reused for later RPCs. */
export abstract class Call {
  /** Set by the connection; do not change. */
  id = 0;
  sendWindow = 0;
  unacknowledged = 0;
  partial: Buffer | undefined;

  /** The message is valid in `bytes` only until this returns. */
  abstract message(bytes: Buffer, from: number, to: number): void;
  /** The call ended with this gRPC code, 0 for success. The object can be reused from here on. */
  abstract ended(code: number, text: string): void;
}

interface BlockedWrite {
  readonly call: Call;
  readonly id: number;
  readonly framed: Buffer;
  readonly end: boolean;
}

/** Read buffer of all sockets in the process, which are read one at a time. */
const readBuffer = Buffer.allocUnsafeSlow(2 ** 18);

export class Connection {
  readonly endpoint: string;
  /** Resolves with the server's first bytes. */
  readonly ready: Promise<void>;
  /** When the data being read arrived, on `performance`'s clock. */
  nowMs = 0;
  #resolveReady: () => void = () => undefined;
  readonly #socket: Socket;
  readonly #hpack = new HpackReader();
  readonly #headerEncoder: HeaderEncoder;
  readonly #calls = new Map<number, Call>();
  readonly #waiting: BlockedWrite[] = [];
  #nextId = 1;
  #sendWindow = initialWindow;
  #streamSendWindow = initialWindow;
  #unacknowledged = 0;
  #carry: Buffer | undefined;
  #block: { id: number; flags: number; parts: Buffer[] } | undefined;
  readonly #writer: FrameWriter;
  #reading = false;
  #closed = false;

  constructor(endpoint: string) {
    this.endpoint = endpoint;
    this.#headerEncoder = new HeaderEncoder(endpoint);
    const callback = (bytes: number): boolean => {
      this.#onRead(bytes);
      return true;
    };
    const [host = '', port] = endpoint.split(':');
    this.#socket = connect({ host, port: Number(port), noDelay: true, onread: { buffer: readBuffer, callback } });
    this.#writer = new FrameWriter(this.#socket);
    this.ready = new Promise((resolve, reject) => {
      this.#resolveReady = resolve;
      this.#socket.once('error', reject);
      this.#socket.once('close', () => reject(new Error(`${endpoint} closed the connection`)));
    });
    this.ready.catch(() => undefined);
    this.#socket.on('error', (error) => this.#abort(String(error)));
    this.#socket.on('close', () => this.#abort('the connection is closed'));
    this.#writer.writePreface(streamWindow, connectionWindow);
    this.flush();
  }

  get closed(): boolean {
    return this.#closed;
  }

  /** Starts an RPC. `framed`, if given, is its only message, with the length prefix. */
  open(path: string, call: Call, framed?: Buffer): void {
    if (this.#closed) {
      call.ended(unavailable, 'the connection is closed');
      return;
    }
    const id = this.#nextId;
    this.#nextId += 2;
    call.id = id;
    call.sendWindow = this.#streamSendWindow;
    call.unacknowledged = 0;
    call.partial = undefined;
    this.#calls.set(id, call);
    this.#writer.frame(type.headers, flag.endHeaders, id, this.#headerEncoder.next(path));
    if (framed !== undefined) this.send(call, framed, true);
  }

  /** Sends a message on an open RPC, or only half-closes it if there are no bytes. The caller may reuse the bytes afterwards. */
  send(call: Call, framed: Buffer = noBytes, end = false): void {
    if (this.#closed) return;
    if (framed.length > frameBytesMax) {
      for (let offset = 0; offset < framed.length; offset += frameBytesMax)
        this.send(
          call,
          framed.subarray(offset, offset + frameBytesMax),
          end && offset + frameBytesMax >= framed.length,
        );
      return;
    }
    if (this.#waiting.length > 0 || !this.#fits(call, framed)) {
      this.#waiting.push({ call, id: call.id, framed: Buffer.from(framed), end });
      return;
    }
    this.#writeData(call, framed, end);
  }

  /** Sends buffered frames now. During a read this does nothing, as they are sent after it. */
  flush(): void {
    if (!this.#reading && !this.#closed) this.#writer.flush();
  }

  close(): void {
    this.#calls.clear();
    this.#closed = true;
    this.#socket.destroy();
  }

  #fits(call: Call, framed: Buffer): boolean {
    return framed.length <= this.#sendWindow && framed.length <= call.sendWindow;
  }

  #writeData(call: Call, framed: Buffer, end: boolean): void {
    this.#sendWindow -= framed.length;
    call.sendWindow -= framed.length;
    this.#writer.frame(type.data, end ? flag.endStream : 0, call.id, framed);
  }

  #onRead(length: number): void {
    if (this.#closed) return;
    this.nowMs = performance.now();
    this.#reading = true;
    let bytes = readBuffer;
    let end = length;
    if (this.#carry !== undefined) {
      bytes = Buffer.concat([this.#carry, readBuffer.subarray(0, length)]);
      end = bytes.length;
    }
    let offset = 0;
    while (end - offset >= frameHeaderBytes) {
      const next = offset + frameHeaderBytes + (readUint31(bytes, offset) >>> 8);
      if (next > end) break;
      this.#onFrame(bytes, offset, next);
      offset = next;
    }
    this.#carry = offset < end ? Buffer.from(bytes.subarray(offset, end)) : undefined;
    this.#reading = false;
    this.flush();
  }

  #onFrame(bytes: Buffer, offset: number, end: number): void {
    const flags = bytes[offset + 4] as number;
    const id = readUint31(bytes, offset + 5);
    let from = offset + frameHeaderBytes;
    let to = end;
    const kind = bytes[offset + 3];
    if ((kind === type.data || kind === type.headers) && (flags & flag.padded) !== 0) to -= bytes[from++] as number;
    if (kind === type.data) this.#onData(id, flags, bytes, from, to, end - offset - frameHeaderBytes);
    else if (kind === type.headers || kind === type.continuation) {
      if (kind === type.headers && (flags & flag.priority) !== 0) from += 5;
      this.#onHeaders(id, flags, bytes, from, to);
    } else if (kind === type.reset) this.#end(id, unknown, `reset with ${bytes.readUInt32BE(from)}`);
    else if (kind === type.settings) this.#onSettings(flags, bytes, from, to);
    else if (kind === type.ping && (flags & flag.ack) === 0)
      this.#writer.frame(type.ping, flag.ack, 0, bytes.subarray(from, from + 8));
    else if (kind === type.windowUpdate) this.#onWindowUpdate(id, bytes.readUInt32BE(from));
    else if (kind === type.goaway) this.#abort(`GOAWAY with ${bytes.readUInt32BE(from + 4)}`);
  }

  /** `size` includes padding, as flow control does. */
  #onData(id: number, flags: number, bytes: Buffer, from: number, to: number, size: number): void {
    this.#unacknowledged += size;
    if (this.#unacknowledged >= connectionWindow / 2) {
      this.#writer.windowUpdate(0, this.#unacknowledged);
      this.#unacknowledged = 0;
    }
    const call = this.#calls.get(id);
    if (call === undefined) return;
    call.unacknowledged += size;
    if (call.unacknowledged >= streamWindow / 2) {
      this.#writer.windowUpdate(id, call.unacknowledged);
      call.unacknowledged = 0;
    }
    let data = bytes;
    let offset = from;
    let until = to;
    if (call.partial !== undefined) {
      data = Buffer.concat([call.partial, bytes.subarray(from, to)]);
      offset = 0;
      until = data.length;
      call.partial = undefined;
    }
    while (until - offset >= prefixBytes) {
      const next = offset + prefixBytes + readUint31(data, offset + 1);
      if (next > until) break;
      call.message(data, offset + prefixBytes, next);
      offset = next;
    }
    if (offset < until) call.partial = Buffer.from(data.subarray(offset, until));
    if ((flags & flag.endStream) !== 0) this.#end(id, unknown, 'ended without trailers');
  }

  #onHeaders(id: number, flags: number, bytes: Buffer, from: number, to: number): void {
    let data = bytes;
    let [offset, until, first] = [from, to, flags];
    if ((flags & flag.endHeaders) === 0 || this.#block !== undefined) {
      this.#block ??= { id, flags, parts: [] };
      this.#block.parts.push(Buffer.from(bytes.subarray(from, to)));
      if ((flags & flag.endHeaders) === 0) return;
      data = Buffer.concat(this.#block.parts);
      [offset, until, first] = [0, data.length, this.#block.flags];
      this.#block = undefined;
    }
    const status = this.#hpack.read(data, offset, until);
    if ((first & flag.endStream) !== 0)
      this.#end(id, status.code ?? unknown, status.code === undefined ? `HTTP ${status.http}` : status.message);
  }

  #onSettings(flags: number, bytes: Buffer, from: number, to: number): void {
    if ((flags & flag.ack) !== 0) return;
    for (let offset = from; offset < to; offset += 6) {
      const value = bytes.readUInt32BE(offset + 2);
      const name = bytes.readUInt16BE(offset);
      if (name === setting.headerTableSize && value < headerTableBytesMin)
        throw new Error('the header table of the server is too small');
      if (name !== setting.initialWindowSize) continue;
      for (const call of this.#calls.values()) call.sendWindow += value - this.#streamSendWindow;
      this.#streamSendWindow = value;
    }
    this.#writer.frame(type.settings, flag.ack, 0, noBytes);
    this.#resolveReady();
    this.#drain();
  }

  #onWindowUpdate(id: number, bytes: number): void {
    const call = this.#calls.get(id);
    if (id === 0) this.#sendWindow += bytes;
    else if (call !== undefined) call.sendWindow += bytes;
    this.#drain();
  }

  #drain(): void {
    let sent = 0;
    for (const { call, id, framed, end } of this.#waiting) {
      if (this.#calls.get(id) === call) {
        if (!this.#fits(call, framed)) break;
        this.#writeData(call, framed, end);
      }
      sent++;
    }
    if (sent > 0) this.#waiting.splice(0, sent);
  }

  #end(id: number, code: number, text: string): void {
    const call = this.#calls.get(id);
    if (call === undefined) return;
    this.#calls.delete(id);
    // A rejected RPC gets no more window, so the rest of its request could block the queue.
    if (this.#waiting.length > 0 && !this.#closed) this.#drain();
    call.ended(code, text);
  }

  #abort(text: string): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#socket.destroy();
    for (const id of [...this.#calls.keys()]) this.#end(id, unavailable, text);
  }
}
