/**
 * The error that checkers throw. It names the invariant (invariants.md), by which replaying and shrinking compare
 * failures.
 */

/** An invariant does not hold. */
export class Violation extends Error {
  override readonly name = 'Violation';
  /** `L1`, `R5`, `L2-mirror`, … */
  readonly invariant: string;
  readonly detail: string;

  constructor(invariant: string, detail: string) {
    super(`${invariant}: ${detail}`);
    this.invariant = invariant;
    this.detail = detail;
  }
}
