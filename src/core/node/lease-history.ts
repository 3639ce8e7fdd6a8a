/**
 * Remembers recent lease revocations and cluster incidents, so that `leasectl why` can explain why a lease is gone. A
 * revocation is recorded when it is applied, because a proposed expiry may still be dropped. The history is lost at a
 * restart.
 *
 * Revocations are kept in a ring buffer, with a typed column for each field. A revocation's *sequence* number counts
 * from this member's start, and its *position* in the ring is that number modulo `revocationsMax`.
 * Invariants: L16 (accurate records of ended leases).
 */
import { Float64Column, Int32Column, Uint8Column } from '../../base/collections/columns.ts';
import { RecentIds } from '../../base/collections/recent-ids.ts';
import type { Revocation } from '../lessor/apply.ts';
import type { LessorClock } from '../lessor/primary/clock.ts';
import { type Index, type MemberId, NO_MEMBER } from '../raft/entry.ts';
import type { LeaseId } from '../store/commands/command.ts';

/** A full history takes about 3 MB. */
export const revocationsMax = 65_536;
/** The list grows to twice this length before it is cut back, so that it is rarely copied. */
const incidentsMax = 1_000;
/** Shorter stalls are normal and are not recorded. A stall counts only from 250 ms into a gap between turns. */
const stallMsMin = 100;
const causes: readonly Revocation['cause'][] = ['expired', 'revoked', 'emptied'];

export interface RevocationRecord extends Revocation {
  readonly id: LeaseId;
  readonly grantedMs: number;
  /** When the revocation was applied, as `LeaseHistory.hostMs`, or 0 for an entry replayed from before this boot. */
  readonly atMs: number;
  /** The time from the lease's deadline to its revocation, or 0 unless this member expired the lease as the leader. */
  readonly lateMs: number;
}

export type Incident =
  /** The leader changed to `member`, which may be `NO_MEMBER`. */
  | { readonly type: 'leader'; readonly member: MemberId; readonly atMs: number }
  /** This member was stalled for `ms`, until `atMs`. */
  | { readonly type: 'stalled'; readonly ms: number; readonly atMs: number }
  /** A freeze began. */
  | { readonly type: 'frozen'; readonly atMs: number }
  /** A freeze ended after `ms`. */
  | { readonly type: 'thawed'; readonly ms: number; readonly atMs: number }
  /** A snapshot was installed, so earlier revocations may be missing. */
  | { readonly type: 'installed'; readonly atMs: number };

export class LeaseHistory {
  /** The node's time at the last turn. All times here are on this clock, which runs during stalls and freezes. */
  hostMs = 0;
  /** The same instant on the API layer's monotonic clock, for converting times to it. `Node.turn` sets it. */
  monoMs: number | undefined;
  /** The end of the log when the state was loaded. Entries up to it are replayed, so their true times are unknown. */
  #replayedTo: Index | undefined;
  readonly #ids = new RecentIds(revocationsMax);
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

  /** Call it for each new state machine. Every call after the first records a snapshot installation. */
  onStateLoaded(lastIndex: Index): void {
    if (this.#replayedTo !== undefined) this.#recordIncident({ type: 'installed', atMs: this.hostMs });
    this.#replayedTo = lastIndex;
  }

  /** Records stalls, freezes and leader changes. Call it every turn. */
  observe(
    leader: MemberId,
    clock: Pick<LessorClock, 'hostMs' | 'stalledMs'> & { readonly frozenForMs?: number },
  ): void {
    const { hostMs, stalledMs, frozenForMs = 0 } = clock;
    this.hostMs = hostMs;
    const ms = stalledMs - this.#stalledMs;
    this.#stalledMs = stalledMs;
    if (ms >= stallMsMin) this.#recordIncident({ type: 'stalled', ms, atMs: hostMs });
    if (frozenForMs > 0 && this.#frozenAtMs === undefined) {
      this.#frozenAtMs = hostMs;
      this.#recordIncident({ type: 'frozen', atMs: hostMs });
    } else if (frozenForMs === 0 && this.#frozenAtMs !== undefined) {
      this.#recordIncident({ type: 'thawed', ms: hostMs - this.#frozenAtMs, atMs: hostMs });
      this.#frozenAtMs = undefined;
    }
    if (leader === this.#leader) return;
    this.#leader = leader;
    this.#recordIncident({ type: 'leader', member: leader, atMs: hostMs });
  }

  /** Records that the entry at `index` removed a lease. */
  recordRevocation(
    id: LeaseId,
    grantedMs: number,
    { cause, keyCount, revision }: Revocation,
    index: Index,
    lateMs: number,
  ): void {
    const position = this.#ids.add(id);
    this.#causes.set(position, causes.indexOf(cause));
    this.#keyCounts.set(position, keyCount);
    this.#revisions.set(position, revision);
    this.#grantedMs.set(position, grantedMs);
    this.#atMs.set(position, index <= (this.#replayedTo ?? 0) ? 0 : this.hostMs);
    this.#lateMs.set(position, lateMs);
  }

  /** The number of revocations since the start. The last `revocationsMax` are kept. */
  get count(): number {
    return this.#ids.count;
  }

  /** Returns the latest revocation of this id, if it is still known. */
  findRevocation(id: LeaseId): RevocationRecord | undefined {
    const position = this.#ids.indexOf(id);
    return position < 0 ? undefined : this.#read(position);
  }

  /** Returns the revocation with this zero-based sequence number, if it is in the history. */
  revocationAt(sequence: number): RevocationRecord | undefined {
    return sequence >= this.count || sequence < this.count - revocationsMax
      ? undefined
      : this.#read(sequence % revocationsMax);
  }

  /** For a sequence below `count`, returns the lease id if it is still known and expired since this member started. */
  expiredIdAt(sequence: number): LeaseId | undefined {
    const position = sequence % revocationsMax;
    const expired = causes[this.#causes.get(position)] === 'expired' && this.#atMs.get(position) !== 0;
    return expired && sequence >= this.count - revocationsMax ? this.#ids.at(position) : undefined;
  }

  /** Returns the sequence number of the latest revocation of this id, or -1. */
  findSequence(id: LeaseId): number {
    const position = this.#ids.indexOf(id);
    // Of the sequence numbers with this position, take the highest that has been used.
    return position < 0 ? -1 : this.count - 1 - ((this.count - 1 - position) % revocationsMax);
  }

  /** The recorded incidents, oldest first. */
  get incidents(): readonly Incident[] {
    return this.#incidents;
  }

  #read(position: number): RevocationRecord {
    return {
      id: this.#ids.at(position),
      cause: causes[this.#causes.get(position)] as Revocation['cause'],
      keyCount: this.#keyCounts.get(position),
      revision: this.#revisions.get(position),
      grantedMs: this.#grantedMs.get(position),
      atMs: this.#atMs.get(position),
      lateMs: this.#lateMs.get(position),
    };
  }

  #recordIncident(incident: Incident): void {
    this.#incidents.push(incident);
    if (this.#incidents.length >= 2 * incidentsMax) this.#incidents = this.#incidents.slice(-incidentsMax);
  }
}
