/**
 * Tracks lease incarnations for the other checks. An incarnation lasts from a grant until its expiry or revocation. An
 * id can be granted again, so guarantees are tracked per incarnation.
 */

import type { Index, Term } from '../../../../src/core/raft/entry.ts';
import type { LeaseId } from '../../../../src/core/store/commands/command.ts';
import type { EntryRecord } from '../state-checks.ts';

export type EndCause = 'expire' | 'revoke' | 'emptied';

/** All times are the simulator's true time of an entry's first application on any member. */
export interface Incarnation {
  readonly id: LeaseId;
  readonly grantedAtMs: number;
  readonly grantIndex: Index;
  /** The grant's position within its entry, which may grant the same id twice. */
  readonly grantCommandIndex: number;
  readonly grantTerm: Term;
  readonly grantedMs: number;
  endedMs: number | undefined;
  /**
   * When the entries that granted and removed it began to be applied. A response may show their effect from then on.
   */
  readonly grantedFromMs: number;
  endedFromMs: number;
  endedIndex: Index | undefined;
  cause: EndCause | undefined;
  /** The latest time until which a delivered response guarantees the lease. */
  guaranteedUntilMs: number;
  /** The checkpointed remaining TTL, or 0 if there is none. */
  remainingMs: number;
  /** Set by the grant or the last clear. */
  stamp: number;
}

/** The effects of one entry. */
export interface IncarnationEvents {
  readonly granted: readonly Incarnation[];
  readonly ended: readonly Incarnation[];
  readonly checkpointed: readonly Incarnation[];
}

export class Incarnations {
  readonly #byId = new Map<LeaseId, Incarnation[]>();
  readonly #alive = new Map<LeaseId, Incarnation>();

  get alive(): ReadonlyMap<LeaseId, Incarnation> {
    return this.#alive;
  }

  /** Processes the next log entry. */
  applied(record: EntryRecord): IncarnationEvents {
    const granted: Incarnation[] = [];
    const ended: Incarnation[] = [];
    const checkpointed: Incarnation[] = [];
    const { entry } = record;
    for (const [commandIndex, { command, outcome }] of record.commands.entries()) {
      if (!outcome.ok) continue;
      const { created = [], emptied = [] } = record.txnLeases[commandIndex] ?? {};
      for (const { id, ttlMs } of created) granted.push(this.#begin(id, ttlMs, record, commandIndex));
      for (const id of emptied) this.#end(id, 'emptied', record, ended);
      if (command.type === 'grant') granted.push(this.#begin(command.id, command.ttlMs, record, commandIndex));
      else if (command.type === 'revoke') this.#end(command.id, 'revoke', record, ended);
      else if (command.type === 'expire') {
        // Primary commands do not share an entry with client commands, so the state after the entry shows which leases
        // expired.
        for (const { id } of command.leases) if (isGone(record, id)) this.#end(id, 'expire', record, ended);
      } else if (command.type === 'checkpoint' || command.type === 'clear') {
        for (const { id } of command.leases) {
          const incarnation = this.#alive.get(id);
          if (incarnation === undefined) continue;
          const before = incarnation.remainingMs;
          const lease = leaseAfter(record, id);
          incarnation.remainingMs = lease?.remaining ?? 0;
          incarnation.stamp = lease?.stamp ?? incarnation.stamp;
          if (command.type === 'checkpoint' && incarnation.remainingMs !== before && entry.term === command.term) {
            checkpointed.push(incarnation);
          }
        }
      }
    }
    return { granted, ended, checkpointed };
  }

  /** Returns the incarnations of an id that were live at some point in the interval. */
  overlapping(id: LeaseId, fromMs: number, toMs: number): Incarnation[] {
    const incarnations = this.#byId.get(id) ?? [];
    return incarnations.filter(
      (incarnation) =>
        incarnation.grantedFromMs <= toMs && (incarnation.endedMs === undefined || incarnation.endedMs >= fromMs),
    );
  }

  /** Returns the incarnation granted by command `commandIndex` of the entry at `index`. */
  grantedBy(id: LeaseId, index: Index, commandIndex: number): Incarnation | undefined {
    return this.#byId
      .get(id)
      ?.find((incarnation) => incarnation.grantIndex === index && incarnation.grantCommandIndex === commandIndex);
  }

  #begin(id: LeaseId, grantedMs: number, record: EntryRecord, grantCommandIndex: number): Incarnation {
    const { atMs, entry } = record;
    const incarnation: Incarnation = {
      id,
      grantedAtMs: atMs,
      grantIndex: entry.index,
      grantCommandIndex,
      grantTerm: entry.term,
      grantedMs,
      endedMs: undefined,
      grantedFromMs: record.startMs,
      endedFromMs: Number.POSITIVE_INFINITY,
      endedIndex: undefined,
      cause: undefined,
      guaranteedUntilMs: 0,
      remainingMs: 0,
      stamp: leaseAfter(record, id)?.stamp ?? 0,
    };
    const incarnations = this.#byId.get(id);
    if (incarnations === undefined) this.#byId.set(id, [incarnation]);
    else incarnations.push(incarnation);
    this.#alive.set(id, incarnation);
    return incarnation;
  }

  #end(id: LeaseId, cause: EndCause, { atMs, startMs, entry }: EntryRecord, ended: Incarnation[]): void {
    const incarnation = this.#alive.get(id);
    if (incarnation === undefined) return;
    incarnation.endedMs = atMs;
    incarnation.endedFromMs = startMs;
    incarnation.endedIndex = entry.index;
    incarnation.cause = cause;
    this.#alive.delete(id);
    ended.push(incarnation);
  }
}

function isGone(record: EntryRecord, id: LeaseId): boolean {
  return record.touched.some((view) => view.id === id && view.lease === undefined);
}

/** Returns the lease's state after the entry. */
function leaseAfter(
  record: EntryRecord,
  id: LeaseId,
): { readonly stamp: number; readonly remaining: number } | undefined {
  return record.touched.find((view) => view.id === id)?.lease;
}
