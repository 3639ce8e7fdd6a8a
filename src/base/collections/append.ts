/**
 * Like `push`, for hot lists that are recreated in each iteration of the Raft loop. V8 creates an empty array as an array of small
 * integers, and permanently stops inlining a `push` call that has had to convert one to an array of objects. Assigning by index avoids the
 * call.
 */
export function append<T extends object>(list: T[], item: T): number {
  list[list.length] = item;
  return list.length;
}
