/**
 * The transport over `@grpc/grpc-js`. For each endpoint, `grpcConnect` stacks a `BatchingChannel` on a
 * `ReconnectingChannel`, which gets its connections from a `GrpcDialer`. Each `GrpcConnection` is one HTTP/2
 * connection, with pings that detect a dead member.
 *
 * A write that failed can be retried only if no member has received it. grpc-js does not report that, so a
 * `SendTracker` observes each call, and every failure says whether the request may have been sent (`CallFailure.sent`).
 */
import { checkServerIdentity } from 'node:tls';
import * as grpc from '@grpc/grpc-js';
import { libraryUserAgent } from '../../proto/user-agent.ts';
import { onAbort } from '../abort.ts';
import { systemClock, timerMsMax } from '../clock.ts';
import { CallFailure, grpcCodes, isFromMember } from '../errors.ts';
import { BatchingChannel } from './batching-channel.ts';
import type { Connect, Metadata, StreamCall, StreamSink, UnaryOptions } from './channel.ts';
import type { Dialer, MemberConnection } from './connection-set.ts';
import { type Endpoint, parseEndpoint, parseHost, socketPath } from './endpoint.ts';
import { addressesOption, channelTarget, KnownAddresses } from './endpoint-resolver.ts';
import { ReconnectingChannel } from './reconnecting-channel.ts';
import { type ClientTls, loadClientTls, sentServerName, type TlsOptions } from './tls.ts';
import { TlsDiagnosis } from './tls-diagnosis.ts';

export type { TlsOptions };

export interface GrpcChannelOptions {
  /** TLS settings for `https://` endpoints; if given, endpoints without a scheme use TLS too. */
  readonly tls?: TlsOptions | undefined;
  /** Replaces `tls` for each new connection, because the credentials of a cluster file can change. */
  readonly currentTls?: (() => TlsOptions) | undefined;
  /** Overrides the callback in `tls`, and also applies to `https://` endpoints without `tls`. */
  readonly onCertificateError?: TlsOptions['onCertificateError'];
  /** Pings a connection with pending calls after this much idle time. */
  readonly pingMs: number;
  /** Closes the connection if a ping is not acknowledged within this time. By default 4 s, but at most `pingMs`. */
  readonly pingTimeoutMs?: number | undefined;
}

const serialize = (bytes: Uint8Array): Buffer => Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
const deserialize = (bytes: Buffer): Uint8Array => bytes;

/** A nonexistent method, called only to obtain the connection error from grpc-js. */
const unreachablePath = '/leasehold.client/Unreachable';

const healthCheckPath = '/grpc.health.v1.Health/Check';
/** The encoded `HealthCheckResponse` with the status NOT_SERVING. */
const notServing = Buffer.of(8, 2);

/** The library's default transport. Throws `invalid_argument` for invalid TLS material. */
export function grpcConnect(options: GrpcChannelOptions): Connect {
  // `loadTls` returns the same object until the certificate changes, which is how `isOutdated` notices a change.
  let loaded: { readonly options: TlsOptions | undefined; readonly tls: ClientTls } | undefined;
  const loadTls = (): ClientTls => {
    const current = options.currentTls?.() ?? options.tls;
    if (loaded === undefined || loaded.options?.cert !== current?.cert) {
      loaded = { options: current, tls: loadClientTls(current) };
    }
    return loaded.tls;
  };
  return (text) => {
    const endpoint = parseEndpoint(text, options.tls !== undefined);
    const dialer = new GrpcDialer(endpoint, endpoint.secure ? loadTls : undefined, options);
    return new BatchingChannel(new ReconnectingChannel(text, dialer), systemClock);
  };
}

/** Creates the connections to one endpoint, and holds what they share. */
class GrpcDialer implements Dialer {
  readonly #addresses = new KnownAddresses();
  readonly #diagnosis: TlsDiagnosis | undefined;
  readonly #endpoint: string;
  readonly #createClient: (tls: ClientTls | undefined) => grpc.Client;
  readonly #loadTls: (() => ClientTls) | undefined;
  readonly #dialedWith = new WeakMap<MemberConnection, ClientTls | undefined>();

  constructor({ endpoint, target }: Endpoint, loadTls: (() => ClientTls) | undefined, options: GrpcChannelOptions) {
    const tls = loadTls?.();
    const { pingMs, pingTimeoutMs, onCertificateError = options.tls?.onCertificateError } = options;
    this.#endpoint = endpoint;
    this.#loadTls = loadTls;
    this.#diagnosis =
      loadTls &&
      new TlsDiagnosis(target, loadTls, (reason) => onCertificateError?.(`no connection to ${endpoint}: ${reason}`));
    const host = socketPath(target) === undefined ? parseHost(target) : 'localhost';
    const credentials = (current: ClientTls | undefined): grpc.ChannelCredentials =>
      current === undefined ? grpc.credentials.createInsecure() : secureCredentials(current, host);
    const channelOptions: grpc.ChannelOptions = {
      [addressesOption]: this.#addresses,
      'grpc.primary_user_agent': libraryUserAgent,
      'grpc.max_receive_message_length': -1,
      'grpc.max_send_message_length': -1,
      'grpc.enable_http_proxy': 0,
      // Otherwise grpc-js could give a new client the existing connection, to the member that it is meant to replace.
      'grpc.use_local_subchannel_pool': 1,
      'grpc.initial_reconnect_backoff_ms': 100,
      'grpc.min_reconnect_backoff_ms': 100,
      'grpc.max_reconnect_backoff_ms': 1_000,
      'grpc.keepalive_time_ms': pingMs,
      'grpc.keepalive_timeout_ms': pingTimeoutMs ?? Math.min(pingMs, 4_000),
      'grpc.service_config_disable_resolution': 1,
      // Only calls.ts knows which calls are safe to repeat.
      'grpc.enable_retries': 0,
      'grpc.default_authority': socketPath(target) === undefined ? target : 'localhost',
      'grpc.ssl_target_name_override': sentServerName(host, tls?.serverName),
    };
    this.#createClient = (current) => new grpc.Client(channelTarget(target), credentials(current), channelOptions);
  }

  dial(): MemberConnection {
    this.#addresses.rotate();
    const tls = this.#loadTls?.();
    const connection = new GrpcConnection(this.#endpoint, this.#createClient(tls), this.#diagnosis);
    this.#dialedWith.set(connection, tls);
    return connection;
  }

  isOutdated(connection: MemberConnection): boolean {
    return this.#dialedWith.get(connection) !== this.#loadTls?.();
  }

  close(): void {
    this.#diagnosis?.close();
  }
}

class GrpcConnection implements MemberConnection {
  readonly endpoint: string;
  readonly #client: grpc.Client;
  readonly #calls = new Set<{ cancel(): void }>();
  /** Explains a failed TLS handshake. It is defined exactly if the connection uses TLS. */
  readonly #diagnosis: TlsDiagnosis | undefined;
  #isClosed = false;
  #onIdle: (() => void) | undefined;

  constructor(endpoint: string, client: grpc.Client, diagnosis: TlsDiagnosis | undefined) {
    this.endpoint = endpoint;
    this.#client = client;
    this.#diagnosis = diagnosis;
  }

  connect(timeoutMs: number, signal: AbortSignal | undefined): Promise<void> {
    return this.#waitForConnection(Date.now() + Math.min(timeoutMs, timerMsMax), signal);
  }

  async checkHealth(timeoutMs: number, signal: AbortSignal | undefined): Promise<boolean> {
    const deadline = Date.now() + Math.min(timeoutMs, timerMsMax);
    for (let attempt = 0; ; attempt++) {
      await this.#waitForConnection(deadline, signal);
      try {
        // etcd reports SERVING without a leader, but honors `hasleader`.
        const options = { metadata: { hasleader: 'true' }, timeoutMs: deadline - Date.now(), signal };
        return !notServing.equals(await this.unary(healthCheckPath, new Uint8Array(), options));
      } catch (error) {
        const failure = error as CallFailure;
        if (signal?.aborted === true) throw unsentFailure(grpcCodes.cancelled, 'cancelled');
        if (failure.grpcCode === grpcCodes.deadlineExceeded) {
          throw unsentFailure(grpcCodes.unavailable, `no response from ${this.endpoint} in time`);
        }
        // A proxy may not forward health checks, so an error such as `unimplemented` does not count against the member.
        if (failure.grpcCode !== grpcCodes.unavailable) return true;
        // `unavailable` from a member means that it does not serve. From the network, it may only mean that the old
        // connection was closed, so the check is repeated once on a new one.
        if (isFromMember(failure) || attempt > 0) return false;
      }
    }
  }

  whenIdle(callback: () => void): void {
    if (this.#calls.size === 0) callback();
    else this.#onIdle = callback;
  }

  #removeCall(call: { cancel(): void }): void {
    this.#calls.delete(call);
    if (this.#calls.size === 0) this.#onIdle?.();
  }

  #waitForConnection(deadline: number, signal: AbortSignal | undefined): Promise<void> {
    const channel = this.#client.getChannel();
    return new Promise((resolve, reject) => {
      let unsubscribe = (): void => {};
      const finish = (failure?: CallFailure): void => {
        unsubscribe();
        if (failure === undefined) resolve();
        else reject(failure);
      };
      const cancel = (): void => finish(unsentFailure(grpcCodes.cancelled, 'cancelled'));
      const fail = (reason: string): void =>
        finish(unsentFailure(grpcCodes.unavailable, `no connection to ${this.endpoint}${reason}`));
      const checkState = (): void => {
        if (signal?.aborted === true) return;
        const state = this.#isClosed ? grpc.connectivityState.SHUTDOWN : channel.getConnectivityState(true);
        if (state === grpc.connectivityState.READY) {
          finish();
        } else if (state === grpc.connectivityState.TRANSIENT_FAILURE) {
          void this.#describeConnectionError(deadline).then(fail);
        } else if (state === grpc.connectivityState.SHUTDOWN) {
          fail(': closed');
        } else {
          channel.watchConnectivityState(state, deadline, (timeoutError) =>
            timeoutError === undefined ? checkState() : fail(' in time'),
          );
        }
      };
      unsubscribe = onAbort(signal, cancel);
      checkState();
    });
  }

  async unary(path: string, request: Uint8Array, options: UnaryOptions): Promise<Uint8Array> {
    const { metadata, timeoutMs, wholeMs = timeoutMs, signal } = options;
    if (this.#isClosed) throw unsentFailure(grpcCodes.unavailable, 'the channel is closed');
    if (signal?.aborted === true) throw unsentFailure(grpcCodes.cancelled, 'cancelled');
    const tracker = new SendTracker(this.#diagnosis !== undefined);
    return await new Promise((resolve, reject) => {
      let timedOut = false;
      const call = this.#client.makeUnaryRequest(
        path,
        serialize,
        deserialize,
        request,
        toGrpcMetadata(metadata),
        { deadline: Date.now() + wholeMs, credentials: tracker.credentials },
        (error, response) => {
          unsubscribe();
          clearTimeout(timer);
          this.#removeCall(call);
          if (timedOut) reject(new CallFailure(grpcCodes.deadlineExceeded, 'no response in time', tracker.maybeSent));
          else if (error !== null) reject(toCallFailure(error, tracker.maybeSent));
          else resolve(response ?? new Uint8Array());
        },
      );
      const onTimeout = (): void => {
        timedOut = true;
        call.cancel();
      };
      // grpc-js enforces `wholeMs`. This timer enforces `timeoutMs`, which applies only until the response begins.
      const timer = timeoutMs < wholeMs ? setTimeout(onTimeout, timeoutMs) : undefined;
      call.once('metadata', () => clearTimeout(timer));
      this.#calls.add(call);
      const unsubscribe = onAbort(signal, () => call.cancel());
    });
  }

  stream(path: string, metadata: Metadata, sink: StreamSink): StreamCall {
    if (this.#isClosed) return closedStream(sink);
    const tracker = new SendTracker(this.#diagnosis !== undefined);
    const { credentials } = tracker;
    const call = this.#client.makeBidiStreamRequest(path, serialize, deserialize, toGrpcMetadata(metadata), {
      credentials,
    });
    const stream = new GrpcStream(call, tracker, {
      message: (bytes) => sink.message(bytes),
      end: (failure) => {
        this.#removeCall(stream);
        sink.end(failure);
      },
    });
    this.#calls.add(stream);
    return stream;
  }

  close(): void {
    this.#isClosed = true;
    // On close, grpc-js keeps the connection until pending calls finish. Watch and keep-alive streams never do, so
    // cancel them.
    for (const call of [...this.#calls]) call.cancel();
    this.#client.close();
  }

  /** Returns the reason for a failed connection, which grpc-js reports only to calls. */
  async #describeConnectionError(deadline: number): Promise<string> {
    const details = await new Promise<string>((resolve) => {
      const empty = new Uint8Array();
      this.#client.makeUnaryRequest(unreachablePath, serialize, deserialize, empty, { deadline }, (error) =>
        resolve(error?.details ?? ''),
      );
    });
    // grpc-js formats the details as "No connection established. Last error: Error: CAUSE. Resolution note: ...".
    const lastError = /Last error: (?:Error: )?(.*?)\.?(?: Resolution note: .*)?$/s.exec(details)?.[1];
    const reason = lastError === undefined ? details : await (this.#diagnosis?.explain(lastError) ?? lastError);
    return reason === '' ? '' : `: ${reason}`;
  }
}

/** Returns a stream that fails immediately because the channel is closed. */
function closedStream(sink: StreamSink): StreamCall {
  queueMicrotask(() => sink.end(unsentFailure(grpcCodes.unavailable, 'the channel is closed')));
  const noop = (): void => {};
  return {
    write: () => true,
    whenWritable: () => Promise.resolve(),
    end: noop,
    cancel: noop,
    pause: noop,
    resume: noop,
  };
}

/** Whether grpc-js has been seen to read the credentials of a call, without and with TLS. */
const readsCredentials = { plain: false, secure: false };

/**
 * Detects whether a call may have been sent. It gives the call empty credentials, which grpc-js must read to build the
 * call's headers. A call whose credentials were never read was therefore not sent. That would be wrong with a version
 * of grpc-js that ignored them, so every call counts as sent until grpc-js has been seen to read those of some call.
 */
class SendTracker {
  readonly #kind: keyof typeof readsCredentials;
  #wasRead = false;
  readonly credentials = grpc.credentials.createFromMetadataGenerator((_options, done) => {
    this.#wasRead = true;
    readsCredentials[this.#kind] = true;
    done(null, new grpc.Metadata());
  });

  constructor(isSecure: boolean) {
    this.#kind = isSecure ? 'secure' : 'plain';
  }

  get maybeSent(): boolean {
    return this.#wasRead || !readsCredentials[this.#kind];
  }
}

class GrpcStream implements StreamCall {
  readonly #call: grpc.ClientDuplexStream<Uint8Array, Uint8Array>;
  #finished = false;
  #waiters: (() => void)[] = [];

  constructor(
    call: grpc.ClientDuplexStream<Uint8Array, Uint8Array>,
    tracker: SendTracker,
    { message, end }: StreamSink,
  ) {
    this.#call = call;
    const finish = (failure: CallFailure | undefined): void => {
      if (this.#finished) return;
      this.#finished = true;
      this.#wakeWriters();
      end(failure);
    };
    call.on('data', (bytes: Uint8Array) => {
      if (!this.#finished) message(bytes);
    });
    // The `status` event can fire while a paused stream still has unread messages, so success is reported on `end`,
    // which follows them. A failed stream emits `end` too, so the report is deferred to let `error` come first.
    call.on('end', () => setImmediate(() => finish(undefined)));
    call.on('error', (error) => finish(toCallFailure(error, tracker.maybeSent)));
    call.on('drain', () => this.#wakeWriters());
  }

  write(bytes: Uint8Array): boolean {
    return this.#finished || this.#call.write(bytes);
  }

  whenWritable(): Promise<void> {
    if (this.#finished || !this.#call.writableNeedDrain) return Promise.resolve();
    return new Promise((resolve) => this.#waiters.push(resolve));
  }

  end(): void {
    if (!this.#finished) this.#call.end();
  }

  /** Deferred, because Node never frees an HTTP/2 stream cancelled in the event loop iteration in which it starts. */
  cancel(): void {
    setImmediate(() => this.#call.cancel());
  }

  pause(): void {
    this.#call.pause();
  }

  resume(): void {
    this.#call.resume();
  }

  #wakeWriters(): void {
    for (const resolve of this.#waiters.splice(0)) resolve();
  }
}

/** Messages for broken connections that grpc-js reports as `internal`. No server sends them. */
const brokenConnectionPattern =
  /^(Received RST_STREAM with code|Write error:|Write failed with error|No message received|Failed to start HTTP\/2 stream)/;
/** Messages that prove that the server did not process the call: REFUSED_STREAM, or a connection already closing. */
const notProcessedPattern =
  /^(Stream refused by server|Write error: .* NGHTTP2_REFUSED_STREAM$|Failed to start HTTP\/2 stream)/;

function unsentFailure(grpcCode: number, text: string): CallFailure {
  return new CallFailure(grpcCode, text, false);
}

export function toCallFailure(error: unknown, maybeSent: boolean): CallFailure {
  const { code, details, message } = error as Partial<grpc.ServiceError>;
  const text = details ?? message ?? String(error);
  if (typeof code !== 'number') return new CallFailure(grpcCodes.unknown, text, maybeSent);
  // The rest of grpc-js's own message lists its internal timings.
  if (code === grpcCodes.deadlineExceeded && text.startsWith('Deadline exceeded after')) {
    return new CallFailure(code, 'no response in time', maybeSent);
  }
  const isBroken = code === grpcCodes.internal && brokenConnectionPattern.test(text);
  const hint = text === 'Stream refused by server' ? ': the member is catching up, cut off or overloaded' : '';
  return new CallFailure(
    isBroken ? grpcCodes.unavailable : code,
    text + hint,
    maybeSent && !notProcessedPattern.test(text),
  );
}

function toGrpcMetadata(entries: Metadata): grpc.Metadata {
  const metadata = new grpc.Metadata();
  for (const [name, value] of Object.entries(entries)) metadata.set(name, value);
  return metadata;
}

function secureCredentials(tls: ClientTls, host: string): grpc.ChannelCredentials {
  return grpc.credentials.createFromSecureContext(tls.secureContext, {
    rejectUnauthorized: tls.rejectUnauthorized,
    checkServerIdentity: (_name, certificate) => checkServerIdentity(tls.serverName ?? host, certificate),
  });
}
