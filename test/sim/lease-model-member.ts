/**
 * A member of the scripted lease model: the real duty, outbox and state machine over a Raft that is a log, a term and a role. What
 * happens to it is said by `lease-model.ts`.
 */

import { Forwards } from '../../src/node/forwards.ts';
import { LeaderDuties } from '../../src/node/leader-duties.ts';
import type { NodeOptions } from '../../src/node/options.ts';
import type { PeerMessage } from '../../src/node/peer-message.ts';
import { Submission } from '../../src/node/submission.ts';
import { LessorClock } from '../../src/primary/clock.ts';
import type { Raft } from '../../src/raft/raft.ts';
import { Machine } from '../../src/state/machine.ts';
import type { Entry, MemberId } from '../../src/store/entry.ts';

/** The part of Raft that duty and outbox see. */
interface ToyRaft {
  role: 'leader' | 'follower';
  term: number;
  leader: bigint;
  busy: boolean;
  readonly returned: number;
  readonly commit: number;
  readonly lastIndex: number;
  awaits(): void;
  propose(kind: 'commands', payload: Uint8Array): { type: 'accepted' | 'busy' | 'notLeader' };
}

export class ModelMember {
  readonly id: bigint;
  readonly raft: ToyRaft;
  readonly machine = new Machine();
  readonly duty: LeaderDuties;
  readonly outbox: Submission;
  readonly forwards = new Forwards();
  readonly clock = new LessorClock();
  readonly sent: PeerMessage[] = [];
  log: Entry[] = [];
  commit = 0;
  ticket = 0;
  /** As leader: how much of its log each member holds, and as far as it has heard of that. */
  readonly match = new Map<MemberId, { readonly held: number; readonly heard: number }>();

  constructor(id: bigint) {
    this.id = id;
    const member = this;
    this.raft = {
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
      returned: 0,
      awaits: () => {},
      propose: (kind, payload) => {
        if (this.raft.role !== 'leader') return { type: 'notLeader' };
        if (this.raft.busy) return { type: 'busy' };
        this.log.push({ index: this.log.length + 1, term: this.raft.term, kind, payload });
        return { type: 'accepted' };
      },
    };
    // Not all of a Raft and not all options: what duty and outbox read of them.
    const options = { member: id } as NodeOptions;
    const raft = this.raft as unknown as Raft;
    // No election timeout on top of deadlines: it is a courtesy that no promise may rest on.
    this.duty = new LeaderDuties(options, raft, this.machine, 0, this.clock);
    this.outbox = new Submission(id, 1, raft, {
      peers: { send: (_to, message) => void this.sent.push(message) },
      wakeIn: () => {},
    });
  }
}
