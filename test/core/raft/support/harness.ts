/**
 * Runs one `Raft` instance. The test scripts its peers and disk syncs, and the harness records its messages, writes and
 * committed entries.
 */

import { initialLog, initialMembership } from '../../../../src/core/raft/confchange/bootstrap.ts';
import type { Configuration } from '../../../../src/core/raft/confchange/membership.ts';
import type { Entry, Index, MemberId, Term } from '../../../../src/core/raft/entry.ts';
import type { Message } from '../../../../src/core/raft/message.ts';
import { Raft } from '../../../../src/core/raft/raft.ts';
import type { RaftInitialState, ReadState, Ready } from '../../../../src/core/raft/types.ts';

export const membership = (count: number) =>
  initialMembership(
    'bench',
    Array.from({ length: count }, (_, i) => ({ id: BigInt(i + 1), name: `n${i + 1}`, peerUrls: [`http://n${i + 1}`] })),
  );

/** Voters 1 … count. */
export function voters(count: number): Configuration {
  return membership(count).membership.configuration;
}

/** A commands entry with a short text. */
export function entry(index: Index, term: Term, text = `${index}/${term}`): Entry {
  return { index, term, kind: 'commands', payload: Buffer.from(text) };
}

/** Returns the initial state of a member in a cluster of `count`. `entries` follow entry 1. */
export function initialState(
  count: number,
  entries: readonly Entry[] = [],
  overrides: Partial<RaftInitialState> = {},
): RaftInitialState {
  const first = initialLog(membership(count).payload).entries;
  const term = Math.max(1, entries.at(-1)?.term ?? 1);
  return {
    hardState: { term, vote: 0n, commit: 1 },
    base: { index: 0, term: 0 },
    configuration: voters(count),
    entries: [...first, ...entries],
    applied: 1,
    needsSnapshot: false,
    ...overrides,
  };
}

type MessageOfType<T extends Message['type']> = Extract<Message, { type: T }>;

export class RaftHarness {
  readonly raft: Raft;
  /** Whether `turn` syncs each write immediately. */
  autoSync = true;
  sent: Message[] = [];
  applied: Entry[] = [];
  last: Ready | undefined;
  /** The confirmed rounds, in order. */
  readonly rounds: ReadState[] = [];
  roundsLost = 0;
  readonly writes: Ready['write'][] = [];
  writing = false;

  constructor(from: RaftInitialState, random = 0.1, boot = 1, id = 1n) {
    this.raft = new Raft(
      {
        id,
        boot,
        electionTicks: 10,
        heartbeatTicks: 1,
        random: () => random,
      },
      from,
    );
    this.turn();
  }

  /** Processes every pending `Ready`, and returns the messages sent. */
  turn(): Message[] {
    const before = this.sent.length;
    for (let ready = this.raft.takeReady(); ready !== undefined; ready = this.raft.takeReady()) {
      this.last = ready;
      if (ready.readState !== undefined) this.rounds.push(ready.readState);
      if (ready.roundsLost) this.roundsLost++;
      this.sent.push(...ready.messages);
      this.applied.push(...ready.committed);
      if (ready.write === undefined) continue;
      this.writes.push(ready.write);
      this.writing = true;
      if (this.autoSync) this.sync();
    }
    return this.sent.slice(before);
  }

  /** Completes the write in flight. */
  sync(): void {
    this.writing = false;
    this.raft.persisted();
  }

  tick(times = 1): Message[] {
    const before = this.sent.length;
    for (let i = 0; i < times; i++) {
      this.raft.tick();
      this.turn();
    }
    return this.sent.slice(before);
  }

  /** Delivers a message and runs a turn. */
  receive(message: Message): Message[] {
    this.raft.step(message);
    return this.turn();
  }

  /** The last message of this type that was sent to `to`. */
  lastTo<T extends Message['type']>(to: MemberId, type: T): MessageOfType<T> | undefined {
    return this.sent.findLast((message): message is MessageOfType<T> => message.type === type && message.to === to);
  }

  /** Wins an election with the votes of `peers`, and returns the term. */
  lead(peers: readonly MemberId[]): Term {
    while (this.raft.role === 'follower') this.tick();
    const term = this.raft.term + 1;
    for (const from of peers) this.receive({ type: 'preVoteReply', from, to: 1n, term, granted: true });
    for (const from of peers) this.receive({ type: 'voteReply', from, to: 1n, term, granted: true });
    if (this.raft.role !== 'leader') throw new Error('not elected');
    return term;
  }

  /** `from` acknowledges everything up to `match`. */
  ack(from: MemberId, match: Index, round = 0): Message[] {
    const { term } = this.raft;
    const rest = { hintIndex: 0, hintTerm: 0, needsSnapshot: false, round };
    return this.receive({ type: 'appendReply', from, to: 1n, term, accepted: true, match, ...rest });
  }

  ackHeartbeat(from: MemberId, round = 0): Message[] {
    const { term } = this.raft;
    return this.receive({ type: 'heartbeatReply', from, to: 1n, term, round, needsSnapshot: false });
  }
}
