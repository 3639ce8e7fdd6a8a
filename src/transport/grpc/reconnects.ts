/**
 * Makes clients reconnect while this member is unavailable (docs/decisions/0068). A client that reaches the cluster
 * through one name or a load balancer has no other way to another member. A new connection may arrive here again, so it
 * is shut down too: soon at first, when leases are about to expire and balancers have not reacted yet, and then less
 * often, because some clients have only this member. Open RPCs continue.
 *
 * A client with all endpoints reconnects to this member too, and picks one of its ready connections at random. So at
 * first a new connection spends most of its time waiting for the preface, and is ready only between two checks.
 * Invariants: V13 (leases survive one faulty member).
 */

/** The parts of `GrpcConnection` that are needed here. */
interface OpenConnection {
  readonly isUsed: boolean;
  readonly hasOpenLibraryCalls: boolean;
  readyMs(nowMs: number): number;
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
  /** Oldest first. */
  readonly #delayed: { readonly sinceMs: number; readonly sendPreface: () => void }[] = [];

  /** `connections` is the server's current set. */
  constructor(connections: Iterable<OpenConnection>, isUnavailable: () => boolean) {
    this.#connections = connections;
    this.#isUnavailable = isUnavailable;
    this.#timer = setInterval(() => this.#check(performance.now()), checkMs).unref();
  }

  close(): void {
    clearInterval(this.#timer);
  }

  /** Call for each new connection. See `GrpcConnection.delayPreface`. */
  delayPreface(): Promise<void> | undefined {
    const sinceMs = performance.now();
    if (!this.#isEarly(sinceMs)) return undefined;
    return new Promise((sendPreface) => this.#delayed.push({ sinceMs, sendPreface }));
  }

  /** Whether the member has become unavailable so recently that its holders may still be looking for another. */
  #isEarly(nowMs: number): boolean {
    return this.#unavailableSinceMs !== undefined && attemptMs(nowMs - this.#unavailableSinceMs) < attemptMsMax;
  }

  #check(nowMs: number): void {
    this.#unavailableSinceMs = this.#isUnavailable() ? (this.#unavailableSinceMs ?? nowMs) : undefined;
    if (this.#unavailableSinceMs === undefined) {
      this.#endDelays(nowMs);
      return;
    }
    const isEarly = this.#isEarly(nowMs);
    this.#endDelays(isEarly ? nowMs - attemptMs(nowMs - this.#unavailableSinceMs) + checkMs : nowMs);
    // The first check after the preface may come slightly less than a period later.
    const readyMsMax = isEarly ? checkMs / 2 : attemptMsMax;
    for (const connection of this.#connections) {
      // Go's client keeps a connection to each of its endpoints, and would replace an unused one forever.
      if (!isEarly && !connection.isUsed) continue;
      // The library reconnects by itself, and grpc-js would drop its open calls at the first ping after a GOAWAY.
      if (connection.hasOpenLibraryCalls) continue;
      if (connection.readyMs(nowMs) >= readyMsMax) connection.goAway();
    }
  }

  /** Lets the connections that were accepted until `untilMs` send their prefaces. */
  #endDelays(untilMs: number): void {
    const due = this.#delayed.findLastIndex(({ sinceMs }) => sinceMs <= untilMs) + 1;
    for (const { sendPreface } of this.#delayed.splice(0, due)) sendPreface();
  }
}
