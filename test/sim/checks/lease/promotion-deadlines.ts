/**
 * Computes the deadline that each lease must get when a member is promoted. It depends on when that member applied the
 * lease's checkpoint, and on the remaining TTLs it received in a leadership transfer.
 */
import type { TtlTransfer } from '../../../../src/core/node/peer-message.ts';
import type { Index, MemberId, Term } from '../../../../src/core/raft/entry.ts';
import type { LeaseId } from '../../../../src/core/store/commands/command.ts';
import type { Incarnation } from './incarnations.ts';
import { type LessorTimes, withDriftMargin } from './lessor-time.ts';

interface TransferredTtls {
  readonly index: Index;
  readonly term: Term;
  /** Each lease's stamp, and its deadline in the receiver's time. */
  readonly leases: Map<LeaseId, { readonly stamp: number; readonly untilMs: number }>;
}

interface MemberState {
  /** When the member loaded its state. */
  readonly loadedAtMs: number;
  readonly checkpointTimes: Map<Incarnation, number>;
  /** The time of the turn that started the partly applied entry. */
  beganMs: number | undefined;
  transferred: TransferredTtls | undefined;
}

const leaseBytes = 20;

export class PromotionDeadlines {
  readonly #times: LessorTimes;
  readonly #members = new Map<MemberId, MemberState>();
  /** The leases checkpointed by each entry. */
  readonly #checkpoints = new Map<Index, readonly Incarnation[]>();

  constructor(times: LessorTimes) {
    this.#times = times;
  }

  /** Called when a member loads its state, at boot or from a snapshot. */
  restored(id: MemberId): void {
    const { nowMs } = this.#times.of(id);
    this.#members.set(id, {
      loadedAtMs: nowMs,
      checkpointTimes: new Map(),
      beganMs: undefined,
      transferred: undefined,
    });
  }

  /** Records an entry's checkpoints. Must be called before `appliedBy`. */
  checkpointed(index: Index, incarnations: readonly Incarnation[]): void {
    if (incarnations.length > 0) this.#checkpoints.set(index, incarnations);
  }

  /** Called after a turn that leaves an entry partly applied. */
  applying(id: MemberId): void {
    const member = this.#members.get(id);
    if (member !== undefined) member.beganMs ??= this.#times.of(id).nowMs;
  }

  /** If the entry took several turns, its checkpoints count from the first, which gives the earliest legal deadline. */
  appliedBy(id: MemberId, index: Index): void {
    const member = this.#members.get(id);
    if (member === undefined) return;
    const atMs = member.beganMs ?? this.#times.of(id).nowMs;
    member.beganMs = undefined;
    for (const incarnation of this.#checkpoints.get(index) ?? []) member.checkpointTimes.set(incarnation, atMs);
  }

  /** Records a leadership transfer message at the start of the turn that handles it. */
  transferReceived(
    { index, entryTerm: term, leases }: TtlTransfer,
    id: MemberId,
    hasLease: (lease: LeaseId) => boolean,
  ): void {
    const member = this.#members.get(id);
    if (member === undefined) return;
    if (member.transferred?.index !== index || member.transferred.term !== term) {
      member.transferred = { index, term, leases: new Map() };
    }
    const { nowMs } = this.#times.of(id);
    const bytes = Buffer.from(leases);
    for (let at = 0; at < bytes.length; at += leaseBytes) {
      const lease = bytes.readBigInt64BE(at);
      const untilMs = nowMs + withDriftMargin(bytes.readUIntBE(at + 14, 6));
      if (hasLease(lease)) member.transferred.leases.set(lease, { stamp: bytes.readUIntBE(at + 8, 6), untilMs });
    }
  }

  /**
   * Returns a lease's deadline for a member promoted now, after the entry (`index`, `term`). It uses the transferred
   * TTL, else the checkpoint, else the full TTL, and always allows the grace period.
   */
  deadline(id: MemberId, incarnation: Incarnation, index: Index, term: Term, graceMs: number): number {
    const member = this.#members.get(id);
    const transferred =
      member?.transferred?.index === index && member.transferred.term === term
        ? member.transferred.leases.get(incarnation.id)
        : undefined;
    const graceEndMs = this.#times.of(id).nowMs + graceMs;
    if (transferred?.stamp === incarnation.stamp) return Math.max(graceEndMs, transferred.untilMs);
    if (incarnation.remainingMs === 0) return graceEndMs + withDriftMargin(incarnation.grantedMs);
    return Math.max(
      graceEndMs,
      (member?.checkpointTimes.get(incarnation) ?? member?.loadedAtMs ?? 0) + withDriftMargin(incarnation.remainingMs),
    );
  }
}
