/**
 * Records metrics for every RPC under the go-grpc-prometheus names that etcd's dashboards use. Also converts whatever a
 * service throws into an `RpcError`, so that no other error reaches a transport, and logs refusals. RPCs of Go's
 * clientv3 are also counted by the version that it sends.
 */

import { deliver, sendFramed, sendLarge, totalLength } from '../../../transport/rpc/framed-messages.ts';
import {
  type BidiStream,
  grpcPrefixBytes,
  type Method,
  type Outgoing,
  onCallEnd,
  type Reply,
  type ServerStream,
  type ServiceTable,
  type Sink,
  splitMethodName,
  type Unary,
  type UnaryResponse,
} from '../../../transport/rpc/service.ts';
import { RpcError } from '../../../transport/rpc/status.ts';
import type { AuthRejectionReason } from '../../metrics/access.ts';
import type { RpcMeter } from '../../metrics/rpc.ts';
import { batchMethod } from '../batch/service.ts';
import type { CallContext } from '../call-context.ts';
import type { Api } from '../method.ts';
import { declaredMethods } from '../wire/codec.ts';
import type { LargeResponse } from '../wire/encode/large-response.ts';
import { errorText, toRpcError } from '../wire/errors.ts';
import { clientVersionKey } from './clients.ts';

/** Maps the texts of auth errors to metric labels. */
const authFailureReasons: ReadonlyMap<string, AuthRejectionReason> = new Map([
  [errorText('userEmpty'), 'no_user'],
  [errorText('badAuthToken'), 'bad_token'],
  [errorText('authOldRevision'), 'bad_token'],
  [errorText('authFailed'), 'wrong_password'],
  [errorText('permissionDenied'), 'not_permitted'],
  [errorText('teamLeaseId'), 'not_permitted'],
  [errorText('teamWithdrawn'), 'not_permitted'],
  [errorText('sharedWithdrawn'), 'not_permitted'],
]);

interface Meter extends RpcMeter {
  failed(error: RpcError, startedMs: number, ctx: CallContext): void;
  readonly onBug: (error: unknown) => void;
}

/** Adds metrics to every method. Also registers unserved methods of `proto/`, so all series exist from the start. */
export function instrument(table: ServiceTable, api: Api): ServiceTable {
  const counted: Record<string, Method> = {};
  for (const [name, type] of declaredMethods()) {
    const meter = createMeter(name, type, api);
    const method = table[name];
    if (method !== undefined) counted[name] = instrumentMethod(method, meter);
  }
  return counted;
}

function createMeter(name: string, type: string, { metrics, audit, onBug }: Api): Meter {
  const meter = metrics.rpc(...splitMethodName(name), type);
  const failed = ({ code, message }: RpcError, startedMs: number, ctx: CallContext): void => {
    meter.handled(code, startedMs);
    const reason = authFailureReasons.get(message);
    if (reason === undefined) return;
    metrics.access.rejected(reason);
    audit.refusal(name, reason, ctx);
  };
  // The batch RPC carries calls of other methods, which count their messages themselves. It must not count them again.
  const messages = name === batchMethod ? { received: () => {}, sent: () => {} } : {};
  return { ...meter, ...messages, failed, onBug };
}

function instrumentMethod(method: Method, meter: Meter): Method {
  switch (method.kind) {
    case 'unary':
      return { kind: 'unary', call: instrumentUnary(method.call, meter) };
    case 'serverStream': {
      const call: ServerStream = (request, outgoing, ctx) => {
        meter.received(request.length);
        const stream = new CountedOutgoing(outgoing, ctx, meter);
        stream.failOnThrow(() => method.call(request, stream, ctx));
      };
      return { kind: 'serverStream', call };
    }
    case 'bidi': {
      const call: BidiStream = (incoming, outgoing, ctx) => {
        const stream = new CountedOutgoing(outgoing, ctx, meter);
        const counted = {
          listen: (sink: Sink) => incoming.listen(new CountedSink(sink, stream, meter)),
          pause: () => incoming.pause(),
          resume: () => incoming.resume(),
        };
        stream.failOnThrow(() => method.call(counted, stream, ctx));
      };
      return { kind: 'bidi', call };
    }
  }
}

function instrumentUnary(call: Unary, meter: Meter): Unary {
  return (request, ctx, reply) => {
    const counted = new CountedReply(reply, ctx, meter);
    meter.started(ctx.metadata.get(clientVersionKey));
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
  readonly #ctx: CallContext;
  readonly #meter: Meter;
  readonly #startedMs = performance.now();

  constructor(reply: Reply, ctx: CallContext, meter: Meter) {
    this.#reply = reply;
    this.#ctx = ctx;
    this.#meter = meter;
  }

  done(response: UnaryResponse): void {
    this.#meter.sent(response.length);
    this.#meter.handled('OK', this.#startedMs);
    this.#reply.done(response);
  }

  failed(error: unknown): void {
    const status = toRpcError(error, this.#meter.onBug);
    this.#meter.failed(status, this.#startedMs, this.#ctx);
    this.#reply.failed(status);
  }
}

/** Errors thrown by the sink end the stream. */
class CountedSink implements Sink {
  readonly #sink: Sink;
  readonly #stream: CountedOutgoing;
  readonly #meter: Meter;

  constructor(sink: Sink, stream: CountedOutgoing, meter: Meter) {
    this.#sink = sink;
    this.#stream = stream;
    this.#meter = meter;
  }

  message(bytes: Uint8Array): void {
    this.messageIn(bytes, 0, bytes.length);
  }

  messageIn(bytes: Uint8Array, from: number, to: number): void {
    this.#meter.received(to - from);
    try {
      deliver(this.#sink, bytes, from, to);
    } catch (error) {
      this.#stream.fail(toRpcError(error, this.#meter.onBug));
    }
  }

  end(): void {
    this.#stream.failOnThrow(() => this.#sink.end());
  }
}

class CountedOutgoing implements Outgoing {
  readonly #outgoing: Outgoing;
  readonly #ctx: CallContext;
  readonly #meter: Meter;
  readonly #startedMs = performance.now();
  #ended = false;

  constructor(outgoing: Outgoing, ctx: CallContext, meter: Meter) {
    this.#outgoing = outgoing;
    this.#ctx = ctx;
    this.#meter = meter;
    meter.started(ctx.metadata.get(clientVersionKey));
    // The transport may end the call before the service does, for example at its deadline.
    onCallEnd(ctx, (reason) => this.#recordEnd(reason instanceof RpcError ? reason : 'Canceled'));
  }

  write(message: Uint8Array): boolean {
    this.#meter.sent(message.length);
    return this.#outgoing.write(message);
  }

  writeFramed(pieces: readonly Uint8Array[], count: number): boolean {
    this.#meter.sent(totalLength(pieces) - count * grpcPrefixBytes, count);
    return sendFramed(this.#outgoing, pieces, count);
  }

  trySend(framed: DataView, byteCount: number): boolean {
    if (this.#outgoing.trySend?.(framed, byteCount) !== true) return false;
    this.#meter.sent(byteCount - grpcPrefixBytes);
    return true;
  }

  writeLarge(message: LargeResponse): Promise<void> {
    this.#meter.sent(message.length);
    return sendLarge(this.#outgoing, message);
  }

  whenWritable(): Promise<void> {
    return this.#outgoing.whenWritable();
  }

  end(): void {
    this.#recordEnd('OK');
    this.#outgoing.end();
  }

  fail(error: RpcError): void {
    this.#recordEnd(error);
    this.#outgoing.fail(error);
  }

  failOnThrow(action: () => void): void {
    try {
      action();
    } catch (error) {
      this.fail(toRpcError(error, this.#meter.onBug));
    }
  }

  #recordEnd(end: RpcError | 'OK' | 'Canceled'): void {
    if (this.#ended) return;
    this.#ended = true;
    if (end instanceof RpcError) this.#meter.failed(end, this.#startedMs, this.#ctx);
    else this.#meter.handled(end, this.#startedMs);
  }
}
