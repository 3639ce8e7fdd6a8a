/**
 * Counts and times calls by method and outcome, under the names of go-grpc-prometheus and etcd, which dashboards and alerts read. A part of
 * `Metrics`.
 */
import type { Registry } from 'prom-client';
import { handlingBuckets } from './buckets.ts';
import { CallTimes } from './call-times.ts';
import { ClientVersions } from './client-versions.ts';
import type { EtcdCounters } from './etcd-counters.ts';
import type { SlowCalls } from './slow-calls.ts';
import { Distributions, Tallies, type Tally, tally } from './tallies.ts';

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

/** The counters of one method; bytes are those of messages. */
export interface RpcMeter {
  /** `clientVersion`: the caller's `client-api-version` header. */
  started(clientVersion?: string): void;
  received(bytes: number): void;
  /** `messages` defaults to 1; `bytes` is the total of all. */
  sent(bytes: number, messages?: number): void;
  /** Records the end of a call. `startedMs`: its start by `performance.now()`. */
  handled(code: GrpcCode, startedMs: number): void;
}

export class RpcMetrics {
  readonly #etcd: EtcdCounters;
  readonly #started: Tallies;
  readonly #received: Tallies;
  readonly #sent: Tallies;
  readonly #handled: Tallies;
  readonly #handling: Distributions;
  readonly #times: CallTimes;
  readonly #clients: ClientVersions;
  readonly #clientReceived: Tally;
  readonly #clientSent: Tally;
  readonly #slowCalls: SlowCalls | undefined;
  /** Kept, as a start makes them in steps before its listeners ask for them. */
  readonly #meters = new Map<string, RpcMeter>();

  constructor(registry: Registry, etcd: EtcdCounters, slowCalls?: SlowCalls) {
    this.#etcd = etcd;
    this.#slowCalls = slowCalls;
    this.#clientReceived = tally(registry, 'etcd_network_client_grpc_received_bytes_total', 'Bytes of requests.');
    this.#clientSent = tally(registry, 'etcd_network_client_grpc_sent_bytes_total', 'Bytes of responses.');
    const rpc = (name: string, help: string): Tallies => new Tallies(registry, name, help);
    this.#started = rpc('grpc_server_started_total', 'Calls started.');
    this.#received = rpc('grpc_server_msg_received_total', 'Messages received.');
    this.#sent = rpc('grpc_server_msg_sent_total', 'Messages sent.');
    this.#handled = rpc('grpc_server_handled_total', 'Completed calls, by status.');
    const help = 'Duration of calls.';
    this.#handling = new Distributions(registry, 'grpc_server_handling_seconds', help, handlingBuckets);
    this.#times = new CallTimes(registry);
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
    const ended = this.#times.of(service, method);
    const clients = this.#clients.of(type === 'unary' ? 'unary' : 'stream');
    const slow = type === 'unary' ? this.#slowCalls?.of(service, method) : undefined;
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
        if (isRange && code === 'OK') this.#etcd.ranged();
        const seconds = (performance.now() - startedMs) / 1000;
        handling.observe(seconds);
        ended?.(code, seconds);
        slow?.(code, seconds);
      },
    };
  }
}
