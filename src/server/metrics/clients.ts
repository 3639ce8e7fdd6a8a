/** Metrics and log messages for admission control: the heaviest clients, queued requests and rejections. */
import type { Logger } from '../log/logger.ts';
import type { CounterSeries, MetricRegistry } from './collectors.ts';

const limits = ['request_bytes', 'json_bytes', 'watchers', 'lock_waiters', 'streams', 'connections'] as const;
type LimitName = (typeof limits)[number];

const logIntervalMs = 60_000;
/** Shorter waits for admission are not logged. */
const loggedDelayMsMin = 500;
const loggedRequestsMin = 5;

/** `ClientLoad` of `proto/leasehold/v1/cluster.proto`. */
export interface ClientLoad {
  readonly user: string;
  readonly address: string;
  readonly connections: number;
  readonly requestsPerSecond: number;
  readonly bytesPerSecond: number;
  /** Requests that wait for admission. */
  readonly queued: number;
  readonly streams: number;
  readonly watchers: number;
  readonly lockWaiters: number;
  /** Requests and watchers that a limit shared by all clients rejected in the last five-second period. */
  readonly refused: number;
  /** The longest time that a request waited for admission in the same period. */
  readonly delayMs: number;
}

const measures = [
  ['requests_per_second', 'Request rate', 'requestsPerSecond'],
  ['bytes_per_second', 'Bytes per second in requests and unary responses', 'bytesPerSecond'],
  ['queued_requests', 'Queued requests', 'queued'],
  ['streams', 'Open streams', 'streams'],
  ['watchers', 'Watchers', 'watchers'],
  ['lock_waiters', 'Waiting Lock and Campaign requests', 'lockWaiters'],
] as const;

export class ClientMetrics {
  log: Pick<Logger, 'warn'> | undefined;
  queued: () => number = () => 0;
  /** The clients with the highest load, in descending order. */
  heaviest: readonly ClientLoad[] = [];
  readonly #rejected: ReadonlyMap<LimitName, CounterSeries>;
  readonly #loggedAtMs = new Map<string, number>();

  constructor(registry: MetricRegistry) {
    const rejected = registry.counterVec('client_limit_refused_total', 'Refusals by a limit that all clients share.');
    this.#rejected = new Map(limits.map((limit) => [limit, rejected.series({ limit })]));
    registry.observeGauge('client_requests_queued', 'Requests that wait for admission.', () => this.queued());
    // The metrics page needs no authentication, so it omits user names. Ports would add series with every connection.
    for (const [name, help, field] of measures) {
      const fullHelp = `${help} of the five heaviest clients, summed by host.`;
      registry.observeGaugeVec(`client_heaviest_${name}`, fullHelp, ['host'], (gauge) => {
        for (const load of this.heaviest) gauge.inc({ host: load.address.replace(/:[^:]*$/, '') }, load[field]);
      });
    }
  }

  /** `Admission` calls this every five seconds, with the load that it measured in that period. */
  recordSample(heaviest: readonly ClientLoad[]): void {
    this.heaviest = heaviest;
    // A client with few requests has only waited for something else, such as an election.
    const delayed = heaviest.find(
      ({ delayMs, queued, requestsPerSecond }) =>
        delayMs >= loggedDelayMsMin && queued + requestsPerSecond >= loggedRequestsMin,
    );
    if (delayed !== undefined && this.#takeLogSlot('delay')) {
      this.log?.warn('a client sends requests faster than they complete, so they are queued', { ...delayed });
    }
  }

  /** `client` is a user or a host. */
  rejected(limit: LimitName, client: string): void {
    this.#rejected.get(limit)?.add(1);
    if (this.#takeLogSlot(limit)) {
      this.log?.warn('a shared limit is nearly reached, so its heaviest clients are rejected', { limit, client });
    }
  }

  /** Returns true at most once per interval for each topic. */
  #takeLogSlot(topic: string): boolean {
    const nowMs = performance.now();
    if (nowMs - (this.#loggedAtMs.get(topic) ?? Number.NEGATIVE_INFINITY) < logIntervalMs) return false;
    this.#loggedAtMs.set(topic, nowMs);
    return true;
  }
}
