/**
 * Passes the remaining TTL of every lease to the successor in a leadership transfer, which then adds no time to them.
 *
 * The TTLs that were sent lack any later renewal, so acknowledging one would let the successor expire its lease early.
 * The sender therefore *pauses* its responses. A successor uses the TTLs only if its log ends where the sender's did.
 * Once a later entry is committed, every future leader has that entry, so none can use them, and the pause ends. Raft
 * appends such an entry when it gives a transfer up.
 * Invariants: L7 (failover adds bounded lease time).
 */

import type { Lessor } from '../../lessor/lessor.ts';
import type { LessorClock } from '../../lessor/primary/clock.ts';
import type { Primary } from '../../lessor/primary/primary.ts';
import type { Index, MemberId } from '../../raft/entry.ts';
import type { Raft } from '../../raft/raft.ts';
import type { TtlTransfer } from '../peer-message.ts';
import type { Ports } from '../ports.ts';
import { decodeTtls, encodeTtls } from './ttl-transfer.ts';

type PrimaryTtls = Pick<Primary<unknown>, 'term' | 'exportTtls' | 'remainingTtls'>;

/** With more leases, transferring TTLs costs more than it saves. Leases without a checkpoint then restart their TTL. */
const transferredLeasesMax = 100_000;

export class TtlHandover {
  readonly #raft: Raft;
  readonly #lessor: Lessor;
  readonly #primary: PrimaryTtls;
  readonly #clock: Pick<LessorClock, 'leaseMs'>;
  /** The last index of the log when the TTLs were sent. */
  #sentAt: Index | undefined;

  constructor(raft: Raft, lessor: Lessor, primary: PrimaryTtls, clock: Pick<LessorClock, 'leaseMs'>) {
    this.#raft = raft;
    this.#lessor = lessor;
    this.#primary = primary;
    this.#clock = clock;
  }

  get pausesResponses(): boolean {
    return this.#sentAt !== undefined && this.#raft.commit <= this.#sentAt;
  }

  /** Sends the TTLs, and begins the pause. Every lease must have a deadline. */
  send(to: MemberId, ports: Pick<Ports, 'peers'>): void {
    const { term, lastIndex: index } = this.#raft;
    const entryTerm = this.#raft.termAt(index);
    // If the transfer is given up already, no entry would follow to end the pause.
    if (this.#raft.leadTransferee !== to) return;
    if (this.#sentAt === index || entryTerm === undefined || this.#lessor.count > transferredLeasesMax) return;
    this.#sentAt = index;
    for (const leases of encodeTtls(this.#lessor, [...this.#primary.exportTtls(this.#clock.leaseMs)])) {
      ports.peers.send(to, { type: 'ttlTransfer', from: this.#raft.id, to, term, index, entryTerm, leases });
    }
  }

  /** Stores the TTLs from the previous leader. They may arrive after the election, and count until the promotion. */
  receive({ index, entryTerm, leases }: TtlTransfer): void {
    if (this.#primary.term !== undefined) return;
    const ttls = decodeTtls(this.#lessor, leases);
    this.#primary.remainingTtls.receiveTransfer({ index, term: entryTerm }, ttls, this.#clock.leaseMs);
  }

  onDemoted(): void {
    this.#sentAt = undefined;
  }
}
