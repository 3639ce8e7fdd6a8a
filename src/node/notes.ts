/**
 * What a member remembers for people who ask why a lease ended: the last ends of leases, and what happened to the cluster meanwhile. Noted
 * when an end is applied, never when it is decided, as an expire may be dropped (L16). Bounded, and lost at a restart.
 */
import { Float64Column, Int32Column, Uint8Column } from '../base/columns.ts';
import { RecentIds } from '../base/recent-ids.ts';
import type { LessorClock } from '../primary/clock.ts';
import type { LeaseId } from '../state/command.ts';
import type { LeaseEnd } from '../state/lease.ts';
import { type Index, type MemberId, NO_MEMBER } from '../store/entry.ts';

/** Some 3 MB when full. */
export const endsMax = 65_536;
const incidentsMax = 1_000;
/** Shorter stalls are everyday life. */
const stallMsMin = 100;
const causes: readonly LeaseEnd['cause'][] = ['expired', 'revoked', 'emptied'];

export interface NotedEnd extends LeaseEnd {
  readonly id: LeaseId;
  readonly grantedMs: number;
  /** By the clock of `Notes`; the start of this member if it happened before that. */
  readonly atMs: number;
  /** Time since its deadline; 0 unless this member led and ended it. */
  readonly lateMs: number;
}

export type Incident =
  /** `member` leads from here on, or nobody that this member knows of. */
  | { readonly type: 'leader'; readonly member: MemberId; readonly atMs: number }
  /** This member stood still until now, for so long. */
  | { readonly type: 'stalled'; readonly ms: number; readonly atMs: number }
  /** No lease runs out from here on. */
  | { readonly type: 'frozen'; readonly atMs: number }
  /** A freeze is over, after so long. */
  | { readonly type: 'thawed'; readonly ms: number; readonly atMs: number }
  /** Another member's state replaced this one's: ends of leases may be missing before it. */
  | { readonly type: 'installed'; readonly atMs: number };

export class Notes {
  /** The present, as of the last turn. */
  nowMs = 0;
  /** Entries up to here may have been applied long ago, in an earlier boot. */
  #replayedTo: Index | undefined;
  readonly #ids = new RecentIds(endsMax);
  readonly #causes = new Uint8Column();
  readonly #keyCounts = new Int32Column();
  readonly #revisions = new Float64Column();
  readonly #grantedMs = new Float64Column();
  readonly #atMs = new Float64Column();
  readonly #lateMs = new Float64Column();
  #incidents: Incident[] = [];
  #leader = NO_MEMBER;
  #stalledMs = 0;
  #frozenAtMs: number | undefined;

  /** Entries are applied to this state from here on. All but the first one came from another member. */
  stateBegan(lastIndex: Index): void {
    if (this.#replayedTo !== undefined) this.#happened({ type: 'installed', atMs: this.nowMs });
    this.#replayedTo = lastIndex;
  }

  /** Call it each turn. */
  look(leader: MemberId, clock: Pick<LessorClock, 'hostMs' | 'stalledMs'> & { readonly frozenForMs?: number }): void {
    const { hostMs: nowMs, stalledMs, frozenForMs = 0 } = clock;
    this.nowMs = nowMs;
    const ms = stalledMs - this.#stalledMs;
    this.#stalledMs = stalledMs;
    if (ms >= stallMsMin) this.#happened({ type: 'stalled', ms, atMs: nowMs });
    if (frozenForMs > 0 && this.#frozenAtMs === undefined) {
      this.#frozenAtMs = nowMs;
      this.#happened({ type: 'frozen', atMs: nowMs });
    } else if (frozenForMs === 0 && this.#frozenAtMs !== undefined) {
      this.#happened({ type: 'thawed', ms: nowMs - this.#frozenAtMs, atMs: nowMs });
      this.#frozenAtMs = undefined;
    }
    if (leader === this.#leader) return;
    this.#leader = leader;
    this.#happened({ type: 'leader', member: leader, atMs: nowMs });
  }

  /** A lease ended by the entry at `index`. */
  ended(id: LeaseId, grantedMs: number, { cause, keyCount, revision }: LeaseEnd, index: Index, lateMs: number): void {
    const at = this.#ids.add(id);
    this.#causes.set(at, causes.indexOf(cause));
    this.#keyCounts.set(at, keyCount);
    this.#revisions.set(at, revision);
    this.#grantedMs.set(at, grantedMs);
    this.#atMs.set(at, index <= (this.#replayedTo ?? 0) ? 0 : this.nowMs);
    this.#lateMs.set(at, lateMs);
  }

  /** Number of ends noted since the start; the last `endsMax` are kept. */
  get count(): number {
    return this.#ids.count;
  }

  /** The last end of a lease with this id, if it is still known. */
  endOf(id: LeaseId): NotedEnd | undefined {
    const at = this.#ids.placeOf(id);
    return at < 0 ? undefined : this.#at(at);
  }

  /** The end of this number, counted from 0; undefined if it is forgotten or to come. */
  endAt(number: number): NotedEnd | undefined {
    return number >= this.count || number < this.count - endsMax ? undefined : this.#at(number % endsMax);
  }

  /** Only the id, if that end is still known, and was an expiry that happened since the start. */
  expiredAt(number: number): LeaseId | undefined {
    const at = number % endsMax;
    const expired = causes[this.#causes.get(at)] === 'expired' && this.#atMs.get(at) !== 0;
    return expired && number >= this.count - endsMax ? this.#ids.at(at) : undefined;
  }

  /** The number of the last end of a lease with this id; -1 if none is known. */
  numberOf(id: LeaseId): number {
    const at = this.#ids.placeOf(id);
    return at < 0 ? -1 : this.count - 1 - ((this.count - 1 - at) % endsMax);
  }

  /** The oldest first. */
  get incidents(): readonly Incident[] {
    return this.#incidents;
  }

  #at(at: number): NotedEnd {
    return {
      id: this.#ids.at(at),
      cause: causes[this.#causes.get(at)] as LeaseEnd['cause'],
      keyCount: this.#keyCounts.get(at),
      revision: this.#revisions.get(at),
      grantedMs: this.#grantedMs.get(at),
      atMs: this.#atMs.get(at),
      lateMs: this.#lateMs.get(at),
    };
  }

  #happened(incident: Incident): void {
    this.#incidents.push(incident);
    if (this.#incidents.length >= 2 * incidentsMax) this.#incidents = this.#incidents.slice(-incidentsMax);
  }
}
