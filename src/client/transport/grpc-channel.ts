/**
 * A channel over `@grpc/grpc-js`: one HTTP/2 connection, with pings that detect a dead peer. Moves bytes without reading them. Each failed
 * call says whether any of it may have been sent (`CallFailure.sent`), which decides whether a write may be retried.
 */
import { isIP } from 'node:net';
import { checkServerIdentity } from 'node:tls';
import * as grpc from '@grpc/grpc-js';
import { onAbort } from '../abort.ts';
import { CallFailure, grpcCodes } from '../errors.ts';
import type { Channel, Connect, Metadata, StreamCall, StreamSink, UnaryOptions } from './channel.ts';
import { type Endpoint, parseEndpoint, socketPath } from './endpoint.ts';
import { channelTarget } from './endpoint-resolver.ts';
import { type ClientTls, loadClientTls, type TlsOptions } from './tls.ts';
import { hostOf, TlsDiagnosis } from './tls-diagnosis.ts';

export type { TlsOptions };

export interface GrpcChannelOptions {
  /** TLS settings for `https://` endpoints; if given, endpoints without a scheme use TLS too. */
  readonly tls?: TlsOptions | undefined;
  /** Replaces that of `tls`, and also applies to `https://` endpoints without `tls`. */
  readonly onCertificateError?: TlsOptions['onCertificateError'];
  /** Pings a connection with pending calls after this silence. */
  readonly pingMs: number;
  /** Closes the connection if a ping is not answered within this time. By default 4 s, but no more than `pingMs`. */
  readonly pingAnswerMs?: number | undefined;
}

const identity = (bytes: Uint8Array): Buffer => Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
const deserialize = (bytes: Buffer): Uint8Array => bytes;

/** A method that does not exist: calling it makes grpc-js say why there is no connection. */
const nowhere = '/leasehold.client/Unreachable';

const healthCheck = '/grpc.health.v1.Health/Check';

/** The library's default transport. Throws `invalid_argument` for invalid TLS material. */
export function grpcConnect(options: GrpcChannelOptions): Connect {
  let tls: ClientTls | undefined;
  return (text) => {
    const endpoint = parseEndpoint(text, options.tls !== undefined);
    if (!endpoint.secure) return new GrpcChannel(endpoint, undefined, options);
    tls ??= loadClientTls(options.tls);
    return new GrpcChannel(endpoint, tls, options);
  };
}

class GrpcChannel implements Channel {
  readonly endpoint: string;
  readonly #client: grpc.Client;
  readonly #calls = new Set<{ cancel(): void }>();
  readonly #diagnosis: TlsDiagnosis | undefined;
  #isClosed = false;

  constructor({ endpoint, target }: Endpoint, tls: ClientTls | undefined, options: GrpcChannelOptions) {
    const { pingMs, pingAnswerMs, onCertificateError = options.tls?.onCertificateError } = options;
    this.endpoint = endpoint;
    this.#diagnosis =
      tls && new TlsDiagnosis(target, tls, (reason) => onCertificateError?.(`no connection to ${endpoint}: ${reason}`));
    const host = hostOf(target);
    // An IP address is not a valid TLS server name.
    const [address, serverName] =
      tls?.serverName === undefined && isIP(host) !== 0 ? [host, 'localhost'] : [undefined, tls?.serverName];
    const credentials = tls === undefined ? grpc.credentials.createInsecure() : secureCredentials(tls, address);
    this.#client = new grpc.Client(channelTarget(target), credentials, {
      'grpc.max_receive_message_length': -1,
      'grpc.max_send_message_length': -1,
      'grpc.enable_http_proxy': 0,
      'grpc.use_local_subchannel_pool': 1,
      'grpc.initial_reconnect_backoff_ms': 100,
      'grpc.min_reconnect_backoff_ms': 100,
      'grpc.max_reconnect_backoff_ms': 1_000,
      'grpc.keepalive_time_ms': pingMs,
      'grpc.keepalive_timeout_ms': pingAnswerMs ?? Math.min(pingMs, 4_000),
      'grpc.service_config_disable_resolution': 1,
      'grpc.enable_retries': 0,
      'grpc.default_authority': socketPath(target) === undefined ? target : 'localhost',
      ...(serverName === undefined ? {} : { 'grpc.ssl_target_name_override': serverName }),
    });
  }

  async ready(timeoutMs: number, signal?: AbortSignal): Promise<void> {
    const deadline = Date.now() + timeoutMs;
    // A frozen member cannot complete a new handshake, but its existing connections stay open.
    if (this.#client.getChannel().getConnectivityState(false) === grpc.connectivityState.READY)
      await this.#probe(timeoutMs, signal);
    await this.#connected(deadline, signal);
  }

  /** Rejects only at the timeout: an error response also shows that the member is running. */
  async #probe(timeoutMs: number, signal: AbortSignal | undefined): Promise<void> {
    try {
      await this.unary(healthCheck, new Uint8Array(), { metadata: {}, timeoutMs, signal });
    } catch (error) {
      if ((error as CallFailure).grpcCode === grpcCodes.deadlineExceeded)
        throw new CallFailure(grpcCodes.unavailable, `no response from ${this.endpoint} in time`, false);
    }
  }

  #connected(deadline: number, signal: AbortSignal | undefined): Promise<void> {
    const channel = this.#client.getChannel();
    return new Promise((resolve, reject) => {
      let undo = (): void => {};
      const over = (failure?: CallFailure): void => {
        undo();
        if (failure === undefined) resolve();
        else reject(failure);
      };
      const cancelled = (): void => over(new CallFailure(grpcCodes.cancelled, 'cancelled', false));
      const failed = (why: string): void =>
        over(new CallFailure(grpcCodes.unavailable, `no connection to ${this.endpoint}${why}`, false));
      const look = (): void => {
        if (signal?.aborted === true) return;
        const state = this.#isClosed ? grpc.connectivityState.SHUTDOWN : channel.getConnectivityState(true);
        if (state === grpc.connectivityState.READY) over();
        else if (state === grpc.connectivityState.TRANSIENT_FAILURE) void this.#whyNot(deadline).then(failed);
        else if (state === grpc.connectivityState.SHUTDOWN) failed(': closed');
        else
          channel.watchConnectivityState(state, deadline, (late) => (late === undefined ? look() : failed(' in time')));
      };
      if (signal !== undefined) undo = onAbort(signal, cancelled);
      look();
    });
  }

  async unary(path: string, request: Uint8Array, options: UnaryOptions): Promise<Uint8Array> {
    const { metadata, timeoutMs, wholeMs = timeoutMs, signal } = options;
    if (this.#isClosed) throw new CallFailure(grpcCodes.unavailable, 'the channel is closed', false);
    if (signal?.aborted === true) throw new CallFailure(grpcCodes.cancelled, 'cancelled', false);
    const leaving = new Leaving();
    return await new Promise((resolve, reject) => {
      let undo = (): void => {};
      let late = false;
      const call = this.#client.makeUnaryRequest(
        path,
        identity,
        deserialize,
        request,
        metadataOf(metadata),
        { deadline: Date.now() + wholeMs, credentials: leaving.credentials },
        (error, answer) => {
          undo();
          clearTimeout(timer);
          this.#calls.delete(call);
          if (late) reject(new CallFailure(grpcCodes.deadlineExceeded, 'no answer in time', leaving.hasLeft));
          else if (error !== null) reject(callFailureOf(error, leaving.hasLeft));
          else resolve(answer ?? new Uint8Array());
        },
      );
      const tooLate = (): void => {
        late = true;
        call.cancel();
      };
      const timer = timeoutMs < wholeMs ? setTimeout(tooLate, timeoutMs) : undefined;
      call.once('metadata', () => clearTimeout(timer));
      this.#calls.add(call);
      if (signal !== undefined) undo = onAbort(signal, () => call.cancel());
    });
  }

  stream(path: string, metadata: Metadata, sink: StreamSink): StreamCall {
    if (this.#isClosed) return stillborn(sink);
    const leaving = new Leaving();
    const { credentials } = leaving;
    const call = this.#client.makeBidiStreamRequest(path, identity, deserialize, metadataOf(metadata), { credentials });
    const stream = new GrpcStream(call, leaving, {
      message: (bytes) => sink.message(bytes),
      end: (failure) => {
        this.#calls.delete(stream);
        sink.end(failure);
      },
    });
    this.#calls.add(stream);
    return stream;
  }

  close(): void {
    this.#isClosed = true;
    // grpc-js lets pending calls finish, which streams never do.
    for (const call of [...this.#calls]) call.cancel();
    this.#client.close();
    this.#diagnosis?.close();
  }

  /** Why there is no connection; grpc-js says so only to calls. */
  async #whyNot(deadline: number): Promise<string> {
    const details = await new Promise<string>((resolve) => {
      const empty = new Uint8Array();
      this.#client.makeUnaryRequest(nowhere, identity, deserialize, empty, { deadline }, (error) =>
        resolve(error?.details ?? ''),
      );
    });
    const lastError = /Last error: (?:Error: )?(.*?)\.?(?: Resolution note: .*)?$/s.exec(details)?.[1];
    const why = lastError === undefined ? details : await (this.#diagnosis?.explain(lastError) ?? lastError);
    return why === '' ? '' : `: ${why}`;
  }
}

/** A stream on a closed channel. */
function stillborn(sink: StreamSink): StreamCall {
  queueMicrotask(() => sink.end(new CallFailure(grpcCodes.unavailable, 'the channel is closed', false)));
  const nothing = (): void => {};
  return {
    write: () => true,
    whenWritable: () => Promise.resolve(),
    end: nothing,
    cancel: nothing,
    pause: nothing,
    resume: nothing,
  };
}

/**
 * Whether a call was handed to a connection and so may have been sent. grpc-js does not report that, but it reads a call's credentials
 * right before it, and only then.
 */
class Leaving {
  hasLeft = false;
  readonly credentials = grpc.credentials.createFromMetadataGenerator((_options, done) => {
    this.hasLeft = true;
    done(null, new grpc.Metadata());
  });
}

class GrpcStream implements StreamCall {
  readonly #call: grpc.ClientDuplexStream<Uint8Array, Uint8Array>;
  #over = false;
  #waiters: (() => void)[] = [];

  constructor(call: grpc.ClientDuplexStream<Uint8Array, Uint8Array>, leaving: Leaving, { message, end }: StreamSink) {
    this.#call = call;
    const over = (failure: CallFailure | undefined): void => {
      if (this.#over) return;
      this.#over = true;
      this.#drained();
      end(failure);
    };
    call.on('data', (bytes: Uint8Array) => {
      if (!this.#over) message(bytes);
    });
    // The status may overtake messages that wait for `resume`; the `end` event does not.
    call.on('end', () => setImmediate(() => over(undefined)));
    call.on('error', (error) => over(callFailureOf(error, leaving.hasLeft)));
    call.on('drain', () => this.#drained());
  }

  write(bytes: Uint8Array): boolean {
    return this.#over || this.#call.write(bytes);
  }

  whenWritable(): Promise<void> {
    if (this.#over || !this.#call.writableNeedDrain) return Promise.resolve();
    return new Promise((resolve) => this.#waiters.push(resolve));
  }

  end(): void {
    if (!this.#over) this.#call.end();
  }

  /** Not in this turn: Node never frees an HTTP/2 stream that is cancelled in the turn in which it begins. */
  cancel(): void {
    setImmediate(() => this.#call.cancel());
  }

  pause(): void {
    this.#call.pause();
  }

  resume(): void {
    this.#call.resume();
  }

  #drained(): void {
    for (const resolve of this.#waiters.splice(0)) resolve();
  }
}

/** Texts of grpc-js for broken connections that it reports as `internal`. No server sends them. */
const broken =
  /^(Received RST_STREAM with code|Write error:|Write failed with error|No message received|Failed to start HTTP\/2 stream)/;
/** The server has not looked at the call: HTTP/2 guarantees that, or the connection was closing before the call began. */
const neverBegun = /^(Stream refused by server|Failed to start HTTP\/2 stream)/;

/** Converts an error of grpc-js. `hasLeft`: the call may have been sent, as far as this side knows. */
export function callFailureOf(error: unknown, hasLeft: boolean): CallFailure {
  const { code, details, message } = error as Partial<grpc.ServiceError>;
  const text = details ?? message ?? String(error);
  if (typeof code !== 'number') return new CallFailure(grpcCodes.unknown, text, hasLeft);
  const isBroken = code === grpcCodes.internal && broken.test(text);
  return new CallFailure(isBroken ? grpcCodes.unavailable : code, text, hasLeft && !neverBegun.test(text));
}

function metadataOf(entries: Metadata): grpc.Metadata {
  const metadata = new grpc.Metadata();
  for (const [name, value] of Object.entries(entries)) metadata.set(name, value);
  return metadata;
}

/** `address`: what the certificate must name, if that is no host name. */
function secureCredentials(
  { secureContext, rejectUnauthorized }: ClientTls,
  address: string | undefined,
): grpc.ChannelCredentials {
  const checks: grpc.VerifyOptions = { rejectUnauthorized };
  if (address !== undefined)
    checks.checkServerIdentity = (_name, certificate) => checkServerIdentity(address, certificate);
  return grpc.credentials.createFromSecureContext(secureContext, checks);
}
