/** Building blocks for interceptors that reject an RPC before it reaches its method, or end an open stream. */

import { AscendingMap } from '../../../base/collections/ascending-map.ts';
import { type Method, type Outgoing, onCallEnd } from '../../../transport/rpc/service.ts';
import type { RpcError } from '../../../transport/rpc/status.ts';
import type { CallContext } from '../call-context.ts';
import type { HostTimer } from '../host-clock.ts';

/** Returns the error to reject the RPC with, or undefined to let it pass. `request` is given only for unary RPCs. */
export type Check = (ctx: CallContext, request?: Uint8Array) => RpcError | undefined;

/** `onStream` is called for each stream that passes the check, before its method runs. */
export function withCheck(
  method: Method,
  check: Check,
  onStream?: (outgoing: Outgoing, ctx: CallContext) => void,
): Method {
  const acceptStream = (outgoing: Outgoing, ctx: CallContext): boolean => {
    const error = check(ctx);
    if (error === undefined) onStream?.(outgoing, ctx);
    else outgoing.fail(error);
    return error === undefined;
  };
  switch (method.kind) {
    case 'unary':
      return {
        kind: 'unary',
        call: (request, ctx, reply) => {
          const error = check(ctx, request);
          if (error === undefined) method.call(request, ctx, reply);
          else reply.failed(error);
        },
      };
    case 'serverStream':
      return {
        kind: 'serverStream',
        call: (request, outgoing, ctx) => {
          if (acceptStream(outgoing, ctx)) method.call(request, outgoing, ctx);
        },
      };
    case 'bidi':
      return {
        kind: 'bidi',
        call: (incoming, outgoing, ctx) => {
          if (acceptStream(outgoing, ctx)) method.call(incoming, outgoing, ctx);
        },
      };
  }
}

interface OpenStream {
  readonly outgoing: Outgoing;
  readonly ctx: CallContext;
}

/** The open streams that an interceptor may have to end, and a timer that runs while there are any. */
export class OpenStreams {
  readonly #streams = new AscendingMap<OpenStream>();
  readonly #startTimer: () => HostTimer;
  #timer: HostTimer | undefined;
  #lastId = 0;

  constructor(startTimer: () => HostTimer) {
    this.#startTimer = startTimer;
  }

  add(outgoing: Outgoing, ctx: CallContext): void {
    const id = ++this.#lastId;
    this.#streams.add(id, { outgoing, ctx });
    this.#timer ??= this.#startTimer();
    onCallEnd(ctx, () => {
      this.#streams.delete(id);
      if (this.#streams.size > 0) return;
      this.#timer?.cancel();
      this.#timer = undefined;
    });
  }

  all(): readonly OpenStream[] {
    return this.#streams.values();
  }
}
