/** Adds to a list of locks how long each holder has held, which leasehold.v1.Lock/HoldTimes reports. */
import type { LockParticipant, LockQueue } from './queues.ts';

/** How long a holder has held its lock. */
export interface HeldTime {
  /**
   * Milliseconds since the lock was granted, without the wait for it. Never too long, and at most 3 s plus 2 % too
   * short. Undefined if the server does not report it, as on etcd.
   */
  readonly heldMs?: number | undefined;
  /** True if the holder may have held for longer than that, as after a restart of all members. */
  readonly isHeldLowerBound?: boolean | undefined;
}

/**
 * Calls HoldTimes, over gRPC or at `/v1/lock/holdtimes`, and returns its `times`. The keys lack the client's namespace.
 * Returns an empty list if the server does not have the method.
 */
export type HoldTimesReader = (holders: readonly Pick<LockParticipant, 'key' | 'token'>[]) => Promise<
  readonly {
    readonly isKnown?: boolean | undefined;
    readonly heldMs?: bigint | string | undefined;
    readonly isLowerBound?: boolean | undefined;
  }[]
>;

type WithHeld<Queue extends LockQueue> = Omit<Queue, 'holders'> & {
  readonly holders: readonly (Queue['holders'][number] & HeldTime)[];
};

export const holdersPerRequestMax = 1_000;

/** Takes the result of `readQueues` or of `addRemaining`. */
export async function addHeld<Queue extends LockQueue>(
  queues: readonly Queue[],
  read: HoldTimesReader,
): Promise<readonly WithHeld<Queue>[]> {
  const holders = queues.flatMap((queue) => queue.holders);
  const times = new Map<LockParticipant | undefined, HeldTime>();
  for (let start = 0; start < holders.length; start += holdersPerRequestMax) {
    const results = await read(holders.slice(start, start + holdersPerRequestMax));
    for (const [index, { isKnown, heldMs = 0n, isLowerBound = false }] of results.entries()) {
      if (isKnown) times.set(holders[start + index], { heldMs: Number(heldMs), isHeldLowerBound: isLowerBound });
    }
  }
  return queues.map((queue) => ({
    ...queue,
    holders: queue.holders.map((holder) => ({ ...holder, ...times.get(holder) })),
  }));
}
