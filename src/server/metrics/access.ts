/** Metrics for certificate expiry, anonymous requests, and authentication and authorization failures. */
import type { CounterSeries, CounterVec, MetricRegistry } from './collectors.ts';

const rejectionReasons = ['no_user', 'bad_token', 'wrong_password', 'not_permitted'] as const;
export type AuthRejectionReason = (typeof rejectionReasons)[number];

/** Maximum number of client addresses with their own series of anonymous requests. All further addresses share one. */
const addressesMax = 100;
const certificateNamesMax = 1_000;

export class AccessMetrics {
  readonly #registry: MetricRegistry;
  readonly #rejected: ReadonlyMap<AuthRejectionReason, CounterSeries>;
  readonly #anonymous: CounterVec;
  readonly #byAddress = new Map<string, CounterSeries>();
  readonly #certificateNames = new Set<string>();
  #others: CounterSeries | undefined;

  constructor(registry: MetricRegistry) {
    this.#registry = registry;
    const rejected = registry.counterVec('auth_refused_total', 'Calls rejected by authentication or authorization.');
    this.#rejected = new Map(rejectionReasons.map((reason) => [reason, rejected.series({ reason })] as const));
    const help = 'Anonymous calls from addresses without a login, which authentication would reject.';
    this.#anonymous = registry.counterVec('auth_calls_without_user_total', help);
  }

  rejected(reason: AuthRejectionReason): void {
    this.#rejected.get(reason)?.add(1);
  }

  countAnonymous(address: string): void {
    (this.#byAddress.get(address) ?? this.#addAddress(address)).add(1);
  }

  /** The names in the certificates of the clients that have called while authentication was disabled. */
  get certificateNames(): readonly string[] {
    return [...this.#certificateNames];
  }

  recordCertificate(name: string): void {
    if (this.#certificateNames.size < certificateNamesMax) this.#certificateNames.add(name);
  }

  /** Registers the source of certificate expiry times, keyed by the flag that names the file. Call once. */
  observeCertificates(expiryTimesMs: () => Iterable<readonly [string, number]>): void {
    const help = 'Expiry of the certificates in a file, in Unix time.';
    this.#registry.observeGaugeVec('tls_certificate_end_timestamp_seconds', help, ['flag'], (gauge) => {
      for (const [flag, expiryMs] of expiryTimesMs()) gauge.set({ flag }, expiryMs / 1_000);
    });
  }

  #addAddress(address: string): CounterSeries {
    if (this.#byAddress.size >= addressesMax) {
      this.#others ??= this.#anonymous.series({ address: 'others' });
      return this.#others;
    }
    const counter = this.#anonymous.series({ address });
    this.#byAddress.set(address, counter);
    return counter;
  }
}
