/** Who is let in: when certificates end, whose calls have no user, and who is refused. A part of `Metrics`. */
import { Gauge, type Registry } from 'prom-client';
import { Tallies, type Tally } from './tallies.ts';

/** Why a caller is refused. */
const refusals = ['no_user', 'bad_token', 'wrong_password', 'not_permitted'] as const;
export type CallerRefusal = (typeof refusals)[number];

/** Addresses with a series of their own; all others share one. */
const addressesMax = 100;

export class AccessMetrics {
  readonly #registry: Registry;
  readonly #refused: ReadonlyMap<CallerRefusal, Tally>;
  readonly #withoutUser: Tallies;
  readonly #byAddress = new Map<string, Tally>();
  #others: Tally | undefined;

  constructor(registry: Registry) {
    this.#registry = registry;
    const refused = new Tallies(registry, 'auth_refused_total', 'Calls rejected by authentication or authorization.');
    this.#refused = new Map(refusals.map((reason) => [reason, refused.series({ reason })] as const));
    const help = 'Anonymous calls from addresses without a login, which authentication would reject.';
    this.#withoutUser = new Tallies(registry, 'auth_calls_without_user_total', help);
  }

  refused(reason: CallerRefusal): void {
    this.#refused.get(reason)?.add(1);
  }

  /** A call that shows no user came from this address. */
  withoutUser(address: string): void {
    (this.#byAddress.get(address) ?? this.#unheard(address)).add(1);
  }

  /** Sets the source of the certificates' ends, by the flag of their file; call once. */
  observeCertificates(endsMs: () => Iterable<readonly [string, number]>): void {
    new Gauge({
      name: 'tls_certificate_end_timestamp_seconds',
      help: 'Expiry of the certificates in a file, in Unix time.',
      labelNames: ['flag'],
      registers: [this.#registry],
      collect() {
        this.reset();
        for (const [flag, endMs] of endsMs()) this.set({ flag }, endMs / 1_000);
      },
    });
  }

  #unheard(address: string): Tally {
    if (this.#byAddress.size >= addressesMax) {
      this.#others ??= this.#withoutUser.series({ address: 'others' });
      return this.#others;
    }
    const tally = this.#withoutUser.series({ address });
    this.#byAddress.set(address, tally);
    return tally;
  }
}
