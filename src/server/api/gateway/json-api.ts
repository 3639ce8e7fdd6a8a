/**
 * etcd's JSON gateway. A POST to /v3/… (or /v1/… for leasehold's own methods) invokes the gRPC method that declares
 * this path in `proto/`. The body must arrive before the HTTP request timeout, which is suspended while the method
 * runs. Error texts match etcd's and gRPC's.
 *
 * `call.upload` (body-upload.ts) reserves memory for a large JSON value, and pauses reading until it has that. It is
 * told how much of the value has arrived (`update`), that all has (`complete`), and that the value was passed on
 * (`release`). `setRunning` suspends the request timeout, and `setPaused` stops reading for a method that is busy.
 */

import { assert } from '../../../base/assert.ts';
import { jsonBytesPerMessageByteMax, responsePartBytes } from '../../../base/limits.ts';
import type { Scheduler } from '../../../platform/scheduler.ts';
import {
  type BidiStream,
  callUnary,
  type Method,
  type ServiceTable,
  type Sink,
} from '../../../transport/rpc/service.ts';
import { type CodeName, RpcError } from '../../../transport/rpc/status.ts';
import { explainTeamDenial } from '../auth/team-leases.ts';
import type { Api } from '../method.ts';
import { traitsOf } from '../rpc-traits.ts';
import { LargeResponse } from '../wire/encode/large-response.ts';
import { toRpcError } from '../wire/errors.ts';
import type { HttpConnections, HttpRequest, HttpResponse } from './exchange.ts';
import { HttpCall, type HttpCallOptions } from './http-call.ts';
import { JsonBody, type NextValue } from './json/body.ts';
import { JsonError, jsonToProtobuf } from './json/decode.ts';
import { checkPlainRequest, malformedError } from './json/plain.ts';
import { buildRoutes, type Route } from './routes.ts';

export interface JsonApiOptions extends Pick<Api, 'metrics' | 'onBug'> {
  readonly scheduler: Scheduler;
  readonly table: ServiceTable;
  /** Largest message passed to a service, as on gRPC. */
  readonly messageBytesMax: number;
  /** Unsent bytes of one stream at which `write` returns false. */
  readonly streamBufferBytesMax: number;
}

/**
 * A method other than POST gets etcd's error under /v3/ (`notAllowed`), and HTTP's status 405 under /v1/ (`postOnly`).
 */
export type RouteMatch = Route | 'notFound' | 'notAllowed' | 'postOnly';

const tooLargeText = 'grpc: received message larger than max';

export class JsonApi {
  readonly #options: JsonApiOptions;
  readonly #routes: ReadonlyMap<string, Route>;
  readonly #callOptions: HttpCallOptions;

  constructor(options: JsonApiOptions) {
    this.#options = options;
    this.#routes = buildRoutes(options.table);
    this.#callOptions = {
      scheduler: options.scheduler,
      bufferBytesMax: options.streamBufferBytesMax,
      valueBytesMax: options.messageBytesMax * jsonBytesPerMessageByteMax,
      onUploadEvicted: (host) => options.metrics.clients.rejected('json_bytes', host),
    };
  }

  /** Undefined if the path is not the gateway's. `path` is decoded; etcd 3.4 still serves its old name /v3beta. */
  find(path: string, method: string | undefined): RouteMatch | undefined {
    const current = path.startsWith('/v3beta/') ? path.replace('/v3beta/', '/v3/') : path;
    const route = this.#routes.get(current);
    if (route === undefined) return current.startsWith('/v3/') ? 'notFound' : undefined;
    if (method === 'POST') return route;
    return current.startsWith('/v1/') ? 'postOnly' : 'notAllowed';
  }

  serve(
    route: Route,
    request: HttpRequest,
    response: HttpResponse,
    connections: HttpConnections,
    certificateName: string | undefined,
  ): void {
    const call = new HttpCall(route, request, response, connections, this.#callOptions);
    call.certificateName = certificateName;
    const body = new JsonBody(this.#callOptions.valueBytesMax);
    call.signal.addEventListener('abort', () => {
      body.close();
      call.upload.release();
      // Reads and drops what the client still sends, or its connection would stall.
      call.upload.setPaused(false);
      call.upload.setRunning(false);
    });
    if (call.hasEnded) request.resume();
    else if (route.method?.kind === 'bidi') this.#serveBidi(route.method.call, call, body);
    else this.#serveSingleRequest(route.method, call, body);
  }

  /** Invokes the method with the first JSON value. Anything after it is read and discarded, as in etcd. */
  #serveSingleRequest(method: Exclude<Method, { kind: 'bidi' }> | undefined, call: HttpCall, body: JsonBody): void {
    let isInvoked = false;
    const tryInvoke = ({ isBodyComplete }: { isBodyComplete: boolean }): void => {
      const next = isInvoked || call.hasEnded ? undefined : body.next(isBodyComplete);
      if (next === undefined || next.type === 'more') return;
      isInvoked = true;
      body.close();
      call.upload.complete();
      call.upload.setRunning(true);
      try {
        this.#invoke(method, call, this.#toProtobuf(call.route, next, 'InvalidArgument'));
      } catch (error) {
        call.reject(toRpcError(error, this.#options.onBug));
      }
      call.upload.release();
    };
    call.request.on('data', (chunk: Buffer) => {
      body.push(chunk);
      tryInvoke({ isBodyComplete: false });
      call.upload.update(body.partialBytes);
    });
    call.request.on('end', () => tryInvoke({ isBodyComplete: true }));
  }

  #invoke(method: Exclude<Method, { kind: 'bidi' }> | undefined, call: HttpCall, message: Uint8Array | RpcError): void {
    const { messageBytesMax, onBug } = this.#options;
    if (message instanceof RpcError) {
      call.reject(message);
    } else if (method === undefined) {
      call.reject(new RpcError('Unimplemented', `The server does not implement the method ${call.route.name}`));
    } else if (message.length > messageBytesMax) {
      call.reject(new RpcError('ResourceExhausted', `${tooLargeText} (${message.length} vs. ${messageBytesMax})`));
    } else if (method.kind === 'serverStream') {
      method.call(message, call, call);
    } else {
      // A client that has closed its side of the connection may be gone, and must not get a lock.
      if (traitsOf(call.route.name).admission === 'lock') {
        call.connections.onClientEnd(call.request, () => call.abort());
      }
      callUnary(method.call, message, call)
        .then(
          (response) => {
            if (response instanceof LargeResponse) return call.respondLarge(response);
            assert(response instanceof Uint8Array, 'every chunked message must be a LargeResponse');
            return response.length <= responsePartBytes
              ? call.respond(response)
              : call.respondLarge(new LargeResponse([response]));
          },
          (error: unknown) => {
            // A team that is denied a key is told which prefix it may use. Only the gateway can add that, because over
            // gRPC, Go's client recognizes a denial only by etcd's exact text.
            const denial = call.route.name.includes('.KV/') ? explainTeamDenial(error, call.caller) : undefined;
            call.reject(denial ?? toRpcError(error, onBug));
          },
        )
        .catch((error: unknown) => call.fail(toRpcError(error, onBug)));
    }
  }

  /** Reads values and writes lines concurrently. Calls the method with the first value, or after an empty body. */
  #serveBidi(method: BidiStream, call: HttpCall, body: JsonBody): void {
    const { request } = call;
    let sink: Sink | undefined;
    let paused = false;
    let halfClosed = false;
    let isBodyComplete = false;

    const begin = (): void => {
      call.upload.setRunning(true);
      method({ listen: (listener) => (sink = listener), pause: () => (paused = true), resume }, call, call);
    };
    const close = (): void => {
      halfClosed = true;
      body.close();
      sink?.end();
    };
    const handleValue = (next: Exclude<NextValue, { type: 'more' }>): void => {
      // On a stream, etcd's gateway reports invalid JSON with the code Unknown.
      const message = next.type === 'empty' ? undefined : this.#toProtobuf(call.route, next, 'Unknown');
      if (message instanceof RpcError) {
        // A bad first value fails the call. As in etcd, a later one only ends the input, unless it is too long.
        if (sink === undefined) call.reject(message);
        else if (next.type === 'tooLong') call.fail(message);
        close();
        return;
      }
      if (sink === undefined) begin();
      if (message === undefined) close();
      else sink?.message(message);
    };
    const deliverValues = (): void => {
      if (call.hasEnded) return;
      try {
        while (!paused && !halfClosed && !call.hasEnded) {
          const next = body.next(isBodyComplete);
          if (next.type === 'more') break;
          call.upload.release();
          handleValue(next);
        }
        call.upload.update(body.partialBytes);
        // More input is read only when no value is pending.
        call.upload.setPaused(paused && !halfClosed && !call.hasEnded);
      } catch (error) {
        call.fail(toRpcError(error, this.#options.onBug));
      }
    };
    const resume = (): void => {
      if (!paused) return;
      paused = false;
      // Pending values are delivered asynchronously, so that the caller of `resume` is not re-entered.
      setImmediate(deliverValues);
    };
    request.on('data', (chunk: Buffer) => {
      body.push(chunk);
      deliverValues();
    });
    request.on('end', () => {
      isBodyComplete = true;
      deliverValues();
    });
  }

  /** *Plain* requests are those of HTTP locks, which people write by hand. They get stricter checks (json/plain.ts). */
  #toProtobuf(route: Route, next: Exclude<NextValue, { type: 'more' }>, badJsonCode: CodeName): Uint8Array | RpcError {
    switch (next.type) {
      case 'bad':
        return route.request.isPlain
          ? malformedError(route.request, next.reason)
          : new RpcError(badJsonCode, next.reason);
      case 'tooLong':
        return new RpcError('ResourceExhausted', tooLargeText);
      case 'empty':
        return new Uint8Array(0);
      case 'value':
        try {
          if (route.request.isPlain) checkPlainRequest(route.request, next.json);
          return jsonToProtobuf(route.request, next.json);
        } catch (error) {
          if (error instanceof JsonError) return new RpcError(badJsonCode, error.message);
          if (error instanceof RpcError) return error;
          throw error;
        }
    }
  }
}
