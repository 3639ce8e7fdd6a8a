/**
 * Server side of one HTTP/2 stream: its two windows, and the response to send, which is either gRPC messages and a status or HTTP headers
 * and a body. Buffers the response until it is written. Received bytes go to its user, which reports when it has processed them.
 */
import { waitingMessageBytes } from '../base/limits.ts';
import type { AnswerHeads, EndStatus, HeadField } from './answer-heads.ts';
import type { FrameWriter } from './frame-writer.ts';
import { LaterMessages } from './later-messages.ts';
import { flags, frameHeadBytes, framePayloadBytesMax, frameTypes } from './words.ts';

/** Serves the stream. */
export interface StreamUser {
  /** Bytes of the body, which the user may keep. It calls `took` when it has processed them. */
  body(bytes: Uint8Array, from: number, to: number): void;
  /** The client sends no more. */
  halfClosed(): void;
  /** The stream was reset, or its connection is lost. Nothing more is received or sent. */
  gone(): void;
  /** `waitingBytes` has fallen to the limit set by `whenBelow`. */
  drained(): void;
}

/** The connection, as its streams know it. */
export interface StreamHome {
  /** Send window that all streams share. */
  sendWindow: number;
  /** The stream has something to send. */
  ready(stream: Stream): void;
  /** Sends the first bytes of a view past the queue, if no message waits there and the shared window allows. Returns whether it has. */
  trySend(stream: Stream, view: DataView, bytes: number): boolean;
  /** Adds to the bytes kept for the client, or subtracts. */
  kept(bytes: number): void;
  /** The user has processed `bytes` of the stream's body. */
  took(stream: Stream, bytes: number): void;
  /** The last frame of the answer was written. */
  answered(stream: Stream): void;
  /** Ends the stream at once, even in the middle of an answer. */
  reset(stream: Stream, code: number): void;
}

/** Why a stream stopped writing: nothing to send or its own window closed; writer full; connection's window closed; turn over. */
export type Stopped = 'idle' | 'full' | 'connection' | 'turn';

/** A response that is not gRPC. */
interface HttpOutput {
  /** Unsent header blocks; an interim response may precede the final one. */
  readonly heads: { readonly status: number; readonly fields: readonly HeadField[] }[];
  /** The whole body is queued. */
  complete: boolean;
}

const nothing = new Uint8Array(0);
const prefixBytes = 5;
/** Data frames that a stream may write in one turn. */
const framesPerTurn = 4;
/** Room for one data frame and two header frames. */
export const writeRoomBytes = framePayloadBytesMax + 3 * frameHeadBytes + 6 * 1024;

export class Stream {
  readonly id: number;
  /** What it counts for in the limit on streams. */
  readonly weight: number;
  readonly #home: StreamHome;
  user: StreamUser | undefined;
  /** Extra field in the answer's head. Set it before anything is sent. */
  headField: HeadField | undefined;
  /** Bytes that the client may still send, and that we may. Changed settings can make the latter negative. */
  receiveWindow: number;
  sendWindow: number;
  /** Received but not processed; processed but not yet returned to the client's window. */
  untakenBytes = 0;
  untoldBytes = 0;
  /** Body bytes still to come by `content-length`; undefined without one. */
  bodyLeft: number | undefined;
  remoteEnded = false;
  localEnded = false;
  /** Removed from its connection. */
  closed = false;
  /** Stands in the send queue. */
  queued = false;
  /** Bytes of messages, with prefixes, not yet written into frames. */
  unsentBytes = 0;
  #wakeBelow = -1;
  /** Also counts one that is partly written. */
  unsentMessages = 0;
  /** The first unsent message, mostly the only one; the prefix bytes that it needs, 0 if it brings its own; its bytes already written. */
  #first: Uint8Array = nothing;
  #prefix = 0;
  #written = 0;
  #later: LaterMessages | undefined;
  #headSent = false;
  #end: EndStatus | undefined;
  #http: HttpOutput | undefined;

  constructor(id: number, home: StreamHome, weight: number, receiveWindow: number, sendWindow: number) {
    this.id = id;
    this.#home = home;
    this.weight = weight;
    this.receiveWindow = receiveWindow;
    this.sendWindow = sendWindow;
  }

  /** The answer's head is written. */
  get headSent(): boolean {
    return this.#headSent;
  }

  /** The answer is complete, but perhaps not sent. */
  get ending(): boolean {
    return this.#end !== undefined || this.#http?.complete === true;
  }

  /** Queues a message, which is sent as windows allow. */
  message(message: Uint8Array): void {
    this.#send(message, prefixBytes);
  }

  /** Queues messages that already have their prefixes, or a chunk of an HTTP body. */
  framed(messages: Uint8Array): void {
    this.#send(messages, 0);
  }

  /** Sends a copy of the first bytes of a view, with their prefixes, if nothing is in their way. Returns whether it has. */
  trySend(view: DataView, bytes: number): boolean {
    const isOpen = this.#headSent && !this.closed && !this.ending;
    if (!isOpen || bytes > this.sendWindow || !this.#home.trySend(this, view, bytes)) return false;
    this.sendWindow -= bytes;
    return true;
  }

  /** Memory that unsent messages count for: their bytes, and a fixed overhead each. */
  get waitingBytes(): number {
    return this.unsentBytes + this.unsentMessages * waitingMessageBytes;
  }

  #send(message: Uint8Array, prefix: number): void {
    if (this.closed || this.ending || message.length + prefix === 0) return;
    if (this.unsentMessages++ === 0) {
      this.#first = message;
      this.#prefix = prefix;
    } else {
      this.#later ??= new LaterMessages();
      this.#later.add(message, prefix);
    }
    const bytes = message.length + prefix;
    this.unsentBytes += bytes;
    this.#home.kept(bytes + waitingMessageBytes);
    if (!this.queued) this.#home.ready(this);
  }

  /** Ends the answer after all queued messages. */
  end(status: EndStatus): void {
    if (this.closed || this.ending) return;
    this.#end = status;
    this.#home.kept(status.text.length);
    if (!this.queued) this.#home.ready(this);
  }

  /** Answers with an HTTP status only. Ignored after a message. */
  refuse(httpStatus: number): void {
    if (this.closed || this.ending || this.#headSent || this.unsentBytes > 0) return;
    this.respond(httpStatus);
    this.endBody();
  }

  /** Queues the headers of a response that is not gRPC. Continue with `framed` and `endBody`. */
  respond(status: number, fields: readonly HeadField[] = []): void {
    if (this.closed || this.ending) return;
    this.#http ??= { heads: [], complete: false };
    this.#http.heads.push({ status, fields });
    this.#home.ready(this);
  }

  endBody(): void {
    if (this.closed || this.#http === undefined) return;
    this.#http.complete = true;
    this.#home.ready(this);
  }

  /** Breaks off the answer. */
  reset(code: number): void {
    if (!this.closed) this.#home.reset(this, code);
  }

  /** The user has processed `bytes` of the body. */
  took(bytes: number): void {
    if (!this.closed) this.#home.took(this, bytes);
  }

  /** Calls `drained` once `waitingBytes` is at most `bytes`. */
  whenBelow(bytes: number): void {
    this.#wakeBelow = bytes;
  }

  /** Has something to send that its own window allows. */
  get sendable(): boolean {
    if (this.#http !== undefined && this.#http.heads.length > 0) return true;
    return this.unsentBytes > 0 ? this.sendWindow > 0 : this.ending && !this.localEnded;
  }

  /** Writes as much as it may in this turn. */
  write(out: FrameWriter, heads: AnswerHeads): Stopped {
    const stopped = this.#http === undefined ? this.#write(out, heads) : this.#writeHttp(out, heads, this.#http);
    if (this.waitingBytes <= this.#wakeBelow) {
      this.#wakeBelow = -1;
      this.user?.drained();
    }
    return stopped;
  }

  /** Closes the stream and drops unsent messages. */
  drop(): void {
    this.closed = true;
    this.#home.kept(-this.waitingBytes);
    if (!this.localEnded) this.#home.kept(-(this.#end?.text.length ?? 0));
    this.unsentBytes = 0;
    this.unsentMessages = 0;
    this.#first = nothing;
    this.#later = undefined;
  }

  #write(out: FrameWriter, heads: AnswerHeads): Stopped {
    for (let frames = 0; ; ) {
      if (out.room < writeRoomBytes) return 'full';
      if (!this.#headSent && !this.#begin(out, heads)) return 'idle';
      if (this.unsentBytes === 0) {
        if (this.#end !== undefined && !this.localEnded) {
          heads.trailers(out, this.id, this.#end);
          this.#ended();
        }
        return 'idle';
      }
      if (this.sendWindow <= 0) return 'idle';
      if (this.#home.sendWindow <= 0) return 'connection';
      if (frames++ === framesPerTurn) return 'turn';
      this.#data(out, Math.min(this.unsentBytes, framePayloadBytesMax, this.sendWindow, this.#home.sendWindow));
    }
  }

  /** Chunks never share a DATA frame, because some clients parse each frame as one JSON value. */
  #writeHttp(out: FrameWriter, heads: AnswerHeads, http: HttpOutput): Stopped {
    for (let frames = 0; this.sendable; frames++) {
      if (out.room < writeRoomBytes) return 'full';
      if (frames === framesPerTurn) return 'turn';
      const head = http.heads.shift();
      const wanted = head === undefined ? this.#first.length - this.#written : 0;
      if (wanted > 0 && this.#home.sendWindow <= 0) return 'connection';
      const bytes = Math.max(0, Math.min(wanted, framePayloadBytesMax, this.sendWindow, this.#home.sendWindow));
      const ends = http.complete && http.heads.length === 0 && bytes === this.unsentBytes;
      if (head === undefined) this.#data(out, bytes, ends ? flags.endStream : 0);
      else {
        heads.httpStatus(out, this.id, head.status, head.fields, ends);
        this.#headSent = head.status >= 200;
      }
      if (ends) this.#ended();
    }
    return 'idle';
  }

  /** Writes the head; returns whether more is to come. */
  #begin(out: FrameWriter, heads: AnswerHeads): boolean {
    if (this.unsentBytes > 0) heads.head(out, this.id, this.headField);
    else if (this.#end !== undefined) heads.headAndTrailers(out, this.id, this.#end, this.headField);
    else return false;
    this.#headSent = true;
    if (this.unsentBytes > 0) return true;
    this.#ended();
    return false;
  }

  #ended(): void {
    this.localEnded = true;
    this.#home.kept(-(this.#end?.text.length ?? 0));
    this.#home.answered(this);
  }

  /** Writes one frame with the next `bytes` of unsent messages. */
  #data(out: FrameWriter, bytes: number, frameFlags = 0): void {
    out.head(bytes, frameTypes.data, frameFlags, this.id);
    this.sendWindow -= bytes;
    this.#home.sendWindow -= bytes;
    this.unsentBytes -= bytes;
    let kept = bytes;
    for (let left = bytes; left > 0; ) {
      const message = this.#first;
      const prefix = this.#prefix;
      let at = this.#written;
      const end = Math.min(at + left, message.length + prefix);
      left -= end - at;
      if (at === 0 && prefix > 0 && end >= prefix) {
        out.byte(0);
        out.uint32(message.length);
        at = prefix;
      } else for (; at < Math.min(end, prefix); at++) out.byte(prefixByte(message, at));
      out.raw(message, at - prefix, end - prefix);
      this.#written = end;
      if (end < message.length + prefix) break;
      this.#shift();
      kept += waitingMessageBytes;
    }
    this.#home.kept(-kept);
  }

  /** Removes the first message. */
  #shift(): void {
    this.#written = 0;
    if (--this.unsentMessages === 0 || this.#later === undefined) {
      this.#first = nothing;
      this.#later = undefined;
    } else {
      this.#prefix = this.#later.prefix;
      this.#first = this.#later.take();
    }
  }
}

/** gRPC's prefix: not compressed, then the length. */
function prefixByte(message: Uint8Array, at: number): number {
  return at === 0 ? 0 : (message.length >>> (8 * (prefixBytes - 1 - at))) & 0xff;
}
