/**
 * As `push`, for busy lists that are made anew in each turn. An empty array begins as one of small integers. Once a `push` has met such a
 * one in optimized code, V8 calls it there for good instead of compiling it in.
 */
export function append<T extends object>(list: T[], item: T): number {
  list[list.length] = item;
  return list.length;
}
