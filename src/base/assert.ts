/**
 * Assertions, which stay enabled in production. A failure means that the member's own state is wrong: the process exits
 * and replays its log on restart. Input from clients or peers must never fail an assertion; return an error for it
 * instead.
 *
 * An id such as R9, in an assertion or a comment, refers to docs/internals/invariants.md.
 */

/** Thrown when an internal invariant is violated. The deterministic core never catches it. */
export class AssertionFailure extends Error {
  override readonly name = 'AssertionFailure';
}

/** Throws unless `condition`. `invariant` states the requirement with "must", e.g. `'R9: next must be above match'`. */
export function assert(condition: boolean, invariant: string): asserts condition {
  if (!condition) throw new AssertionFailure(invariant);
}

/** Makes the compiler check that a `switch` is exhaustive. Throws if reached at run time. */
export function unreachable(value: never): never {
  throw new AssertionFailure(`unreachable: ${String(value)}`);
}
