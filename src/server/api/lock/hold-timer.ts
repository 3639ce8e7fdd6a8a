/** Samples this member's revision over time, and converts the revisions of a hold to its duration. */
import type { HostClock } from '../host-clock.ts';
import { UnavailableError } from '../wire/errors.ts';
import type { Hold, Holder } from './holds.ts';
import { RevisionTimes, thinningShare } from './revision-times.ts';

export const sampleIntervalMs = 1_000;
/** A duration counts as known if it can be too short by at most this much, in addition to the table's thinning. */
const toleranceMs = 3_000;

export interface HoldTime {
  /** Never more than the true duration. */
  readonly heldMs: number;
  readonly isLowerBound: boolean;
}

interface SampledMember {
  readonly clock: HostClock;
  readonly state: { readonly revision: number };
  barrier(ctx: { readonly timeoutMs: number; readonly signal: AbortSignal }): Promise<void>;
}

export class HoldTimer {
  readonly times = new RevisionTimes();
  /** The holds of contended locks at the last scrape, by `holderId`. They outlast a compaction of the history. */
  remembered: ReadonlyMap<string, Hold> = new Map();
  readonly #member: SampledMember;
  #isConfirming = false;

  constructor(member: SampledMember) {
    this.#member = member;
  }

  /** Call it every `sampleIntervalMs`. Only a read barrier shows that this member is not behind. */
  async sample(): Promise<void> {
    this.#record(Number.NEGATIVE_INFINITY);
    if (this.#isConfirming) return;
    this.#isConfirming = true;
    const startMs = this.#member.clock.nowMs();
    try {
      await this.#member.barrier({ timeoutMs: sampleIntervalMs, signal: new AbortController().signal });
      this.#record(startMs);
    } catch (error) {
      if (!(error instanceof UnavailableError)) throw error;
    } finally {
      this.#isConfirming = false;
    }
  }

  #record(currentMs: number): void {
    const nowMs = this.#member.clock.nowMs();
    this.times.add([{ revision: this.#member.state.revision, reachedMs: nowMs, currentMs }], nowMs);
  }

  measure(holder: Holder, hold: Hold): HoldTime {
    const { times } = this;
    const nowMs = this.#member.clock.nowMs();
    const { earliest, latest } = this.remembered.get(holderId(holder)) ?? hold;
    const isHeld = hold.deleted === Number.POSITIVE_INFINITY;
    const endedAfterMs = isHeld ? nowMs : times.committedAfterMs(hold.deleted);
    const endedByMs = Math.min(nowMs, times.committedByMs(hold.deleted));
    const heldMs = Math.max(0, Math.floor(endedAfterMs - times.committedByMs(Math.min(latest, hold.latest))));
    const heldMsMax = endedByMs - times.committedAfterMs(Math.max(earliest, hold.earliest));
    return { heldMs, isLowerBound: heldMsMax - heldMs > toleranceMs + thinningShare * heldMs };
  }
}

export function holderId({ key, token }: Holder): string {
  return `${token} ${key}`;
}
