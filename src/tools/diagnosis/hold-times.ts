/** Adds to holders and waiters when they entered the queue, acquired the lock and left it. */
import type { HeldTime, HoldTimesReader } from '../../client/listing/held.ts';
import type { Holder, HolderHistory, Waiter } from './holders.ts';

/** Something happened by `atMs`, in milliseconds since 1970, and at most `errorMs` earlier, which may be infinite. */
export interface Moment {
  readonly atMs: number;
  readonly errorMs: number;
}

/** A time is undefined if the members do not report it, as on etcd. */
export interface TimedWaiter extends Waiter {
  readonly enteredAt?: Moment | undefined;
}

export interface TimedHolder extends Holder, TimedWaiter, HeldTime {
  readonly acquiredAt?: Moment | undefined;
  readonly endedAt?: Moment | undefined;
}

export interface TimedHistory extends HolderHistory {
  readonly past: readonly TimedHolder[];
  readonly present: readonly TimedHolder[];
  readonly waiting: readonly TimedWaiter[];
}

/** Calls HoldTimes, and returns its `commit_times`. Returns an empty list if the server has none. */
export type CommitTimesReader = (
  revisions: readonly bigint[],
) => Promise<readonly Partial<Record<'minAgoMs' | 'maxAgoMs', bigint | string | undefined>>[]>;

export interface TimeReaders {
  readonly readHoldTimes: HoldTimesReader;
  readonly readCommitTimes?: CommitTimesReader;
}

/** As many as one request returns. */
const revisionsMax = 1_000;

export async function addTimes(
  history: HolderHistory,
  { readHoldTimes, readCommitTimes }: TimeReaders,
  nowMs: () => number,
): Promise<TimedHistory> {
  const { past, present, waiting } = history;
  const holders = [...past, ...present];
  const held = await readHoldTimes(holders.map(({ key, token }) => ({ key: new TextEncoder().encode(key), token })));
  const all = [
    ...holders.flatMap(({ token, fromRevision, toRevision = 0n }) => [token, fromRevision, toRevision]),
    ...waiting.map(({ token }) => token),
  ];
  const revisions = [...new Set(all)].filter((revision) => revision > 0n).slice(0, revisionsMax);
  const ages = revisions.length === 0 ? [] : ((await readCommitTimes?.(revisions)) ?? []);
  const receivedAtMs = nowMs();
  const moments = new Map(
    ages.map(({ minAgoMs = 0n, maxAgoMs = 0n }, index) => {
      const errorMs = (Number(maxAgoMs) || Number.POSITIVE_INFINITY) - Number(minAgoMs);
      return [revisions[index], { atMs: receivedAtMs - Number(minAgoMs), errorMs }];
    }),
  );
  const timed = holders.map((holder, index): TimedHolder => {
    const { isKnown = false, heldMs = 0n, isLowerBound = false } = held[index] ?? {};
    return {
      ...holder,
      ...(isKnown && { heldMs: Number(heldMs), isHeldLowerBound: isLowerBound }),
      enteredAt: moments.get(holder.token),
      acquiredAt: moments.get(holder.fromRevision),
      endedAt: moments.get(holder.toRevision),
    };
  });
  return {
    ...history,
    past: timed.slice(0, past.length),
    present: timed.slice(past.length),
    waiting: waiting.map((waiter) => ({ ...waiter, enteredAt: moments.get(waiter.token) })),
  };
}
