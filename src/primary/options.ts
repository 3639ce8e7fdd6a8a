/** The member's options that affect its duties. */
export interface PrimaryOptions {
  /** Time in which a new leader ends no lease, so that clients can find it. A courtesy, on which no promise depends. */
  readonly graceMs: number;
  /** Receives, for each expired lease, the milliseconds from its deadline until this member applied its end. */
  readonly observeLag?: (lagMs: number) => void;
  /** Receives, for each renewal request, the lease's remaining time, at least 0, and its granted TTL, in milliseconds. */
  readonly observeMargin?: (remainingMs: number, grantedMs: number) => void;
}
