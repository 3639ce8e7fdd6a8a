/**
 * Runs one node of a three-member cluster with fake ports. The test scripts the peers and the WAL syncs, and the
 * harness records the node's messages and responses.
 */
import { extrasDataFormat } from '../../../src/base/data-format.ts';

import { Node } from '../../../src/core/node/node.ts';
import type { NodeOptions } from '../../../src/core/node/options.ts';
import type { HealthReport, PeerMessage } from '../../../src/core/node/peer-message.ts';
import type { Diagnostic } from '../../../src/core/node/ports.ts';
import type {
  BarrierResponse,
  ClientLeaseResponse,
  ProposalResponse,
} from '../../../src/core/node/requests/response.ts';
import type { Entry, Index, MemberId, Term } from '../../../src/core/raft/entry.ts';
import { StateMachine } from '../../../src/core/state/state-machine.ts';
import { encodeCommand, packCommands } from '../../../src/core/store/commands/codec.ts';
import type { Command } from '../../../src/core/store/commands/command.ts';
import { initialState } from '../raft/support/harness.ts';

const tickMs = 20;

/** An entry with one command of `member`'s boot 1. */
export function commandEntry(index: Index, term: Term, command: Command, member: MemberId, seq: number): Entry {
  const payload = packCommands([encodeCommand({ origin: { member, boot: 1, seq }, command })]);
  return { index, term, kind: 'commands', payload };
}

export class NodeHarness {
  readonly node: Node;
  readonly sent: PeerMessage[] = [];
  readonly responses: unknown[] = [];
  /** The delays passed to `Ports.wakeIn`. */
  readonly wakeDelays: number[] = [];
  /** The reasons given for discarded snapshots. */
  readonly discarded: (string | undefined)[] = [];
  readonly snapshotTargets: MemberId[] = [];
  readonly diagnostics: Diagnostic[] = [];
  /** The members last passed to `PeersPort.configure`. */
  peers: readonly MemberId[] = [];
  /** The data format that each connected member supports. */
  readonly formats = new Map<MemberId, number>();
  /** The members that have only just connected. */
  readonly unsteady = new Set<MemberId>();
  /** Added to the health reports of the other members. */
  peerReport: Partial<HealthReport> = {};
  autoSync = true;
  nowMs = 0;
  /** Turns taken so far. */
  turns = 0;
  wantsTurn = false;
  #writing = false;
  #backendIndex: Index | undefined;

  /** With `needsSnapshot`, the node starts without its backend. */
  constructor(overrides: Partial<NodeOptions> = {}, needsSnapshot = false, { stateFormat = extrasDataFormat } = {}) {
    const machine = new StateMachine();
    machine.scalars.set('format', stateFormat);
    const raft = initialState(3, [], { hardState: { term: 1, vote: 0n, commit: 1 }, applied: 0, needsSnapshot });
    const options = { member: 1n, boot: 1, tickMs, ticksPerRaftTick: 1, electionTicks: 10, seed: 1n, quotaBytes: 1e9 };
    this.node = new Node(
      { ...options, ...overrides },
      { raft, machine },
      {
        wake: () => (this.wantsTurn = true),
        wakeIn: (delayMs) => this.wakeDelays.push(delayMs),
        wal: { write: () => (this.#writing = true), dropUpTo: () => {} },
        backend: { write: ({ appliedIndex }) => (this.#backendIndex = appliedIndex) },
        peers: {
          send: (_to, message) => (message.type === 'health' ? this.#answerHealth(message) : this.sent.push(message)),
          configure: (members) => (this.peers = members.map(({ id }) => id)),
          supportedFormat: (member) => this.formats.get(member),
          isSteady: (member) => !this.unsteady.has(member),
        },
        snapshots: {
          send: (to) => this.snapshotTargets.push(to),
          install: () => this.node.enqueue({ type: 'snapshotInstalled' }),
          discard: (corruption) => this.discarded.push(corruption),
        },
        report: (diagnostic) => this.diagnostics.push(diagnostic),
      },
    );
    this.turn();
  }

  /** The other members always report that they are healthy, with a round-trip time of 0. */
  #answerHealth({ to, term, leader, sentMs }: HealthReport): void {
    const times = { sentMs, echoMs: sentMs, echoDelayMs: 1_000, diskMs: 0, diskPendingMs: 0, linkMs: 0 };
    const flags = { isCoolingDown: false, wantsResponse: false };
    this.node.enqueue({
      type: 'message',
      message: { type: 'health', from: to, to: 1n, term, leader, ...times, ...flags, ...this.peerReport },
    });
  }

  /** Runs turns until the node is idle. */
  turn(): this {
    do {
      this.wantsTurn = false;
      this.turns += 1;
      this.node.turn(this.nowMs);
      if (this.autoSync) this.sync();
    } while (this.wantsTurn);
    return this;
  }

  /** Completes the backend write in flight, if any. */
  finishBackendWrite(): this {
    if (this.#backendIndex !== undefined) {
      this.node.enqueue({ type: 'backendWritten', appliedIndex: this.#backendIndex });
    }
    this.#backendIndex = undefined;
    return this.turn();
  }

  /** Completes the WAL write in flight, if any. */
  sync(): this {
    if (!this.#writing) return this;
    this.#writing = false;
    this.node.enqueue({ type: 'persisted' });
    return this;
  }

  tick(times = 1): this {
    for (let i = 0; i < times; i++) {
      this.nowMs += tickMs;
      this.node.enqueue({ type: 'tick' });
      this.turn();
    }
    return this;
  }

  receive(message: PeerMessage): this {
    this.node.enqueue({ type: 'message', message });
    return this.turn();
  }

  /** Wins an election. The first entry of the term is not committed yet. */
  lead(): this {
    while (this.node.raft.role === 'follower') this.tick();
    const term = this.node.raft.term + 1;
    this.receive({ type: 'preVoteReply', from: 2n, to: 1n, term, granted: true });
    this.receive({ type: 'voteReply', from: 2n, to: 1n, term, granted: true });
    if (this.node.raft.role !== 'leader') throw new Error('not elected');
    return this;
  }

  /** Delivers a follower's acknowledgement, by default from member 2 for the whole log. */
  ack(match: Index = this.node.raft.lastIndex, from: MemberId = 2n, needsSnapshot = false): this {
    const { term } = this.node.raft;
    return this.receive({
      type: 'appendReply',
      from,
      to: 1n,
      term,
      accepted: true,
      match,
      hintIndex: 0,
      hintTerm: 0,
      needsSnapshot,
      round: 0,
    });
  }

  /** Delivers a heartbeat response from member 2 that confirms the newest round. */
  ackRound(): this {
    const round = Math.max(0, ...this.sent.map((message) => (message.type === 'heartbeat' ? message.round : 0)));
    const { term } = this.node.raft;
    return this.receive({ type: 'heartbeatReply', from: 2n, to: 1n, term, round, needsSnapshot: false });
  }

  /** Delivers an append from `from` as the leader of `term`. */
  follow(term: Term, entries: readonly Entry[], commit: Index, from: MemberId = 2n): this {
    const prevIndex = entries[0] === undefined ? this.node.raft.lastIndex : entries[0].index - 1;
    const prevTerm = this.node.raft.termAt(prevIndex) ?? 0;
    return this.receive({ type: 'append', from, to: 1n, term, prevIndex, prevTerm, entries, commit, round: 0 });
  }

  propose(command: Command): this {
    this.node.enqueue({
      type: 'propose',
      command,
      timeoutMs: 5_000,
      reply: (response: ProposalResponse) => this.#record(response),
    });
    return this.turn();
  }

  query(kind: 'keepAlive' | 'timeToLive', id: bigint): this {
    const reply = (response: ClientLeaseResponse): void => this.#record(response);
    this.node.enqueue({ type: 'leaseQuery', kind, id, timeoutMs: 5_000, reply });
    return this.turn();
  }

  barrier(): this {
    this.node.enqueue({
      type: 'barrier',
      timeoutMs: 5_000,
      reply: (response: BarrierResponse) => this.#record(response),
    });
    return this.turn();
  }

  awaitCompaction(revision: number, timeoutMs = 5_000): this {
    this.node.enqueue({
      type: 'awaitCompaction',
      revision,
      timeoutMs,
      reply: (response: BarrierResponse) => this.#record(response),
    });
    return this.turn();
  }

  /** Returns the responses since the last call. */
  takeResponses(): unknown[] {
    return this.responses.splice(0);
  }

  last<T extends PeerMessage['type']>(type: T): Extract<PeerMessage, { type: T }> | undefined {
    return this.sent.findLast((message): message is Extract<PeerMessage, { type: T }> => message.type === type);
  }

  #record(response: ProposalResponse | ClientLeaseResponse | BarrierResponse): void {
    this.responses.push(response.type === 'unavailable' ? response.reason : response.type);
  }
}
