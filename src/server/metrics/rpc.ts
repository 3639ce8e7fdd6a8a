/** Counts and times RPCs by method and status, under the metric names of go-grpc-prometheus and etcd. */
import type { SlowRequestLog } from '../log/slow-requests.ts';
import type { CounterSeries, CounterVec, HistogramVec, MetricRegistry } from './collectors.ts';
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

/** Seconds; the bounds of go-grpc-prometheus. */
const handlingBuckets = [0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10];
const clientVersionsMax = 32;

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
  readonly #byVersion: Readonly<Record<'unary' | 'stream', VersionCounter>>;
  readonly #clientReceived: CounterSeries;
  readonly #clientSent: CounterSeries;
  readonly #slowRequestLog: SlowRequestLog | undefined;
  /** Shared by all client ports. */
  readonly #meters = new Map<string, RpcMeter>();

  constructor(registry: MetricRegistry, etcd: EtcdCounters, slowRequestLog?: SlowRequestLog) {
    this.#etcd = etcd;
    this.#slowRequestLog = slowRequestLog;
    this.#clientReceived = registry.counter('etcd_network_client_grpc_received_bytes_total', 'Bytes of requests.');
    this.#clientSent = registry.counter('etcd_network_client_grpc_sent_bytes_total', 'Bytes of responses.');
    this.#started = registry.counterVec('grpc_server_started_total', 'Calls started.');
    this.#received = registry.counterVec('grpc_server_msg_received_total', 'Messages received.');
    this.#sent = registry.counterVec('grpc_server_msg_sent_total', 'Messages sent.');
    this.#handled = registry.counterVec('grpc_server_handled_total', 'Completed calls, by status.');
    const help = 'Duration of calls.';
    this.#handling = registry.histogramVec('grpc_server_handling_seconds', help, handlingBuckets);
    this.#methods = new MethodMetrics(registry);
    const versionsHelp = 'Calls by the API version that the client reports.';
    const versions = registry.counterVec('etcd_server_client_requests_total', versionsHelp);
    this.#byVersion = { unary: versionCounter(versions, 'unary'), stream: versionCounter(versions, 'stream') };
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
    const countVersion = this.#byVersion[type === 'unary' ? 'unary' : 'stream'];
    const logIfSlow = type === 'unary' ? this.#slowRequestLog?.observerFor(service, method) : undefined;
    const isRange = method === 'Range';
    const isWatch = service === 'etcdserverpb.Watch' || service === 'leasehold.v1.Watch';
    return {
      started: (clientVersion) => {
        started.add(1);
        countVersion(clientVersion);
        if (isWatch) this.#etcd.watchStreams++;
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
        if (isWatch) this.#etcd.watchStreams--;
        if (isRange && code === 'OK') this.#etcd.countRange();
        const seconds = (performance.now() - startedMs) / 1000;
        handling.observe(seconds);
        observeMethod?.(code, seconds);
        logIfSlow?.(code, seconds);
      },
    };
  }
}

type VersionCounter = (version: string | undefined) => void;

/** Counts RPCs by reported clientv3 version. The text is untrusted, so only a few well-formed ones become labels. */
function versionCounter(counters: CounterVec, type: 'unary' | 'stream'): VersionCounter {
  const known = new Map<string | undefined, CounterSeries>();
  const addVersion = (version: string | undefined): CounterSeries => {
    const isVersion = version !== undefined && /^\d{1,3}(\.\d{1,3}){1,2}$/.test(version);
    const label = isVersion && known.size < clientVersionsMax ? version : 'unknown';
    const counter = known.get(label) ?? counters.series({ client_api_version: label, type });
    known.set(label, counter);
    if (version === undefined) known.set(version, counter);
    return counter;
  };
  return (version) => (known.get(version) ?? addVersion(version)).add(1);
}
