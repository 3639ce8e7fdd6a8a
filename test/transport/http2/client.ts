/** An in-memory HTTP/2 client that sends arbitrary frames and records the server's output. */

import { SharedLimit } from '../../../src/base/shared-limit.ts';
import { Connection, writerBytes } from '../../../src/transport/http2/connection.ts';
import { FrameWriter } from '../../../src/transport/http2/frame-writer.ts';
import { HpackDecoder } from '../../../src/transport/http2/hpack/decoder.ts';
import type { RequestHeaders } from '../../../src/transport/http2/request-headers.ts';
import type { Stream, StreamHandler } from '../../../src/transport/http2/stream.ts';
import type { ConnectionHost } from '../../../src/transport/http2/streams.ts';
import { http2Frame } from '../../cluster/support/helpers.ts';

export const preface = Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n');
export const emptySettings = http2Frame(4, 0, 0);
export const endStream = 1;
export const endHeaders = 4;
export const padded = 8;

/** Header fields as HPACK literals without indexing. */
export function literals(fields: readonly (readonly [string, string])[]): Buffer {
  return Buffer.concat(fields.flatMap(([name, value]) => [Buffer.of(0), text(name), text(value)]));
}

/** An HPACK string literal without Huffman coding. */
export function text(value: string): Buffer {
  const bytes = Buffer.from(value, 'latin1');
  if (bytes.length < 127) return Buffer.concat([Buffer.of(bytes.length), bytes]);
  const prefix = [127];
  let left = bytes.length - 127;
  for (; left >= 128; left >>>= 7) prefix.push(0x80 | (left & 0x7f));
  return Buffer.concat([Buffer.from([...prefix, left]), bytes]);
}

export const requestFields: readonly (readonly [string, string])[] = [
  [':method', 'POST'],
  [':scheme', 'http'],
  [':path', '/a/b'],
  [':authority', 'http://a:1'],
  ['content-type', 'application/grpc'],
  ['te', 'trailers'],
];
export const requestBlock = literals(requestFields);

export const headers = (id: number, isLast = false, block: Uint8Array = requestBlock): Buffer =>
  http2Frame(1, endHeaders | (isLast ? endStream : 0), id, block);
export const data = (id: number, body: Uint8Array, isLast = false): Buffer =>
  http2Frame(0, isLast ? endStream : 0, id, body);
export const uint32 = (value: number): Buffer => {
  const bytes = Buffer.alloc(4);
  bytes.writeUInt32BE(value);
  return bytes;
};
export const windowUpdate = (id: number, increment: number): Buffer => http2Frame(8, 0, id, uint32(increment));
export const reset = (id: number, code = 8): Buffer => http2Frame(3, 0, id, uint32(code));
export const ping = (value = 'pingpong', ack = 0): Buffer => http2Frame(6, ack, 0, Buffer.from(value));
export const settings = (...pairs: readonly (readonly [number, number])[]): Buffer =>
  http2Frame(
    4,
    0,
    0,
    Buffer.concat(pairs.map(([id, value]) => Buffer.concat([Buffer.from([id >> 8, id & 255]), uint32(value)]))),
  );

export interface ReceivedFrame {
  readonly type: number;
  readonly flags: number;
  readonly id: number;
  readonly payload: Buffer;
}

/** A stream handler that records its events. It consumes the body at once if `autoConsume` is set. */
export class RecordingHandler implements StreamHandler {
  readonly stream: Stream;
  readonly requestHeaders: RequestHeaders;
  requestBody = Buffer.alloc(0);
  autoConsume = true;
  isHalfClosed = false;
  isAborted = false;
  drainCount = 0;

  constructor(stream: Stream, requestHeaders: RequestHeaders) {
    this.stream = stream;
    this.requestHeaders = requestHeaders;
  }
  onData(bytes: Uint8Array, from: number, to: number): void {
    this.requestBody = Buffer.concat([this.requestBody, bytes.subarray(from, to)]);
    if (this.autoConsume) this.stream.consume(to - from);
  }
  onHalfClose(): void {
    this.isHalfClosed = true;
  }
  onAbort(): void {
    this.isAborted = true;
  }
  onDrain(): void {
    this.drainCount++;
  }
}

export class Http2Client implements ConnectionHost {
  readonly connection: Connection;
  readonly calls: RecordingHandler[] = [];
  readonly received: ReceivedFrame[] = [];
  /** The fields of all received header blocks. */
  readonly fields: string[] = [];
  readonly #decoder = new HpackDecoder();
  readonly #writer = new FrameWriter(writerBytes);
  #rest = Buffer.alloc(0);
  nowMs = 1_000_000;
  sendRequests = 0;
  lingerCount = 0;
  idleCount = 0;
  onCall: (call: RecordingHandler) => void = () => {};

  constructor(streamsMax = 100, limit = new SharedLimit(2 ** 30), address = 'one') {
    this.connection = new Connection(this, streamsMax, limit.account(address));
  }

  /** Creates a client that has completed the SETTINGS exchange. */
  static connect(streamsMax = 100, limit?: SharedLimit, address?: string): Http2Client {
    const client = new Http2Client(streamsMax, limit, address);
    client.send(preface, emptySettings);
    client.received.length = 0;
    return client;
  }

  onRequest(stream: Stream, requestHeaders: RequestHeaders): void {
    const call = new RecordingHandler(stream, requestHeaders);
    this.calls.push(call);
    stream.handler = call;
    this.onCall(call);
  }
  requestSend(): void {
    this.sendRequests++;
  }
  onResponseEndedBeforeRequest(): void {
    this.lingerCount++;
  }
  onIdle(): void {
    this.idleCount++;
  }

  /** Sends the frames as one chunk, then reads the output. */
  send(...frames: readonly Uint8Array[]): void {
    this.connection.read(Buffer.concat(frames), this.nowMs);
    this.receive();
  }

  receive(): void {
    for (let more = true; more;) {
      more = this.connection.write(this.#writer);
      this.#parse(this.#writer.take());
    }
  }

  /** Removes the received frames, and formats each as `type/flags id: hex payload`. */
  takeFrames(): string[] {
    return this.received
      .splice(0)
      .map(({ type, flags, id, payload }) => `${type}/${flags} ${id}: ${payload.toString('hex')}`);
  }

  /** The code of the GOAWAY that ended the connection, if any. */
  get goAwayCode(): number | undefined {
    const last = this.received.at(-1);
    return this.connection.ended && last?.type === 7 ? last.payload.readUInt32BE(4) : undefined;
  }

  /** Codes of streams that were reset. */
  get resets(): (readonly [number, number])[] {
    return this.received
      .filter(({ type }) => type === 3)
      .map(({ id, payload }) => [id, payload.readUInt32BE(0)] as const);
  }

  /** All data of a stream so far. */
  responseBody(id: number): Buffer {
    return Buffer.concat(
      this.received.filter((frame) => frame.type === 0 && frame.id === id).map(({ payload }) => payload),
    );
  }

  #parse(bytes: Buffer): void {
    const all = Buffer.concat([this.#rest, bytes]);
    let offset = 0;
    while (all.length - offset >= 9) {
      const end = offset + 9 + all.readUIntBE(offset, 3);
      if (end > all.length) break;
      const frame: ReceivedFrame = {
        type: all[offset + 3] as number,
        flags: all[offset + 4] as number,
        id: all.readUInt32BE(offset + 5),
        payload: Buffer.from(all.subarray(offset + 9, end)),
      };
      if (frame.type === 1) {
        this.#decoder.read(frame.payload, 0, frame.payload.length, {
          onField: ({ name, value }) => void this.fields.push(`${frame.id} ${name}: ${value}`),
        });
      }
      this.received.push(frame);
      offset = end;
    }
    this.#rest = all.subarray(offset);
  }
}
