/** Counts and times RPCs by method and status, under the metric names of go-grpc-prometheus and etcd. */
import type { Registry } from 'prom-client';
import type { SlowRequestLog } from '../log/slow-requests.ts';
import { handlingBuckets } from './buckets.ts';
import { ClientVersions } from './client-versions.ts';
import { type CounterSeries, CounterVec, createCounter, HistogramVec } from './collectors.ts';
import type { EtcdCounters } from './etcd-counters.ts';
import { MethodMetrics } from './methods.ts';

/** gRPC's status names. Every method starts with a series for each. */
const grpcCodes = [
  'OK',
  'Canceled',
  'Unknown',
  'InvalidArgument',
  'DeadlineExceeded',
  'NotFound',
  'AlreadyExists',
  'PermissionDenied',
  'ResourceExhausted',
  'FailedPrecondition',
  'Aborted',
  'OutOfRange',
  'Unimplemented',
  'Internal',
  'Unavailable',
  'DataLoss',
  'Unauthenticated',
] as const;
type GrpcCode = (typeof grpcCodes)[number];

/** The counters of one method. Byte counts are message sizes. */
export interface RpcMeter {
  /** `clientVersion`: the caller's `client-api-version` header. */
  started(clientVersion?: string): void;
  received(bytes: number): void;
  /** `messages` defaults to 1; `bytes` is the total of all. */
  sent(bytes: number, messages?: number): void;
  /** Records the end of an RPC. `startedMs` is from `performance.now()`. */
  handled(code: GrpcCode, startedMs: number): void;
}

export class RpcMetrics {
  readonly #etcd: EtcdCounters;
  readonly #started: CounterVec;
  readonly #received: CounterVec;
  readonly #sent: CounterVec;
  readonly #handled: CounterVec;
  readonly #handling: HistogramVec;
  readonly #methods: MethodMetrics;
  readonly #clients: ClientVersions;
  readonly #clientReceived: CounterSeries;
  readonly #clientSent: CounterSeries;
  readonly #slowRequestLog: SlowRequestLog | undefined;
  /**
   * Creating all meters at once would block the event loop, so `server/network/client-listeners.ts` fills this cache gradually at startup.
   */
  readonly #meters = new Map<string, RpcMeter>();

  constructor(registry: Registry, etcd: EtcdCounters, slowRequestLog?: SlowRequestLog) {
    this.#etcd = etcd;
    this.#slowRequestLog = slowRequestLog;
    this.#clientReceived = createCounter(
      registry,
      'etcd_network_client_grpc_received_bytes_total',
      'Bytes of requests.',
    );
    this.#clientSent = createCounter(registry, 'etcd_network_client_grpc_sent_bytes_total', 'Bytes of responses.');
    const rpc = (name: string, help: string): CounterVec => new CounterVec(registry, name, help);
    this.#started = rpc('grpc_server_started_total', 'Calls started.');
    this.#received = rpc('grpc_server_msg_received_total', 'Messages received.');
    this.#sent = rpc('grpc_server_msg_sent_total', 'Messages sent.');
    this.#handled = rpc('grpc_server_handled_total', 'Completed calls, by status.');
    const help = 'Duration of calls.';
    this.#handling = new HistogramVec(registry, 'grpc_server_handling_seconds', help, handlingBuckets);
    this.#methods = new MethodMetrics(registry);
    this.#clients = new ClientVersions(registry);
  }

  /** The counters of a method, with all series starting at zero. */
  meter(service: string, method: string, type: string): RpcMeter {
    const key = `${service} ${method} ${type}`;
    const meter = this.#meters.get(key) ?? this.#newMeter(service, method, type);
    this.#meters.set(key, meter);
    return meter;
  }

  #newMeter(service: string, method: string, type: string): RpcMeter {
    const labels = { grpc_method: method, grpc_service: service, grpc_type: type };
    const started = this.#started.series(labels);
    const received = this.#received.series(labels);
    const sent = this.#sent.series(labels);
    const handled = new Map(
      grpcCodes.map((code) => [code, this.#handled.series({ grpc_code: code, ...labels })] as const),
    );
    const handling = this.#handling.series(labels);
    const observeMethod = this.#methods.observerFor(service, method);
    const clients = this.#clients.counterFor(type === 'unary' ? 'unary' : 'stream');
    const logIfSlow = type === 'unary' ? this.#slowRequestLog?.observerFor(service, method) : undefined;
    const isRange = method === 'Range';
    const isWatch = service === 'etcdserverpb.Watch' || service === 'leasehold.v1.Watch';
    return {
      started: (clientVersion) => {
        started.add(1);
        clients.count(clientVersion);
        if (isWatch) this.#etcd.watchStreams(1);
      },
      received: (bytes) => {
        received.add(1);
        this.#clientReceived.add(bytes);
      },
      sent: (bytes, messages = 1) => {
        sent.add(messages);
        this.#clientSent.add(bytes);
      },
      handled: (code, startedMs) => {
        handled.get(code)?.add(1);
        if (isWatch) this.#etcd.watchStreams(-1);
        if (isRange && code === 'OK') this.#etcd.countRange();
        const seconds = (performance.now() - startedMs) / 1000;
        handling.observe(seconds);
        observeMethod?.(code, seconds);
        logIfSlow?.(code, seconds);
      },
    };
  }
}
