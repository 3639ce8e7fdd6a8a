/**
 * A member of `LeaseModel`. It runs the real leader tasks, proposal path and state machine on a stub Raft, which has
 * only a log, a term and a role.
 */

import { extrasDataFormat } from '../../../src/base/data-format.ts';
import { LessorClock } from '../../../src/core/lessor/primary/clock.ts';
import { LeaderTasks } from '../../../src/core/node/leader/leader-tasks.ts';
import { LeaseHistory } from '../../../src/core/node/lease-history.ts';
import type { NodeOptions } from '../../../src/core/node/options.ts';
import type { PeerMessage } from '../../../src/core/node/peer-message.ts';
import type { Ports } from '../../../src/core/node/ports.ts';
import { Proposer } from '../../../src/core/node/proposer.ts';
import { Recovery } from '../../../src/core/node/recovery.ts';
import type { ClientRequests } from '../../../src/core/node/requests/client-requests.ts';
import { LeaseQueries } from '../../../src/core/node/requests/lease-queries.ts';
import { Proposals } from '../../../src/core/node/requests/proposals.ts';
import { HistoryLimit } from '../../../src/core/node/space/history-limit.ts';
import type { Entry, MemberId } from '../../../src/core/raft/entry.ts';
import type { Raft } from '../../../src/core/raft/raft.ts';
import { StateMachine } from '../../../src/core/state/state-machine.ts';

/** The part of Raft that `LeaderTasks` and `Proposer` use. */
interface StubRaft {
  readonly id: MemberId;
  role: 'leader' | 'follower';
  term: number;
  leader: bigint;
  busy: boolean;
  readonly rejoinCount: number;
  /** Only decides whose forwarded batches are remembered. The model counts quorums itself. */
  readonly configuration: Raft['configuration'];
  readonly commit: number;
  readonly lastIndex: number;
  requireLeaderCommit(): void;
  propose(kind: 'commands', payload: Uint8Array): { type: 'accepted' | 'busy' | 'notLeader' };
}

export class ModelMember {
  readonly id: bigint;
  readonly raft: StubRaft;
  readonly machine = new StateMachine();
  readonly leaderTasks: LeaderTasks;
  readonly proposer: Proposer;
  readonly clock = new LessorClock();
  readonly sent: PeerMessage[] = [];
  log: Entry[] = [];
  commit = 0;
  ticket = 0;
  /** On a leader: how much of its log each member holds, and how much of that has been acknowledged. */
  readonly match = new Map<MemberId, { readonly held: number; readonly acked: number }>();

  constructor(id: bigint) {
    this.id = id;
    // The cases count entries, so the leader must not propose an upgrade.
    this.machine.scalars.set('format', extrasDataFormat);
    const member = this;
    this.raft = {
      id,
      get commit() {
        return member.commit;
      },
      get lastIndex() {
        return member.log.length;
      },
      role: 'follower',
      term: 0,
      leader: 0n,
      busy: false,
      rejoinCount: 0,
      configuration: { voters: [1n, 2n, 3n], learners: [] },
      requireLeaderCommit: () => {},
      propose: (kind, payload) => {
        if (this.raft.role !== 'leader') return { type: 'notLeader' };
        if (this.raft.busy) return { type: 'busy' };
        this.log.push({ index: this.log.length + 1, term: this.raft.term, kind, payload });
        return { type: 'accepted' };
      },
    };
    // These stubs have only the fields that `LeaderTasks` and `Proposer` read.
    const options = { member: id } as NodeOptions;
    const raft = this.raft as unknown as Raft;
    // Deadlines get no grace period, because no invariant may depend on it.
    this.leaderTasks = new LeaderTasks(
      options,
      raft,
      this.machine,
      0,
      this.clock,
      new LeaseHistory(),
      new HistoryLimit({ report: () => undefined }),
      new Recovery(undefined, raft, { hostMs: 0 }),
    );
    this.proposer = this.createProposer(new Proposals(id, 1, 1_000));
  }

  createProposer(proposals: Proposals): Proposer {
    const ports = {
      peers: { send: (_to: MemberId, message: PeerMessage) => this.sent.push(message) },
      wakeIn: () => {},
    };
    const clients = { proposals, leaseQueries: new LeaseQueries(1_000) } as ClientRequests;
    return new Proposer(
      { member: this.id, boot: 1 } as NodeOptions,
      this.raft as unknown as Raft,
      ports as unknown as Ports,
      clients,
    );
  }
}
