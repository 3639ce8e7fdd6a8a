/**
 * etcd's JSON gateway: a POST to /v3/… (our own methods: /v1/…) calls the gRPC method that has this path in `proto/`, on the same services.
 * Owns how bodies become calls; paths are in routes.ts, JSON in json-*.ts, answers in http-call.ts. A body must arrive before its
 * connection's deadline, which `waits` suspends while the client waits for us.
 */

import type { Socket } from 'node:net';
import { answerPartBytes, jsonBodiesBytesMax, jsonBytesPerMessageByteMax } from '../base/limits.ts';
import { type Account, SharedLimit } from '../base/shared-limit.ts';
import { remoteHost } from '../socket/remote-host.ts';
import { RpcError, rpcError, toRpcError } from '../wire/errors.ts';
import { LongAnswer } from '../wire/long-answer.ts';
import { answerOf, type BidiStream, type Method, type ServiceTable } from '../wire/transport.ts';
import { JsonBody, type NextValue } from './body.ts';
import { gatewayErrors } from './errors.ts';
import type { HttpConnections, HttpRequest, HttpResponse } from './exchange.ts';
import { HttpCall } from './http-call.ts';
import { JsonError, messageBytes } from './json-read.ts';
import { type Route, routesOf } from './routes.ts';

export interface JsonApiOptions {
  readonly table: ServiceTable;
  /** Largest message passed to a service, as on gRPC. */
  readonly messageBytesMax: number;
  /** Unsent bytes of one stream at which `write` returns false. */
  readonly streamBufferBytesMax: number;
  /** Limit for all bodies that are arriving. */
  readonly bodiesBytesMax?: number;
  readonly onBodyRefused?: (host: string) => void;
  readonly onBug: (error: unknown) => void;
}

/** Result of looking up a path and method. */
export type Found = Route | 'notFound' | 'notAllowed';

/** Calls that may wait for others without a limit, and then block others themselves. */
const queued = /\/(Lock|Campaign)$/;

export class JsonApi {
  readonly #options: JsonApiOptions;
  readonly #routes: ReadonlyMap<string, Route>;
  readonly #budget: SharedLimit;
  readonly #accounts = new WeakMap<Socket, Account>();

  constructor(options: JsonApiOptions) {
    this.#options = options;
    this.#routes = routesOf(options.table);
    const oneBodyBytesMax = options.messageBytesMax * jsonBytesPerMessageByteMax;
    // One body of the largest size fits below the part that is reserved for light clients.
    this.#budget = new SharedLimit(
      options.bodiesBytesMax ?? Math.max(jsonBodiesBytesMax, 1.25 * oneBodyBytesMax),
      options.onBodyRefused,
    );
  }

  /** Undefined if the path is not the gateway's. `path` is decoded; etcd 3.4 still serves its old name /v3beta. */
  find(path: string, method: string | undefined): Found | undefined {
    const current = path.startsWith('/v3beta/') ? path.replace('/v3beta/', '/v3/') : path;
    const route = this.#routes.get(current);
    if (route === undefined) return current.startsWith('/v3/') ? 'notFound' : undefined;
    return method === 'POST' ? route : 'notAllowed';
  }

  serve(route: Route, request: HttpRequest, response: HttpResponse, connections: HttpConnections): void {
    const { streamBufferBytesMax } = this.#options;
    const call = new HttpCall(route, request, response, { bufferBytesMax: streamBufferBytesMax, connections });
    const body = new JsonBody(
      this.#accountOf(request.socket),
      this.#options.messageBytesMax * jsonBytesPerMessageByteMax,
    );
    call.signal.addEventListener('abort', () => {
      body.close();
      // Reads and drops what the client still sends, or its connection would stall.
      request.resume();
      call.connections.waits(request, false);
    });
    if (call.over) request.resume();
    else if (route.method?.kind === 'bidi') this.#stream(route.method.call, call, body);
    else this.#once(route.method, call, body);
  }

  #accountOf(socket: Socket): Account {
    const account = this.#accounts.get(socket) ?? this.#budget.account(remoteHost(socket) ?? 'unix');
    this.#accounts.set(socket, account);
    return account;
  }

  /** Makes one call of one value. Anything after the value is read and dropped, as in etcd. */
  #once(method: Exclude<Method, { kind: 'bidi' }> | undefined, call: HttpCall, body: JsonBody): void {
    let called = false;
    const look = (ended: boolean): void => {
      const found = called || call.over ? undefined : body.next(ended);
      if (found === undefined || found.type === 'more') return;
      called = true;
      body.close();
      call.connections.waits(call.request, true);
      const fail = (error: RpcError): void => call.refuse(error);
      this.#guarded(call, fail, () =>
        this.#call(method, call, this.#message(call.route, found, gatewayErrors.badJson)),
      );
    };
    call.request.on('data', (chunk: Buffer) => {
      body.push(chunk);
      look(false);
    });
    call.request.on('end', () => look(true));
  }

  #call(method: Exclude<Method, { kind: 'bidi' }> | undefined, call: HttpCall, message: Uint8Array | RpcError): void {
    const { messageBytesMax, onBug } = this.#options;
    if (message instanceof RpcError) call.refuse(message);
    else if (method === undefined) call.refuse(gatewayErrors.unimplemented(call.route.name));
    else if (message.length > messageBytesMax) call.refuse(gatewayErrors.tooLong(message.length, messageBytesMax));
    else if (method.kind === 'serverStream') method.call(message, call, call);
    else {
      // A client that is gone must not get a lock.
      if (queued.test(call.route.name)) call.connections.whenEnded(call.request, () => call.cut());
      answerOf(method.call, message, call)
        .then(
          (answer) => {
            if (!(answer instanceof Uint8Array)) return call.answerSlowly(answer);
            return answer.length <= answerPartBytes ? call.answer(answer) : call.answerSlowly(new LongAnswer([answer]));
          },
          (error: unknown) => call.refuse(toRpcError(error, onBug)),
        )
        .catch((error: unknown) => call.fail(toRpcError(error, onBug)));
    }
  }

  /** Reads values and writes lines at the same time. Calls the method with the first value, or at the end of an empty body. */
  #stream(method: BidiStream, call: HttpCall, body: JsonBody): void {
    const { request } = call;
    let sink: { message(bytes: Uint8Array): void; end(): void } | undefined;
    let paused = false;
    let halfClosed = false;
    let ended = false;

    const begin = (): void => {
      call.connections.waits(request, true);
      method({ listen: (heard) => (sink = heard), pause: () => (paused = true), resume }, call, call);
    };
    const close = (): void => {
      halfClosed = true;
      body.close();
      sink?.end();
    };
    const take = (found: Exclude<NextValue, { type: 'more' }>): void => {
      const message =
        found.type === 'empty' ? undefined : this.#message(call.route, found, gatewayErrors.badStreamJson);
      if (message instanceof RpcError) {
        // As in etcd, a bad value only ends the input of a stream that has begun.
        if (sink === undefined) call.refuse(message);
        else if (found.type === 'refused') call.fail(message);
        close();
        return;
      }
      if (sink === undefined) begin();
      if (message === undefined) close();
      else sink?.message(message);
    };
    const pump = (): void =>
      this.#guarded(
        call,
        (error) => call.fail(error),
        () => {
          while (!paused && !halfClosed && !call.over) {
            const found = body.next(ended);
            if (found.type === 'more') break;
            take(found);
          }
          // More is read only when no value waits.
          if (paused && !halfClosed) request.pause();
          else request.resume();
        },
      );
    const resume = (): void => {
      if (!paused) return;
      paused = false;
      // Waiting values are read in a step of their own, not inside the call that wrote.
      setImmediate(pump);
    };
    request.on('data', (chunk: Buffer) => {
      body.push(chunk);
      pump();
    });
    request.on('end', () => {
      ended = true;
      pump();
    });
  }

  /** The message in gRPC's encoding, or the error if there is none. */
  #message(route: Route, found: NextValue, badJson: (reason: string) => RpcError): Uint8Array | RpcError {
    switch (found.type) {
      case 'bad':
        return badJson(found.reason);
      case 'refused':
        return found.why === 'tooLong' ? gatewayErrors.tooLongToRead() : rpcError('tooManyRequests');
      case 'empty':
      case 'more':
        return new Uint8Array(0);
      case 'value':
        try {
          return messageBytes(route.request, found.json);
        } catch (error) {
          if (error instanceof JsonError) return badJson(error.message);
          if (error instanceof RpcError) return error;
          throw error;
        }
    }
  }

  /** An error in `step` ends the call, not the process. */
  #guarded(call: HttpCall, fail: (error: RpcError) => void, step: () => void): void {
    try {
      if (!call.over) step();
    } catch (error) {
      fail(toRpcError(error, this.#options.onBug));
    }
  }
}
