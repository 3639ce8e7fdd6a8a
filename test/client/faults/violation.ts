/** The error for a violated lock invariant. */
export class Violation extends Error {
  /** The row of `docs/internals/invariants.md`. */
  readonly invariant: string;
  readonly atMs: number;

  constructor(invariant: string, atMs: number, text: string) {
    super(`${invariant} at ${atMs.toFixed(3)} ms: ${text}`);
    this.invariant = invariant;
    this.atMs = atMs;
  }
}
