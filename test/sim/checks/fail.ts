/** Reports an invariant violation. */
import { Violation } from '../violation.ts';

export function fail(invariant: string, message: string): never {
  throw new Violation(invariant, message);
}
