/** Keeps the *applied* member list and the *latest* one in the log, and passes both to the transport. */
import {
  type Configuration,
  decodeMembership,
  type Membership,
  membershipVersion,
} from '../../raft/confchange/membership.ts';
import type { Raft } from '../../raft/raft.ts';
import type { RaftStatus } from '../../raft/status.ts';
import type { StateMachine } from '../../state/state-machine.ts';
import type { PeersPort } from '../ports.ts';

export class MemberLists {
  readonly #raft: Raft;
  readonly #peers: PeersPort;
  #appliedBytes: Uint8Array | undefined;
  #applied: Membership | undefined;
  /** What the transport's list was last built from. */
  #configured: { readonly latest: Configuration; readonly appliedBytes: Uint8Array | undefined } | undefined;

  constructor(raft: Raft, peers: PeersPort) {
    this.#raft = raft;
    this.#peers = peers;
  }

  /** As of the last `readApplied`. */
  get applied(): Membership | undefined {
    return this.#applied;
  }

  /** Raft has the latest membership only until its entry is compacted. By then, it is the applied one. */
  latest(status: RaftStatus): Membership | undefined {
    return status.membership ?? this.#applied;
  }

  readApplied({ configuration }: StateMachine): void {
    if (configuration === this.#appliedBytes) return;
    this.#appliedBytes = configuration;
    this.#applied = decodeMembership(configuration);
  }

  /**
   * Passes the union of the two lists to the transport, if either has changed. An unapplied removal may still be
   * truncated, and a quorum may need members whose addition is not applied yet. If both are unknown, the transport
   * keeps its initial list.
   */
  updateTransport(): void {
    const { configuration } = this.#raft;
    if (this.#configured?.latest === configuration && this.#configured.appliedBytes === this.#appliedBytes) return;
    this.#configured = { latest: configuration, appliedBytes: this.#appliedBytes };
    const members = new Map(this.#applied?.members.map((member) => [member.id, member]));
    const latest = this.latest(this.#raft.status());
    for (const member of latest?.members ?? []) members.set(member.id, member);
    if (members.size > 0) this.#peers.configure?.([...members.values()], membershipVersion(latest));
  }
}
