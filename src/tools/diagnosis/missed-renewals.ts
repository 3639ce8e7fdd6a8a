/**
 * Recognizes a holder that has stopped renewing, while its lease has yet to expire. A holder whose process has died
 * would otherwise look healthy until then.
 */

/** Only the library ends its keys with a serial number, as in `invoice/2cd531f0505221d2-1`. */
const libraryKeyPattern = /[0-9a-f]-[0-9a-f]+$/;

/**
 * `key` is a holder's key, and `leftMs` the remaining TTL of its lease.
 *
 * The library renews whenever a third of the TTL has passed. One late renewal is common, but with less than a third
 * left, two in a row have not arrived. Other clients, including those of HTTP locks, choose their own pace and may
 * renew just before the deadline, so their remaining TTL shows nothing.
 */
export function hasMissedRenewals(key: string, leftMs: number, grantedMs: number): boolean {
  return leftMs < grantedMs / 3 && libraryKeyPattern.test(key);
}

/** `deadline` is the formatted time at which the lease expires, or undefined while expiry is frozen. */
export function describeHandover(deadline: string | undefined): string {
  const when = deadline === undefined ? 'after the freeze' : `at ${deadline}`;
  return `its lease expires ${when} unless it renews, and the lock then passes on`;
}
