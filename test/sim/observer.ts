/**
 * The interface through which the simulation reports events to the checkers, which throw a `Violation` on failure.
 * Calls are synchronous and in order of simulation time. They must be cheap, with no scan per event.
 */
import type { Node } from '../../src/core/node/node.ts';
import type { PeerMessage } from '../../src/core/node/peer-message.ts';
import type { Diagnostic } from '../../src/core/node/ports.ts';
import type { Entry, HardState, Index, LogBase, MemberId, Term, WriteGroup } from '../../src/core/raft/entry.ts';
import type { AppliedCommand, Outcome } from '../../src/core/store/commands/outcome.ts';
import type { EventView } from '../../src/core/store/mvcc/events.ts';
import type { Fault } from './fault-plan/fault-plan.ts';
import type { CallRecord, LockRecord, WatchRecord } from './history.ts';

/** The part of a member's log that survives any crash. */
export interface DurableLog {
  readonly hardState: HardState;
  readonly base: LogBase;
  /** Returns undefined outside the range from the base to `lastIndex`. */
  term(index: Index): Term | undefined;
  readonly lastIndex: Index;
}

/** A member as the checkers see it, whether running or not. The object stays the same for the whole run. */
export interface ObservedMember {
  readonly id: MemberId;
  /** Undefined while it is down. */
  readonly node: Node | undefined;
  readonly boot: number;
  readonly durable: DurableLog;
  /** Whether it is permanently down, because its disk was damaged beyond repair. */
  readonly isUnrecoverable: boolean;
  /** Whether a bit flipped in its memory. Its digest may differ from the others' until its state is replaced. */
  readonly isMemoryCorrupt: boolean;
  /** Simulation time, which is the same for all members. */
  readonly nowMs: number;
  /** The time on its host's monotonic clock. */
  readonly monoMs: number;
}

/** The parameters of a run that checkers need. */
export interface RunContext {
  readonly seed: bigint;
  readonly profile: string;
  readonly members: readonly ObservedMember[];
  /** Entry 1, which every log begins with. */
  readonly first: Entry;
  readonly electionTimeoutMs: number;
  /** The lessor's tick. */
  readonly tickMs: number;
  /** Whether clock rates stay within 1 ± 1/500. Otherwise L1 is not guaranteed. */
  readonly clocksInSpec: boolean;
  /** Whether every committed entry survives on a healthy quorum. Otherwise the cluster may halt. */
  readonly isDamageLimited: boolean;
}

export interface Observer {
  /** After a boot, before its first turn. */
  booted(member: ObservedMember): void;
  /** After a crash. `member.node` is already undefined. */
  crashed(member: ObservedMember): void;
  /** After every turn. */
  afterTurn(member: ObservedMember): void;
  /** The member reported a diagnostic about the integrity of its own or a peer's state. */
  diagnosticReported(diagnostic: Diagnostic, member: ObservedMember): void;
  /** The member sent a peer message. */
  sent(message: PeerMessage, member: ObservedMember): void;
  /** Before the turn that handles the message. The returned function runs after that turn. */
  beforeMessage(message: PeerMessage, member: ObservedMember): (() => void) | undefined;
  /** The connection to `peer` broke. Called before the turn that handles this, in order with the messages. */
  linkLost(peer: MemberId, member: ObservedMember): void;
  /** A WAL write has started. */
  written(group: WriteGroup, member: ObservedMember): void;
  /** The WAL write is durable, and `member.durable` reflects it. */
  synced(group: WriteGroup, member: ObservedMember): void;
  /** The node applied an entry, in the middle of a turn. */
  applied(entry: Entry, commands: readonly AppliedCommand[], member: ObservedMember): void;
  /** The state machine was loaded from the backend at boot, or from a snapshot. */
  restored(member: ObservedMember): void;
  /** A client sent a call. */
  callSent(call: CallRecord): void;
  /** The call reached its member, possibly long after the client gave up. */
  callReceived(call: CallRecord): void;
  /** The member that received the call has responded or crashed. */
  callSettled(call: CallRecord): void;
  /** The client received a response or gave up. */
  callEnded(call: CallRecord): void;
  watchOpened(watch: WatchRecord): void;
  /** The client received these events. The record already includes them and their revision. */
  eventsDelivered(watch: WatchRecord, events: readonly EventView[], member: ObservedMember): void;
  watchEnded(watch: WatchRecord): void;
  /** These watches have had enough time to receive all events up to `revision`. */
  watchesDue(watches: readonly WatchRecord[], revision: number): void;
  /** A client believes from now on that it holds a lock. */
  lockAcquired(lock: LockRecord): void;
  /** A holder received the response to a write that is conditional on its token. */
  guardedWriteEnded(lock: LockRecord, outcome: Outcome): void;
  /** A holder's write reached the external resource, which accepted or rejected its token. */
  resourceWritten(lock: LockRecord, accepted: boolean): void;
  /** A fault started or, if `over`, ended. */
  fault(fault: Fault, over: boolean, nowMs: number): void;
  /** The liveness phase begins. The core has no faults from now on. */
  healed(core: readonly ObservedMember[], nowMs: number): void;
  /**
   * The run has ended, so the final checks and whole-history checks can run. Leases may still be expiring. The core
   * applied `revision` early enough for every watch to have received it.
   */
  finished(core: readonly ObservedMember[], revision: number): void;
}
