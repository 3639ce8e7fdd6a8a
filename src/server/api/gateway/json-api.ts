/**
 * etcd's JSON gateway. A POST to /v3/… (or /v1/… for leasehold's own methods) invokes the gRPC method that declares
 * this path in `proto/`. The body must arrive before the HTTP request timeout, which is suspended while the method
 * runs. Error texts match etcd's and gRPC's.
 *
 * Three objects serve a request. `JsonBody` splits the body into JSON values. `HttpCall` is both the method's context
 * and its `Outgoing`, and so is passed to it twice. `call.upload` reserves memory for a value while it arrives.
 */

import { assert, unreachable } from '../../../base/assert.ts';
import { jsonBytesPerMessageByteMax, responsePartBytes } from '../../../base/limits.ts';
import type { Scheduler } from '../../../platform/scheduler.ts';
import {
  type BidiStream,
  callUnary,
  type Incoming,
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

/** What `JsonBody` finds once it has enough input. `empty` means that the body ended without a further value. */
type Parsed = Exclude<NextValue, { type: 'more' }>;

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
      call.upload.onCallEnded();
    });
    // An invalid or expired `grpc-timeout` header has already ended the call.
    if (call.hasEnded) request.resume();
    else if (route.method?.kind === 'bidi') new BidiInput(route.method.call, call, body, this.#options).start();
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
      call.upload.onInvoked();
      try {
        this.#invoke(method, call, toProtobuf(call.route, next, 'InvalidArgument'));
      } catch (error) {
        call.reject(toRpcError(error, this.#options.onBug));
      }
      call.upload.release();
    };
    call.request.on('data', (chunk: Buffer) => {
      body.push(chunk);
      tryInvoke({ isBodyComplete: false });
      // After the invocation, `body` is closed and has no bytes, so this reserves nothing.
      call.upload.reserve(body.partialBytes);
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
      call.reject(tooLargeError(message, messageBytesMax));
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
}

/** Passes the JSON values of a body to a bidirectional method, which writes its responses meanwhile. */
class BidiInput {
  readonly #method: BidiStream;
  readonly #call: HttpCall;
  readonly #body: JsonBody;
  readonly #options: JsonApiOptions;
  #sink: Sink | undefined;
  #isInvoked = false;
  /** The method takes no values at the moment. */
  #isPaused = false;
  #isBodyComplete = false;
  #isInputClosed = false;

  constructor(method: BidiStream, call: HttpCall, body: JsonBody, options: JsonApiOptions) {
    this.#method = method;
    this.#call = call;
    this.#body = body;
    this.#options = options;
  }

  start(): void {
    this.#call.request.on('data', (chunk: Buffer) => {
      this.#body.push(chunk);
      this.#deliverValues();
    });
    this.#call.request.on('end', () => {
      this.#isBodyComplete = true;
      this.#deliverValues();
    });
  }

  #acceptsInput(): boolean {
    return !this.#isInputClosed && !this.#call.hasEnded;
  }

  #deliverValues(): void {
    const call = this.#call;
    if (call.hasEnded) return;
    try {
      while (this.#acceptsInput() && !this.#isPaused) {
        const next = this.#body.next(this.#isBodyComplete);
        if (next.type === 'more') break;
        call.upload.release();
        this.#deliver(next);
      }
      call.upload.reserve(this.#body.partialBytes);
      // Values would pile up while the method is paused, so reading stops. After the end, input is read and dropped.
      call.upload.setPaused(this.#acceptsInput() && this.#isPaused);
    } catch (error) {
      call.fail(toRpcError(error, this.#options.onBug));
    }
  }

  /** The method is invoked with the first valid value, or at the end of an empty body. */
  #deliver(next: Parsed): void {
    const isFirst = !this.#isInvoked;
    if (next.type === 'empty') {
      if (isFirst) this.#invoke();
      this.#closeInput();
      return;
    }
    // On a stream, etcd's gateway reports invalid JSON with the code Unknown.
    const message = toProtobuf(this.#call.route, next, 'Unknown');
    if (message instanceof RpcError) {
      // A bad first value fails the call. As in etcd, a later one only ends the input, unless it is too long.
      if (isFirst) this.#call.reject(message);
      else if (next.type === 'tooLong') this.#call.fail(message);
      this.#closeInput();
      return;
    }
    if (message.length > this.#options.messageBytesMax) {
      this.#call.fail(tooLargeError(message, this.#options.messageBytesMax));
      return;
    }
    if (isFirst) this.#invoke();
    this.#sink?.message(message);
  }

  #invoke(): void {
    this.#isInvoked = true;
    this.#call.upload.onInvoked();
    const incoming: Incoming = {
      listen: (sink) => (this.#sink = sink),
      pause: () => (this.#isPaused = true),
      resume: () => this.#resume(),
    };
    this.#method(incoming, this.#call, this.#call);
  }

  #resume(): void {
    if (!this.#isPaused) return;
    this.#isPaused = false;
    // Pending values are delivered asynchronously, so that the caller of `resume` is not re-entered.
    setImmediate(() => this.#deliverValues());
  }

  #closeInput(): void {
    this.#isInputClosed = true;
    this.#body.close();
    this.#sink?.end();
  }
}

function tooLargeError(message: Uint8Array, bytesMax: number): RpcError {
  return new RpcError('ResourceExhausted', `${tooLargeText} (${message.length} vs. ${bytesMax})`);
}

/** *Plain* requests are those of HTTP locks, which people write by hand. They get stricter checks (json/plain.ts). */
function toProtobuf(route: Route, next: Parsed, badJsonCode: CodeName): Uint8Array | RpcError {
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
    default:
      return unreachable(next);
  }
}
