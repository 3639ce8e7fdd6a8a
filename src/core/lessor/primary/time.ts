/**
 * The types of instants on the three clocks of `LessorClock`. All are milliseconds since the node's first turn, and are
 * plain numbers at run time. The compiler rejects one in place of another, but does not check `<` or `-` between them.
 * A duration is a `number`.
 */
declare const lease: unique symbol;
declare const due: unique symbol;
declare const active: unique symbol;

/** `leaseMs` includes stalls. It timestamps grants and renewals, so no deadline is ever early (L1). */
export type LeaseTime = number & { readonly [lease]: true };
/**
 * `dueMs` decides which deadlines have passed, and is never ahead of `leaseMs`. It includes a stall only later, so that
 * renewals waiting in sockets are read first (L12).
 */
export type DueTime = number & { readonly [due]: true };
/** `nowMs` excludes stalls, and continues during a freeze. It is used for timeouts, and never for a lease. */
export type ActiveTime = number & { readonly [active]: true };

type Time = LeaseTime | DueTime | ActiveTime;
type OnEveryClock = LeaseTime & DueTime & ActiveTime;

export const TIME_ZERO = 0 as OnEveryClock;
export const DISTANT_PAST = Number.NEGATIVE_INFINITY as OnEveryClock;

export function addMs<T extends Time>(time: T, durationMs: number): T {
  return (time + durationMs) as T;
}

/** `dueMs` is `leaseMs` with a delay after stalls, so each of its values is a lease time that has been reached. */
export function asLeaseTime(dueMs: DueTime): LeaseTime {
  return dueMs as number as LeaseTime;
}

export function laterOf<T extends Time>(a: T, b: NoInfer<T>): T {
  return a > b ? a : b;
}
