/**
 * Samples this member's revision over time, fills gaps in the samples from its peers, and converts the revisions of a
 * hold to its duration (docs/decisions/0079).
 */
import type { MemberId } from '../../../core/raft/entry.ts';
import type { HostClock } from '../host-clock.ts';
import { UnavailableError } from '../wire/errors.ts';
import { toNumber } from '../wire/int64.ts';
import type { Message } from '../wire/messages.ts';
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
  header(): { readonly memberId: MemberId };
  members(): readonly { readonly id: MemberId }[];
}

/** Resolves to a peer's `ages`, or to undefined if it does not respond. */
type AgesFetcher = (peer: MemberId) => Promise<readonly Message<'RevisionAge'>[] | undefined>;

export class HoldTimer {
  readonly times = new RevisionTimes();
  /** The holds of contended locks at the last scrape, by `holderId`. They outlast a compaction of the history. */
  remembered: ReadonlyMap<string, Hold> = new Map();
  readonly #member: SampledMember;
  readonly #fetchAges: AgesFetcher;
  #isConfirming = false;
  /** The last time at which this member is known to have had the latest revision. */
  #confirmedMs = Number.NEGATIVE_INFINITY;
  /** The peers whose samples were requested since the last gap in this member's own. */
  readonly #askedPeers = new Set<MemberId>();

  constructor(member: SampledMember, fetchAges: AgesFetcher) {
    this.#member = member;
    this.#fetchAges = fetchAges;
  }

  /** Call it every `sampleIntervalMs`. Only a read barrier shows that this member is not behind. */
  async sample(): Promise<void> {
    const member = this.#member;
    this.#record();
    if (this.#isConfirming) return;
    this.#isConfirming = true;
    const startMs = member.clock.nowMs();
    try {
      await member.barrier({ timeoutMs: sampleIntervalMs, signal: new AbortController().signal });
    } catch (error) {
      if (error instanceof UnavailableError) return;
      throw error;
    } finally {
      this.#isConfirming = false;
    }
    if (member.clock.nowMs() - this.#confirmedMs > toleranceMs) this.#askedPeers.clear();
    this.#confirmedMs = startMs;
    this.#record();
    const { memberId } = member.header();
    const unasked = member.members().filter(({ id }) => id !== memberId && !this.#askedPeers.has(id));
    await Promise.all(unasked.map(({ id }) => this.#learnFrom(id)));
  }

  #record(): void {
    const nowMs = this.#member.clock.nowMs();
    this.times.add([{ revision: this.#member.state.revision, reachedMs: nowMs, currentMs: this.#confirmedMs }], nowMs);
  }

  /** The samples for a peer, as ages, because members' clocks are unrelated. */
  ages(): readonly Message<'RevisionAge'>[] {
    const nowMs = this.#member.clock.nowMs();
    return this.times.samples.map(({ revision, reachedMs, currentMs }) => ({
      revision,
      reachedAgoMs: Math.floor(nowMs - reachedMs),
      currentAgoMs: Number.isFinite(currentMs) ? Math.ceil(nowMs - currentMs) : 0,
    }));
  }

  /** The ages were measured between the request and the response, so each bound uses the end that keeps it true. */
  async #learnFrom(peer: MemberId): Promise<void> {
    const { clock } = this.#member;
    const sentMs = clock.nowMs();
    this.#askedPeers.add(peer);
    const ages = await this.#fetchAges(peer);
    if (ages === undefined) return void this.#askedPeers.delete(peer);
    const nowMs = clock.nowMs();
    const samples = ages.map(({ revision, reachedAgoMs, currentAgoMs }) => ({
      revision: toNumber(revision),
      reachedMs: nowMs - toNumber(reachedAgoMs),
      currentMs: sentMs - (toNumber(currentAgoMs) || Number.POSITIVE_INFINITY),
    }));
    // A peer whose history has diverged may have revisions that this one has yet to commit.
    const committed = samples.filter(({ revision }) => revision <= this.#member.state.revision);
    this.times.add(committed, nowMs);
  }

  commitTime(revision: number): Message<'CommitTime'> {
    const nowMs = this.#member.clock.nowMs();
    const maxAgoMs = nowMs - this.times.committedAfterMs(revision);
    return {
      minAgoMs: Math.max(0, Math.floor(nowMs - this.times.committedByMs(revision))),
      maxAgoMs: Number.isFinite(maxAgoMs) ? Math.max(1, Math.ceil(maxAgoMs)) : 0,
    };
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
