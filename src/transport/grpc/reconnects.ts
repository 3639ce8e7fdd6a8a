/**
 * Makes clients reconnect while this member is unavailable (docs/decisions/0068). A client that reaches the cluster
 * through one name or a load balancer has no other way to another member. A new connection may arrive here again, so it
 * is shut down too: soon at first, when leases are about to expire and balancers have not reacted yet, and then less
 * often, because some clients have only this member. Open RPCs continue.
 * Invariants: V13 (leases survive one faulty member).
 */

/** The parts of `GrpcConnection` that are needed here. */
interface OpenConnection {
  readonly readySinceMs: number;
  readonly isUsed: boolean;
  readonly hasOpenLibraryCalls: boolean;
  goAway(): void;
}

const checkMs = 50;
const attemptFraction = 1 / 4;
const attemptMsMin = 50;
/** Half of the dial timeout of `etcdctl` and `leasectl`. */
const attemptMsMax = 1_000;

/** How long a member that has not served for `unavailableMs` may detain a new connection. */
export function attemptMs(unavailableMs: number): number {
  return Math.max(attemptMsMin, Math.min(attemptMsMax, attemptFraction * unavailableMs));
}

export class Reconnects {
  readonly #connections: Iterable<OpenConnection>;
  readonly #isUnavailable: () => boolean;
  readonly #timer: NodeJS.Timeout;
  #unavailableSinceMs: number | undefined;

  /** `connections` is the server's current set. */
  constructor(connections: Iterable<OpenConnection>, isUnavailable: () => boolean) {
    this.#connections = connections;
    this.#isUnavailable = isUnavailable;
    this.#timer = setInterval(() => this.#check(performance.now()), checkMs).unref();
  }

  close(): void {
    clearInterval(this.#timer);
  }

  #check(nowMs: number): void {
    this.#unavailableSinceMs = this.#isUnavailable() ? (this.#unavailableSinceMs ?? nowMs) : undefined;
    if (this.#unavailableSinceMs === undefined) return;
    const lifetimeMs = attemptMs(nowMs - this.#unavailableSinceMs);
    for (const connection of this.#connections) {
      // Go's client keeps a connection to each of its endpoints, and would replace an unused one forever.
      if (lifetimeMs === attemptMsMax && !connection.isUsed) continue;
      // The library reconnects by itself, and grpc-js would drop its open calls at the first ping after a GOAWAY.
      if (connection.hasOpenLibraryCalls) continue;
      if (nowMs - connection.readySinceMs >= lifetimeMs) connection.goAway();
    }
  }
}
