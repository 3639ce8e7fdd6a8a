/**
 * Counts every call, under go-grpc-prometheus' names, which etcd's dashboards read. Turns all errors of services into rows of the error
 * table, so that no others reach a transport.
 */
import type { CallerRefusal } from '../ops/access-metrics.ts';
import type { Metrics } from '../ops/metrics.ts';
import type { RpcMeter } from '../ops/rpc-metrics.ts';
import { onceOver } from '../wire/call-end.ts';
import { declaredMethods } from '../wire/codec.ts';
import { errorText, RpcError, toRpcError } from '../wire/errors.ts';
import { deliver, lengthOf, sendFramed, sendLong } from '../wire/framed-messages.ts';
import type { LongAnswer } from '../wire/long-answer.ts';
import {
  type Answer,
  type BidiStream,
  type CallContext,
  grpcHeadBytes,
  type Method,
  type Outgoing,
  type Reply,
  type ServerStream,
  type ServiceTable,
  type Sink,
  splitMethodName,
  type Unary,
} from '../wire/transport.ts';

/** Metadata with the version of clientv3 that made the call. */
const clientVersionName = 'client-api-version';

/** Refusals because of who calls, by the texts that callers get. */
const refusals: ReadonlyMap<string, CallerRefusal> = new Map([
  [errorText('userEmpty'), 'no_user'],
  [errorText('badAuthToken'), 'bad_token'],
  [errorText('authOldRevision'), 'bad_token'],
  [errorText('authFailed'), 'wrong_password'],
  [errorText('permissionDenied'), 'not_permitted'],
]);

interface Meter extends RpcMeter {
  /** Records the end of a call with an error. */
  failed(error: RpcError, startedMs: number): void;
}

/** Adds counting to the table. Also registers methods of `proto/` that are not served, so that every series exists from the start. */
export function instrument(table: ServiceTable, metrics: Metrics, onBug: (error: unknown) => void): ServiceTable {
  const counted: Record<string, Method> = {};
  for (const [name, type] of declaredMethods()) {
    const meter = meterOf(name, type, metrics);
    const method = table[name];
    if (method !== undefined) counted[name] = countedMethod(method, meter, onBug);
  }
  return counted;
}

/** Makes the series of a method at each step. Otherwise the first `instrument` makes those of all. */
export function* makingSeries(metrics: Metrics): Generator<undefined, void> {
  for (const [name, type] of declaredMethods()) {
    meterOf(name, type, metrics);
    yield;
  }
}

function meterOf(name: string, type: string, metrics: Metrics): Meter {
  const meter = metrics.rpc(...splitMethodName(name), type);
  const failed = ({ code, message }: RpcError, startedMs: number): void => {
    meter.handled(code, startedMs);
    const refusal = refusals.get(message);
    if (refusal !== undefined) metrics.access.refused(refusal);
  };
  return { ...meter, failed };
}

function countedMethod(method: Method, meter: Meter, onBug: (error: unknown) => void): Method {
  switch (method.kind) {
    case 'unary':
      return { kind: 'unary', call: countedUnary(method.call, meter, onBug) };
    case 'serverStream': {
      const call: ServerStream = (request, outgoing, ctx) => {
        meter.received(request.length);
        const stream = new CountedOutgoing(outgoing, ctx, meter);
        stream.guard(onBug, () => method.call(request, stream, ctx));
      };
      return { kind: 'serverStream', call };
    }
    case 'bidi': {
      const call: BidiStream = (incoming, outgoing, ctx) => {
        const stream = new CountedOutgoing(outgoing, ctx, meter);
        const counted = {
          listen: (sink: Sink) => incoming.listen(new CountedSink(sink, stream, meter, onBug)),
          pause: () => incoming.pause(),
          resume: () => incoming.resume(),
        };
        stream.guard(onBug, () => method.call(counted, stream, ctx));
      };
      return { kind: 'bidi', call };
    }
  }
}

function countedUnary(call: Unary, meter: Meter, onBug: (error: unknown) => void): Unary {
  return (request, ctx, reply) => {
    const counted = new CountedReply(reply, meter, onBug);
    meter.started(ctx.metadata.get(clientVersionName));
    meter.received(request.length);
    try {
      call(request, ctx, counted);
    } catch (error) {
      counted.failed(error);
    }
  };
}

class CountedReply implements Reply {
  readonly #reply: Reply;
  readonly #meter: Meter;
  readonly #onBug: (error: unknown) => void;
  readonly #startedMs = performance.now();

  constructor(reply: Reply, meter: Meter, onBug: (error: unknown) => void) {
    this.#reply = reply;
    this.#meter = meter;
    this.#onBug = onBug;
  }

  done(answer: Answer): void {
    this.#meter.sent(answer.length);
    this.#meter.handled('OK', this.#startedMs);
    this.#reply.done(answer);
  }

  failed(error: unknown): void {
    const status = toRpcError(error, this.#onBug);
    this.#meter.failed(status, this.#startedMs);
    this.#reply.failed(status);
  }
}

/** Errors thrown by the sink end the stream. */
class CountedSink implements Sink {
  readonly #sink: Sink;
  readonly #stream: CountedOutgoing;
  readonly #meter: Meter;
  readonly #onBug: (error: unknown) => void;

  constructor(sink: Sink, stream: CountedOutgoing, meter: Meter, onBug: (error: unknown) => void) {
    this.#sink = sink;
    this.#stream = stream;
    this.#meter = meter;
    this.#onBug = onBug;
  }

  message(bytes: Uint8Array): void {
    this.messageIn(bytes, 0, bytes.length);
  }

  messageIn(bytes: Uint8Array, from: number, to: number): void {
    this.#meter.received(to - from);
    try {
      deliver(this.#sink, bytes, from, to);
    } catch (error) {
      this.#stream.fail(toRpcError(error, this.#onBug));
    }
  }

  end(): void {
    this.#stream.guard(this.#onBug, () => this.#sink.end());
  }
}

class CountedOutgoing implements Outgoing {
  readonly #outgoing: Outgoing;
  readonly #meter: Meter;
  readonly #startedMs = performance.now();
  #ended = false;

  constructor(outgoing: Outgoing, ctx: CallContext, meter: Meter) {
    this.#outgoing = outgoing;
    this.#meter = meter;
    meter.started(ctx.metadata.get(clientVersionName));
    // The call failed below the service, for example at its deadline.
    onceOver(ctx, (why) => this.#handled(why instanceof RpcError ? why : 'Canceled'));
  }

  write(message: Uint8Array): boolean {
    this.#meter.sent(message.length);
    return this.#outgoing.write(message);
  }

  writeFramed(pieces: readonly Uint8Array[], count: number): boolean {
    this.#meter.sent(lengthOf(pieces) - count * grpcHeadBytes, count);
    return sendFramed(this.#outgoing, pieces, count);
  }

  trySend(framed: DataView, bytes: number): boolean {
    if (this.#outgoing.trySend?.(framed, bytes) !== true) return false;
    this.#meter.sent(bytes - grpcHeadBytes);
    return true;
  }

  writeSlowly(message: LongAnswer): Promise<void> {
    this.#meter.sent(message.length);
    return sendLong(this.#outgoing, message);
  }

  whenWritable(): Promise<void> {
    return this.#outgoing.whenWritable();
  }

  end(): void {
    this.#handled('OK');
    this.#outgoing.end();
  }

  fail(error: RpcError): void {
    this.#handled(error);
    this.#outgoing.fail(error);
  }

  /** Errors thrown by `step` end the stream. */
  guard(onBug: (error: unknown) => void, step: () => void): void {
    try {
      step();
    } catch (error) {
      this.fail(toRpcError(error, onBug));
    }
  }

  #handled(end: RpcError | 'OK' | 'Canceled'): void {
    if (this.#ended) return;
    this.#ended = true;
    if (end instanceof RpcError) this.#meter.failed(end, this.#startedMs);
    else this.#meter.handled(end, this.#startedMs);
  }
}
