/**
 * Checks reads and lease queries as they complete. A leader responds to its own clients only after a quorum round that
 * began after the request (R12). A linearizable read reflects everything that was committed when it was sent (K1).
 */
import type { CallRecord } from '../history.ts';
import type { ObservedMember } from '../observer.ts';
import { fail } from './fail.ts';
import type { RaftChecks } from './raft/raft-checks.ts';
import type { Arrival, RoundChecks } from './raft/round-checks.ts';
import type { StateChecks } from './state-checks.ts';

interface PendingCall {
  readonly committed: number;
  readonly boot: number;
  /** Set if the request was sent to the leader. */
  readonly arrival: Arrival | undefined;
}

export class CallChecks {
  readonly #raft: RaftChecks;
  readonly #rounds: RoundChecks;
  readonly #state: StateChecks;
  readonly #pending = new Map<number, PendingCall>();

  constructor(raft: RaftChecks, rounds: RoundChecks, state: StateChecks) {
    this.#raft = raft;
    this.#rounds = rounds;
    this.#state = state;
  }

  called({ number, call }: CallRecord, { id, node, boot }: ObservedMember): void {
    if (call.type === 'command' || (call.type === 'range' && call.serializable)) return;
    const raft = node?.raft;
    const arrival = raft?.role === 'leader' ? this.#rounds.arrival(id, raft) : undefined;
    this.#pending.set(number, { committed: this.#raft.committed, boot, arrival });
  }

  responded({ number, result }: CallRecord, { id, node, boot }: ObservedMember): void {
    const pending = this.#pending.get(number);
    this.#pending.delete(number);
    if (pending === undefined || result === undefined || result.type === 'unavailable') return;
    if (result.type === 'range' || result.type === 'rangeRejected') {
      const minimum = this.#state.log[pending.committed - 1]?.revisionAfter ?? 1;
      if (result.revision < minimum) {
        fail('K1', `read #${number} shows revision ${result.revision}, ${minimum} was committed when it was sent`);
      }
    }
    const raft = node?.raft;
    if (
      pending.arrival === undefined ||
      raft?.role !== 'leader' ||
      raft.term !== pending.arrival.term ||
      boot !== pending.boot
    ) {
      return;
    }
    if (!this.#rounds.covers(pending.arrival, id, raft)) {
      fail('R12', `leader ${id} responded to #${number} without a quorum round that began after the request`);
    }
  }
}
