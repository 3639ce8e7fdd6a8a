/**
 * The node is one cluster member without its I/O. It connects Raft, the state machine and the lessor, as `EtcdServer`
 * does in etcd.
 *
 * It is deterministic. Requests, messages and I/O completions enter as an `Input`, disk writes and messages leave
 * through `Ports`, and the host passes in the time. The server, the simulator and the tests therefore run the same
 * code. A client's response goes to the callback in its input, and reads use `machine` directly.
 *
 * The host calls `turn` whenever the node asks for it. These calls form the *Raft loop*, which is distinct from
 * Node.js's event loop. A *turn* is one synchronous iteration of the Raft loop:
 *
 * 1. Handle queued inputs: ticks, peer messages, client requests and I/O completions.
 * 2. Request one quorum round for all new reads and lease renewals that need one.
 * 3. Propose the waiting commands, or forward them to the leader. The leader first proposes its own, such as lease
 *    expiry.
 * 4. Process Raft's `Ready`: send messages and start a WAL write.
 * 5. Apply committed entries, and respond to the clients that wait for them.
 * 6. Flush the applied state to the backend if that is due.
 *
 * The work per turn is bounded. A large command is applied in steps over many turns, during which only Raft traffic and
 * lease renewals are served.
 *
 * The host sends a `tick` input at least every 50 ms. `Health` sees each. Every `ticksPerRaftTick` of them make one
 * *Raft tick*, which is the heartbeat interval, and drives all other periodic work.
 *
 * Every write, such as a lease grant, passes through these methods:
 *
 * 1. `#queueCommand` queues it in `Proposals`, where it waits for its outcome.
 * 2. `#submit` has `Proposer` append it to the Raft log. A follower forwards it instead, and the leader receives it in
 *    `#handleDecoded`.
 * 3. `#processReady` sends the entry to the followers and to the WAL.
 * 4. `#applyEntry` runs the committed entry through the state machine, and responds to the client.
 * 5. `#finishTurn` has `BackendWriter` store the changes.
 *
 * The subfolders:
 *
 * - `requests/`: the pending requests of this member's clients.
 * - `leader/`: work that only the leader does, including driving the primary lessor.
 * - `corruption/`: detection and repair of diverged state.
 * - `health/`: detection of slow disks and partial network failures.
 * - `space/`: the quota, and the reactions to a full disk or low memory.
 * - `enrollment/`: how a process without data becomes a member, before it has a node.
 *
 * Invariants: L3 (only confirmed leaders expire leases), L19 (unrelated entries never delay renewals), R11 (snapshots
 * are installed atomically), A1 (roles limit access).
 */

import { unreachable } from '../../base/assert.ts';
import { Prng } from '../../base/prng.ts';
import type { Steps } from '../../base/steps.ts';
import { LessorClock } from '../lessor/primary/clock.ts';
import type { PrimaryStats } from '../lessor/primary/primary.ts';
import type { ActiveTime, LeaseTime } from '../lessor/primary/time.ts';
import type { Entry, Index, Term } from '../raft/entry.ts';
import { Raft } from '../raft/raft.ts';
import type { RaftStatus } from '../raft/status.ts';
import type { Ready } from '../raft/types.ts';
import { StateMachine } from '../state/state-machine.ts';
import { WatchHub } from '../state/watch/hub.ts';
import type { Command } from '../store/commands/command.ts';
import { rewrittenBytes } from '../store/quota.ts';
import { Applier } from './applier.ts';
import { BackendWriter } from './backend-writer.ts';
import { CommandDecoder, type DecodedMessage } from './command-decoder.ts';
import { CorruptionChecker } from './corruption/checker.ts';
import { Health } from './health/health.ts';
import type { Input } from './input.ts';
import { InputQueue } from './input-queue.ts';
import { LeaderTasks } from './leader/leader-tasks.ts';
import { LeaseResponder } from './leader/lease-responder.ts';
import { Skips } from './leader/skips.ts';
import { LeaseHistory } from './lease-history.ts';
import type { NodeInitialState, NodeOptions } from './options.ts';
import { isDigestMessage, type PeerMessage } from './peer-message.ts';
import type { Ports } from './ports.ts';
import { Proposer } from './proposer.ts';
import { Recovery } from './recovery.ts';
import { ClientRequests } from './requests/client-requests.ts';
import { SnapshotInstaller } from './snapshot-installer.ts';
import { Space } from './space/space.ts';

/** For Maintenance.Status, metrics, health checks and the simulator's traces. */
export interface NodeStatus {
  readonly raft: RaftStatus;
  readonly appliedIndex: Index;
  readonly backendIndex: Index;
  /** Whether extra log entries are retained for members that lag or are loading a snapshot. */
  readonly retainsLog: boolean;
  readonly revision: number;
  readonly leases: number;
  readonly keys: number;
  readonly sizeBytes: number;
  /** Requests of this member's clients that wait for an outcome. */
  readonly waiting: number;
  readonly isPrimary: boolean;
  readonly primary: PrimaryStats;
  /** The total duration of this process's stalls. */
  readonly stalledMs: number;
  /** The elapsed and remaining time of a freeze. Both are 0 without one. */
  readonly frozenForMs: number;
  readonly frozenLeftMs: number;
}

export class Node {
  readonly options: NodeOptions;
  readonly raft: Raft;
  readonly watchHub: WatchHub;
  readonly #ports: Ports;
  readonly #clock = new LessorClock();
  readonly #clients: ClientRequests;
  readonly #backendWriter: BackendWriter;
  readonly #installer: SnapshotInstaller;
  readonly #proposer: Proposer;
  /** Begins each term by raising the revision to the clock, so that fencing tokens rise even if history was lost. */
  readonly #skips: Skips;
  /** Delivers the leader's responses to renewals and time-to-live queries, to local clients and to followers. */
  readonly #leaseResponder: LeaseResponder;
  /** Decodes the commands in peers' messages, the large ones over several turns. */
  readonly #decoder = new CommandDecoder(
    (key) => this.#machine.valueBytes(key),
    (from, reason) => this.raft.reportInvalid('malformed', from, reason),
  );
  /** Runs `#applyEntry` for the committed entries, a bounded amount per turn. It is `busy` while any are left. */
  readonly #applier: Applier;
  /** Suspends this member while its state is wrong or missing. */
  readonly corruptionChecker: CorruptionChecker;
  readonly health: Health;
  readonly space: Space;
  /** Times the wait for old locks after history was lost, as in a restore from a backup or a forced start. */
  readonly recovery: Recovery;
  /** Remembers how recent leases ended, so that the API can explain it. */
  readonly leaseHistory = new LeaseHistory();
  /** A snapshot replaces these two together (`#replaceMachine`). */
  #leaderTasks: LeaderTasks;
  #machine: StateMachine;
  readonly queue = new InputQueue();
  #isTurnRequested = false;
  #ticks = 0;

  constructor(options: NodeOptions, restored: NodeInitialState, ports: Ports) {
    this.options = options;
    this.#ports = ports;
    const prng = new Prng(options.seed, 'raft');
    const raft = new Raft(
      { ...options, id: options.member, heartbeatTicks: 1, random: () => prng.unit() },
      restored.raft,
    );
    this.raft = raft;
    this.#applier = new Applier((entry) => this.#applyEntry(entry), options);
    this.#machine = this.#applier.attach(restored.machine);
    this.watchHub = new WatchHub(this.#machine.history);
    if (options.steps !== undefined) this.watchHub.scansPerStep = options.steps.size;
    this.#clients = new ClientRequests(options, this.electionTimeoutMs);
    this.#backendWriter = new BackendWriter(raft, ports, this.#machine.appliedIndex, options.logTrailingEntriesMax);
    this.#installer = new SnapshotInstaller(raft, ports, Number(BigInt.asUintN(32, options.seed)));
    this.#leaseResponder = new LeaseResponder(options, this.#clients.leaseQueries, ports.peers);
    this.#proposer = new Proposer(options, raft, ports, this.#clients);
    this.corruptionChecker = new CorruptionChecker(
      raft,
      ports,
      this.#clients,
      this.#backendWriter,
      options.memoryCheck,
    );
    if (restored.raft.needsSnapshot) this.corruptionChecker.suspendForMissingState();
    if (restored.hasDiverged === true) this.corruptionChecker.halt();
    this.health = new Health(options, raft, ports, this.#clock, () => ({
      appliedTerm: this.#machine.appliedTerm,
      space: this.space.status,
    }));
    this.recovery = new Recovery(options.revisions, raft, this.#clock);
    this.#skips = new Skips(options, raft, ports, this.health, this.recovery);
    this.space = new Space(options, raft, ports, this.health, () => this.#machine);
    this.#leaderTasks = this.#createLeaderTasks();
  }

  /** The applied state, for reads between turns. An installed snapshot replaces it: do not keep a reference. */
  get machine(): StateMachine {
    return this.#machine;
  }

  get electionTimeoutMs(): number {
    return this.options.electionTicks * this.options.ticksPerRaftTick * this.options.tickMs;
  }

  enqueue(input: Input): void {
    this.queue.push(input);
    this.#wake();
  }

  /**
   * Whether entries that have arrived may be applied in a moment, so that a read of the local state should first wait
   * for them with a `localBarrier` input. That is not so during a long command.
   */
  get mayApplySoon(): boolean {
    if (this.#applier.busy) return false;
    // Any queued input other than a tick may bring or commit an entry.
    return this.#machine.appliedIndex < this.raft.expectedCommit || this.queue.hasMoreThanTicks;
  }

  /** Whether this member is shutting down or has no valid state. */
  get rejectsClients(): boolean {
    return this.#clients.rejectReason !== undefined;
  }

  /** Runs one turn. `monoMs` is the host's monotonic clock, which may stop but never goes back. */
  turn(monoMs: number): void {
    const nowMs = this.#clock.advance(monoMs, this.#machine.scalars.get('frozenMs'));
    this.#isTurnRequested = false;
    this.leaseHistory.monoMs = monoMs;
    // Without an argument, `decode` continues with a large message from an earlier turn.
    if (this.#decoder.hasPending) this.#handleDecoded(this.#decoder.decode());
    if (this.#applier.busy) this.#turnDuringLongCommand(nowMs);
    else this.#turnBetweenEntries(nowMs);
  }

  /** A turn that begins with no entry partly applied, and therefore serves every request. */
  #turnBetweenEntries(nowMs: ActiveTime): void {
    this.#handleInputs(this.queue.take(), nowMs);
    this.#submit(nowMs);
    this.#proposer.advanceMembership(this.#machine);
    // A snapshot can be installed only while no WAL write is in flight. Under steady load, `takeReady` starts the next
    // write in the turn in which the last one ends, so this is the only moment between the two.
    this.#installer.proceed(this.#machine, this.#backendWriter.writing);
    const ready = this.raft.takeReady();
    if (ready !== undefined) this.#processReady(ready, nowMs);
    this.#applier.run(this.#ports);
    this.#respondToLeaseQueries(nowMs);
    const mayHaveUnblockedWork = ready !== undefined && ready.committed.length > 0;
    this.#finishTurn(nowMs);
    this.#scheduleNextTurn(mayHaveUnblockedWork);
  }

  /**
   * A turn that continues a partly applied entry. It serves Raft and lease queries, and proposes only the clears that
   * renewals wait for. Requests that need the state stay queued, and Raft keeps further committed entries (L19).
   */
  #turnDuringLongCommand(nowMs: ActiveTime): void {
    this.#handleInputs(this.queue.takeStateless(), nowMs);
    // No expiry is proposed now. But the search for due leases is bounded per turn, and would fall behind if it paused.
    this.#leaderTasks.primary.findDueLeases(this.#clock.dueMs);
    this.#proposer.submitForRenewals(this.#leaderTasks, nowMs);
    const ready = this.raft.takeReady(/* mayApply */ false);
    if (ready !== undefined) this.#processReady(ready, nowMs);
    this.#applier.run(this.#ports);
    this.#respondToLeaseQueries(nowMs);
    this.#finishTurn(nowMs);
    this.#scheduleNextTurn(/* mayHaveUnblockedWork */ true);
  }

  /**
   * Handles the inputs, and requests one round for the new reads and lease queries. Each step needs those before it: an
   * invalid message can halt this member, a halt or any input can end its leadership, and only a leader is promoted.
   */
  #handleInputs(inputs: readonly Input[], nowMs: ActiveTime): void {
    for (const input of inputs) this.#handleInput(input, nowMs);
    this.corruptionChecker.handleInvalidMessages(nowMs);
    this.#handleLeaderChange(nowMs);
    this.#leaderTasks.continuePromotion();
    this.#clients.requestRound(this.raft, this.#leaderTasks, nowMs);
  }

  #queueCommand({ command, caller, timeoutMs, reply }: Extract<Input, { type: 'propose' }>, nowMs: ActiveTime): void {
    const machine = this.#machine;
    const { proposals, rejectReason } = this.#clients;
    if (rejectReason !== undefined) reply({ type: 'unavailable', reason: rejectReason });
    else {
      const identity = machine.authorizer.proposalCaller(caller);
      proposals.submit(command, timeoutMs, reply, nowMs, identity, rewrittenBytes(command, machine.valueBytes));
    }
  }

  /** Forwards the waiting commands to the leader or, on the leader, proposes those for which there is space. */
  #submit(nowMs: ActiveTime): void {
    const { leaderTerm } = this.#leaderTasks;
    if (leaderTerm === undefined) this.#proposer.forward(nowMs);
    else this.#propose(leaderTerm, nowMs);
  }

  #propose(leaderTerm: Term, nowMs: ActiveTime): void {
    const { hasLatestState } = this.#leaderTasks;
    this.#clients.proposals.checkSpace(leaderTerm, (command) => this.space.admit(command, hasLatestState));
    // A `skip` command raises the revision, and with it the fencing tokens. While one is due, all other commands wait.
    const mayOthersFollow = this.#skips.proposeIfDue(this.#machine, this.#clock.hostMs, this.#proposer.isLockWaiting);
    if (mayOthersFollow) this.#proposer.propose(leaderTerm, this.#leaderTasks, nowMs);
    // A follower can normally commit a delete, and respond, before the leader knows. Near the quota, the leader could
    // then reject that client's next write for lack of the space that it has freed. So the leader commits first.
    if (this.space.isNearQuota) this.raft.requireLeaderCommit();
  }

  /** Sends Raft's messages and snapshots, starts its WAL write, confirms reads and queues the committed entries. */
  #processReady(ready: Ready, nowMs: ActiveTime): void {
    for (const message of ready.messages) {
      // `timeoutNow` tells the successor in a leadership transfer to campaign, so the leases' TTLs are sent first.
      if (message.type === 'timeoutNow' && this.#leaderTasks.knowsAllDeadlines) {
        this.#leaderTasks.ttlHandover.send(message.to, this.#ports);
      }
      this.#ports.peers.send(message.to, message);
    }
    if (ready.write !== undefined) {
      this.health.wal.writeStarted(nowMs);
      this.#ports.wal.write(ready.write);
    }
    if (ready.roundsLost) this.#clients.reads.onRoundsLost(nowMs);
    if (ready.readState !== undefined) {
      const { upTo, index } = ready.readState;
      this.#clients.reads.confirmRound(ready.readState);
      if (this.#leaderTasks.leaderTerm !== undefined) this.#leaderTasks.primary.confirmRound(upTo, index);
    }
    if (ready.committed.length > 0) this.#applier.add(ready.committed);
    for (const member of ready.snapshotsWanted) {
      this.#backendWriter.sendSnapshot(member, this.corruptionChecker.maySendSnapshot(nowMs));
    }
  }

  /** Applies one entry, possibly over several turns, then responds to its clients and wakes the watchers. */
  *#applyEntry(entry: Entry): Steps<void> {
    const machine = this.#machine;
    const leaderTasks = this.#leaderTasks;
    const { proposals } = this.#clients;
    const termBefore = machine.appliedTerm;
    const stampBefore = machine.lessor.lastStamp;
    const startMs = this.#clock.nowMs;
    const decoded = this.#decoder.takeCached(entry);
    const applied = yield* machine.applyInSteps(entry, leaderTasks.observer, decoded);
    const { nowMs } = this.#clock;
    // The clock advances only between turns.
    const tookSeveralTurns = nowMs > startMs;
    this.options.observe?.(entry, applied);
    this.corruptionChecker.onEntryApplied(machine);
    // A command that was sent in an earlier term and is still waiting can now never be applied.
    if (entry.term > termBefore) proposals.onTermApplied(entry.term, nowMs);
    for (const { origin, command, outcome } of applied) {
      if (outcome.ok && tookSeveralTurns) leaderTasks.restartGrantedTtls(command, stampBefore);
      leaderTasks.onCommandApplied(command);
      this.#proposer.onCommandApplied(origin);
      proposals.resolve(origin, outcome);
      if (!outcome.ok) continue;
      this.space.onCommandApplied(command);
      this.recovery.onCommandApplied(command, machine);
    }
    if (entry.kind === 'configuration') this.#proposer.membershipChanges.onEntryApplied(entry, machine.revision);
    // The promotion depends on what `recovery` has just seen. The watchers come last, because they can take more turns.
    leaderTasks.promoteIfDue(entry, termBefore);
    yield* this.watchHub.advanceInSteps();
  }

  /** Completes reads and flushes the backend, unless an entry is left partly applied. */
  #finishTurn(nowMs: ActiveTime): void {
    if (this.#applier.busy) return;
    this.#clients.onApplied(this.#machine, this.#backendWriter.backendIndex);
    this.#proposer.finishTurn(nowMs);
    if (this.#installer.installing || this.#backendWriter.writing) return;
    this.#backendWriter.flush(this.#machine, nowMs, this.space.local.isDiskLow);
    const hasStartedWrite = this.#backendWriter.writing;
    if (hasStartedWrite) this.health.backend.writeStarted(nowMs);
  }

  #scheduleNextTurn(mayHaveUnblockedWork: boolean): void {
    if (this.#hasLeftoverWork() || (mayHaveUnblockedWork && this.#hasUnblockedWork())) this.#wake();
    else this.#leaderTasks.scheduleWake(this.#ports);
  }

  /** Whether inputs are left, or some part has reached its limit for one turn. */
  #hasLeftoverWork(): boolean {
    if (this.#applier.busy || this.queue.length > 0) return true;
    return this.#decoder.hasPending || this.#installer.loading || this.#leaderTasks.hasLeftoverWork;
  }

  /** Entries are applied at the end of a turn. This tells whether work waits that they may have unblocked. */
  #hasUnblockedWork(): boolean {
    return this.#proposer.waiting > 0 || this.#leaderTasks.hasUnblockedWork || this.raft.hasCommitted;
  }

  /** The term in which this member is the primary lessor, or undefined (L3). */
  get primaryTerm(): Term | undefined {
    return this.#leaderTasks.primary.term;
  }

  /** Returns the deadline of the lease in `slot` or 0 if it is unknown. Only the primary knows deadlines. */
  deadlineMsOf(slot: number): LeaseTime {
    return this.#leaderTasks.primary.deadlineMsOf(slot);
  }

  status(): NodeStatus {
    const { appliedIndex, revision, lessor, keyCount, sizeBytes } = this.#machine;
    return {
      raft: this.raft.status(),
      appliedIndex,
      backendIndex: this.#backendWriter.backendIndex,
      retainsLog: this.#backendWriter.retainsLog,
      revision,
      leases: lessor.count,
      keys: keyCount,
      sizeBytes,
      waiting: this.#clients.proposals.count,
      isPrimary: this.primaryTerm !== undefined,
      primary: this.#leaderTasks.primary.stats(),
      stalledMs: this.#clock.stalledMs,
      frozenForMs: this.#clock.frozenForMs,
      frozenLeftMs: this.#clock.frozenLeftMs,
    };
  }

  #wake(): void {
    if (this.#isTurnRequested) return;
    this.#isTurnRequested = true;
    this.#ports.wake();
  }

  #handleInput(input: Input, nowMs: ActiveTime): void {
    switch (input.type) {
      case 'tick':
        this.#tick(nowMs);
        break;
      case 'message':
        this.#handleMessage(input.message, nowMs);
        break;
      case 'linkLost':
        this.raft.reportUnreachable(input.member);
        break;
      case 'propose':
        this.#queueCommand(input, nowMs);
        break;
      case 'barrier':
      case 'leaseQuery':
      case 'awaitCompaction':
        this.#clients.submit(input, nowMs);
        break;
      case 'localBarrier':
        this.#clients.reads.waitForIndex(this.raft.expectedCommit, this.raft.term, input, nowMs);
        break;
      case 'persisted':
        this.raft.persisted();
        this.health.wal.writeFinished(nowMs);
        break;
      case 'backendWritten':
        this.health.backend.writeFinished(nowMs);
        this.#backendWriter.onWritten(input.appliedIndex, this.space.local.isDiskLow);
        break;
      case 'snapshotSent':
        this.#backendWriter.onSnapshotSent(input.to, input.index, input.ok);
        if (input.damaged === true) this.corruptionChecker.scheduleMemoryCheck();
        break;
      case 'snapshotStaged':
        if (input.lacksMemory === true) this.#dropStateForSnapshot(input.header.meta.index, nowMs);
        this.#installer.beginLoad(input.header, input.records);
        break;
      case 'snapshotRead':
        // This input only triggers a turn, in which the installer continues.
        break;
      case 'snapshotInstalled':
        this.#finishInstall(nowMs);
        break;
      case 'diskSpace':
        this.space.onSpaceReport(input, nowMs);
        break;
      case 'flushBackend':
        this.#backendWriter.waitForIndex(this.#machine.appliedIndex, input.reply);
        break;
      case 'transfer':
        input.reply(this.raft.transferLeader(input.target));
        break;
      case 'claim':
        input.reply(this.#proposer.membershipChanges.claim(input.claim, input.listedUrl, this.#machine));
        break;
      case 'stop':
        this.#clients.rejectAll('stopped');
        break;
      default:
        unreachable(input);
    }
  }

  #handleMessage(message: PeerMessage, nowMs: ActiveTime): void {
    this.health.onMessage(message);
    // The heartbeats of a leader that a majority cannot use would end this member's attempt to elect another.
    if (this.health.isFromLeaderBeingReplaced(message)) return;
    switch (message.type) {
      case 'health':
        this.health.receive(message, this.#applier.busy);
        this.space.onHealthReport(message);
        break;
      case 'append':
      case 'forwardCommands':
        this.#handleDecoded(this.#decoder.decode(message));
        break;
      case 'forwardQueries':
        // A follower authorizes its queries by its own state. One that gets no entries may have missed that
        // authentication was enabled, and would let anyone renew a lease. So its queries are dropped (A1).
        if (this.#machine.users.enabled && this.raft.isReplicationPaused(message.from)) break;
        // These queries can reach the primary at once, and an earlier input of this turn may have ended its term.
        this.#handleLeaderChange(nowMs);
        this.#leaderTasks.receiveQueries(message, this.#ports);
        break;
      case 'forwardRejection':
      case 'forwardReplies':
        this.#clients.handleLeaderResponse(message, nowMs);
        break;
      case 'ttlTransfer':
        this.#leaderTasks.ttlHandover.receive(message);
        break;
      default:
        if (isDigestMessage(message)) this.corruptionChecker.receive(message, this.#machine);
        else this.raft.step(message);
    }
  }

  /** Passes appends to Raft, and queues the commands that followers have forwarded. */
  #handleDecoded(messages: readonly DecodedMessage[]): void {
    for (const { message, commands } of messages) {
      if (message.type === 'append') this.raft.step(message);
      else if (!this.rejectsClients) {
        const { leaderTerm, hasLatestState } = this.#leaderTasks;
        const noSpace = (command: Command): boolean => !this.space.admit(command, hasLatestState);
        for (const rejection of this.#proposer.forwards.accept(message, this.raft.id, leaderTerm, noSpace, commands)) {
          this.#ports.peers.send(message.from, rejection);
        }
      }
    }
  }

  #tick(nowMs: ActiveTime): void {
    this.health.tick(this.#applier.busy);
    if (++this.#ticks % this.options.ticksPerRaftTick !== 0) return;
    this.raft.tick();
    this.space.tick(nowMs);
    if (this.health.isCutOff) this.#clients.failWhileCutOff(this.health.cutOffMs, nowMs);
    if (!this.#applier.busy) this.corruptionChecker.tick(this.#machine, nowMs);
    // Requests cannot proceed while a long command is applied, so that time is added to their timeouts.
    const blockedMs = this.#applier.tick(nowMs);
    if (blockedMs > 0) this.#clients.extendDeadlines(blockedMs);
    this.#clients.expire(nowMs, this.raft, this.#machine);
  }

  /**
   * Reacts to a change of role, term or leader: demotes the primary and redirects lease queries. Forwarded commands are
   * valid for one term's leader only, so they are dropped, even if this member leads the new term too.
   */
  #handleLeaderChange(nowMs: ActiveTime): void {
    this.leaseHistory.observe(this.raft.leader, this.#clock);
    this.#demotePrimaryIfDeposed(nowMs);
    const hasChanged = this.#clients.redirectIfLeaderChanged(this.raft, nowMs);
    if (hasChanged || this.#leaderTasks.leaderTerm === undefined) this.#proposer.forwards.clear();
  }

  /** Demotes the primary if leadership was lost, and has the queries that waited for it retried. */
  #demotePrimaryIfDeposed(nowMs: ActiveTime): void {
    const waiting = this.#leaderTasks.demoteIfDeposed();
    if (waiting.length > 0) this.#leaseResponder.sendUnavailable(waiting, this.raft.term, nowMs);
  }

  /**
   * Sends the primary's responses, even while an entry is partly applied (L19). A deposed leader must not acknowledge a
   * renewal, so the role is checked again immediately before (L3).
   */
  #respondToLeaseQueries(nowMs: ActiveTime): void {
    this.#demotePrimaryIfDeposed(nowMs);
    this.#leaderTasks.appliedTo(this.#machine.appliedIndex);
    this.#leaseResponder.send(this.#leaderTasks.takeResponses(), this.raft.term);
  }

  /** Switches to an installed snapshot (R11). Skipped commands have unknown outcomes. Watchers keep their revision. */
  #finishInstall(nowMs: ActiveTime): void {
    const machine = this.#installer.finishInstall();
    this.#backendWriter.onSnapshotInstalled(machine.appliedIndex);
    this.#clients.proposals.onSnapshotInstalled();
    this.#replaceMachine(machine, nowMs);
    this.corruptionChecker.onSnapshotInstalled(machine);
  }

  /** Frees the state because memory cannot also hold the snapshot. Clients are rejected until it is installed. */
  #dropStateForSnapshot(index: Index, nowMs: ActiveTime): void {
    // A leader needs its state, and Raft would not install the snapshot on a member that has halted or is as far. The
    // state is then kept, and the snapshot is loaded beside it as usual.
    if (this.raft.role === 'leader' || this.raft.isHalted || index <= this.raft.commit) return;
    this.corruptionChecker.suspendForMissingState();
    this.#replaceMachine(new StateMachine(), nowMs);
  }

  #replaceMachine(machine: StateMachine, nowMs: ActiveTime): void {
    this.#machine = this.#applier.attach(machine);
    // Queries that the old primary still holds would be lost with it.
    this.#demotePrimaryIfDeposed(nowMs);
    this.#leaderTasks = this.#createLeaderTasks();
    // After a wrong or dropped state the revision may fall, so the watchers' owners must read the state again.
    if (this.corruptionChecker.suspendReason === undefined) this.watchHub.replaceHistory(machine.history);
    else this.watchHub.replaceCorruptHistory(machine.history);
  }

  #createLeaderTasks(): LeaderTasks {
    const { options, raft, electionTimeoutMs, leaseHistory } = this;
    return new LeaderTasks(
      options,
      raft,
      this.#machine,
      electionTimeoutMs,
      this.#clock,
      leaseHistory,
      this.space.historyLimit,
      this.recovery,
    );
  }
}
