/**
 * The client side of an in-memory call. It waits for a connection if necessary. It finishes exactly once, with the
 * member's status or with the gRPC code for a lost connection, a deadline or a cancellation.
 */
import type { Timer } from '../client/clock.ts';
import { CallFailure, grpcCodes } from '../client/errors.ts';
import type { StreamCall, StreamSink } from '../client/transport/channel.ts';
import type { ConnectionEnd } from './connection.ts';
import type { Host } from './host.ts';
import type { TestMember } from './member.ts';
import type { Caller, CallHeader, ServerCall } from './server-call.ts';
import { ReadCounter, SendWindow } from './window.ts';

/** Unread bytes of a client's stream before the client must wait: the size of HTTP/2's first window. */
const requestBytesWaitingMax = 64 * 1024;

export class ClientCall implements StreamCall, Caller {
  readonly #header: CallHeader;
  readonly #sink: StreamSink;
  readonly #onFinish: (call: ClientCall) => void;
  readonly #requests = new SendWindow(requestBytesWaitingMax);
  readonly #responses = new ReadCounter();
  #connection: ConnectionEnd | undefined;
  /** Set when the call has reached the member. */
  #server: ServerCall | undefined;
  #deadline: Timer | undefined;
  /** Actions queued until there is a connection. */
  #unsent: ((server: ServerCall) => void)[] = [];
  #paused = false;
  #unread: Uint8Array[] = [];
  /** The member's final status, while earlier messages are unread. */
  #finalStatus: { readonly failure: CallFailure | undefined } | undefined;
  #finished = false;

  constructor(host: Host, header: CallHeader, sink: StreamSink, onFinish: (call: ClientCall) => void) {
    this.#header = header;
    this.#sink = sink;
    this.#onFinish = onFinish;
    const { timeoutMs } = header;
    if (timeoutMs !== undefined) this.#deadline = host.after(timeoutMs, () => this.#onDeadline());
  }

  onConnected(end: ConnectionEnd, member: TestMember): void {
    if (this.#finished || this.#connection !== undefined) return;
    this.#connection = end;
    const unsent = this.#unsent.splice(0);
    end.send(() => {
      this.#server = member.openCall(end, this.#header, this);
      this.#server.start();
      for (const action of unsent) action(this.#server);
    });
  }

  onMessage(bytes: Uint8Array): void {
    if (this.#finished) return;
    this.#unread.push(bytes);
    this.#read();
  }

  onEnd(failure: CallFailure | undefined): void {
    this.#finalStatus = { failure };
    this.#read();
  }

  onWindowUpdate(increment: number): void {
    this.#requests.applyUpdate(increment);
  }

  #read(): void {
    while (!this.#paused && !this.#finished) {
      const bytes = this.#unread.shift();
      if (bytes === undefined) break;
      const increment = this.#responses.recordRead(bytes.length);
      if (increment > 0) this.#send((server) => server.onWindowUpdate(increment));
      this.#sink.message(bytes);
    }
    if (this.#finalStatus !== undefined && this.#unread.length === 0) this.finish(this.#finalStatus.failure);
  }

  write(bytes: Uint8Array): boolean {
    if (this.#finished) return true;
    // A copy, as over a socket: neither end may see later changes of the other's buffer.
    const copy = Buffer.from(bytes);
    this.#send((server) => server.onMessage(copy));
    return this.#requests.recordSent(bytes.length);
  }

  whenWritable(): Promise<void> {
    return this.#requests.whenWritable();
  }

  end(): void {
    if (!this.#finished) this.#send((server) => server.onHalfClose());
  }

  cancel(): void {
    if (this.#finished) return;
    this.#send((server) => server.onCancel());
    // Asynchronous, as in grpc-js.
    queueMicrotask(() => this.finish(this.#failure(grpcCodes.cancelled, 'Cancelled on client')));
  }

  pause(): void {
    this.#paused = true;
  }

  resume(): void {
    if (!this.#paused) return;
    this.#paused = false;
    queueMicrotask(() => this.#read());
  }

  #onDeadline(): void {
    this.#send((server) => server.onCancel());
    this.finish(this.#failure(grpcCodes.deadlineExceeded, 'no response in time'));
  }

  #failure(grpcCode: number, details: string): CallFailure {
    return new CallFailure(grpcCode, details, this.#connection !== undefined);
  }

  /** Runs an action on the server side, once the call has a connection. */
  #send(action: (server: ServerCall) => void): void {
    if (this.#connection === undefined) {
      this.#unsent.push(action);
    } else {
      this.#connection.send(() => {
        if (this.#server !== undefined) action(this.#server);
      });
    }
  }

  /** Ends the call on the client side only. */
  finish(failure: CallFailure | undefined): void {
    if (this.#finished) return;
    this.#finished = true;
    this.#deadline?.cancel();
    this.#unread = [];
    this.#unsent = [];
    this.#requests.end();
    this.#onFinish(this);
    this.#sink.end(failure);
  }
}
