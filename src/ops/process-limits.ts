/** The limits that `ulimit` or a unit has set for this process. */
import { readFileSync } from 'node:fs';

/** The soft one. Infinity if there is none, or the system does not say. */
export function processLimit(name: 'open files' | 'address space'): number {
  try {
    return Number(
      new RegExp(`^Max ${name} +(\\d+)`, 'm').exec(readFileSync('/proc/self/limits', 'latin1'))?.[1] ?? Infinity,
    );
  } catch {
    return Number.POSITIVE_INFINITY;
  }
}
