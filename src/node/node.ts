/**
 * The node is one cluster member without its I/O. It connects Raft, the state machine and the lessor, as `EtcdServer` does in etcd.
 *
 * It is deterministic. Every event enters as an `Input`, every effect leaves through `Ports`, and the host passes in the time. The server,
 * the simulator and the tests therefore run the same code.
 *
 * The host calls `turn` whenever the node asks for it. These calls form the *Raft loop*, which is distinct from Node.js's event loop. A
 * *turn* is one synchronous iteration of the Raft loop:
 *
 * 1. Handle queued inputs: ticks, peer messages, client requests and I/O completions.
 * 2. Request one quorum round for all new reads and lease renewals.
 * 3. Propose the waiting commands, or forward them to the leader. The leader adds its own, such as lease expiry.
 * 4. Process Raft's `Ready`: send messages and start a WAL write.
 * 5. Apply committed entries, and respond to the clients that wait for them.
 * 6. Flush the applied state to the backend if that is due.
 *
 * The work per turn is bounded. A large command is applied in steps over many turns, during which only Raft traffic and lease renewals are
 * served (L19).
 *
 * For example, a lease grant arrives as a `propose` input and waits in `Proposals` (`requests/proposals.ts`). `Proposer` appends it to the
 * log. Once it is committed, `Applier` runs it through the state machine, the client gets its response, and `BackendWriter` later stores
 * the lease.
 *
 * The subfolders:
 *
 * - `requests/`: the pending requests of this member's clients.
 * - `leader/`: work that only the leader does, including driving the primary lessor.
 * - `corruption/`: detection and repair of diverged state.
 * - `health/`: detection of slow disks and partial network failures.
 *
 * A *round* is a ReadIndex heartbeat exchange that confirms the leader. A *boot* is one run of a member's process. A *freeze* is a period
 * in which an operator has suspended lease expiry. Ids such as L19 refer to docs/internals/invariants.md.
 */
import { unreachable } from '../base/assert.ts';
import { Prng } from '../base/prng.ts';
import type { Steps } from '../base/steps.ts';
import { LessorClock } from '../lessor/primary/clock.ts';
import { Raft } from '../raft/raft.ts';
import type { Ready } from '../raft/ready.ts';
import { StateMachine } from '../state/state-machine.ts';
import { WatchHub } from '../state/watch/hub.ts';
import { type Entry, type Index, NO_MEMBER, type Term } from '../storage/format/entry.ts';
import { Applier } from './applier.ts';
import { BackendWriter } from './backend-writer.ts';
import { CorruptionChecker } from './corruption/checker.ts';
import { Health } from './health/health.ts';
import type { Input } from './input.ts';
import { InputQueue } from './input-queue.ts';
import { ForwardQueue } from './leader/forward-queue.ts';
import { LeaderTasks } from './leader/leader-tasks.ts';
import { LeaseResponder } from './leader/lease-responder.ts';
import { ReplicationPacer } from './leader/replication-pacer.ts';
import { LeaseHistory } from './lease-history.ts';
import { MessageRouter } from './message-router.ts';
import type { NodeInitialState, NodeOptions } from './options.ts';
import type { Ports } from './ports.ts';
import { Proposer } from './proposer.ts';
import { ClientRequests } from './requests/client-requests.ts';
import { SnapshotInstaller } from './snapshot-installer.ts';
import { getNodeStatus, type NodeStatus } from './status.ts';

/** The interval between batches of insertions into the key hash table, which is filled after startup (docs/decisions/0046). */
const hashIntervalMs = 20;

export class Node {
  readonly options: NodeOptions;
  readonly raft: Raft;
  readonly watchHub: WatchHub;
  readonly #ports: Ports;
  readonly #clock = new LessorClock();
  readonly #clients: ClientRequests;
  readonly #forwards = new ForwardQueue();
  readonly #backendWriter: BackendWriter;
  readonly #installer: SnapshotInstaller;
  readonly #proposer: Proposer;
  readonly #leaseResponder: LeaseResponder;
  readonly #router: MessageRouter;
  readonly #applier: Applier;
  readonly #pacer: ReplicationPacer;
  readonly corruptionChecker: CorruptionChecker;
  readonly health: Health;
  readonly leaseHistory = new LeaseHistory();
  #leaderTasks: LeaderTasks;
  #machine: StateMachine;
  readonly queue = new InputQueue();
  #isTurnRequested = false;
  #ticks = 0;
  #nextHashMs = Number.POSITIVE_INFINITY;

  constructor(options: NodeOptions, restored: NodeInitialState, ports: Ports) {
    this.options = options;
    this.#ports = ports;
    const prng = new Prng(options.seed, 'raft');
    const { member, boot } = options;
    this.raft = new Raft({ ...options, id: member, heartbeatTicks: 1, random: () => prng.unit() }, restored.raft);
    this.#pacer = new ReplicationPacer(this.raft, ports, options.spareBurst);
    this.#applier = new Applier((entry) => this.#applyEntry(entry), options);
    this.#machine = this.#applier.attach(restored.machine);
    this.watchHub = new WatchHub(this.#machine.history);
    if (options.steps !== undefined) this.watchHub.scansPerStep = options.steps.size;
    this.#clients = new ClientRequests(options, this.electionTimeoutMs);
    this.#backendWriter = new BackendWriter(
      this.raft,
      ports,
      this.#machine.appliedIndex,
      options.logTrailingEntriesMax,
    );
    this.#installer = new SnapshotInstaller(this.raft, ports, Number(BigInt.asUintN(32, options.seed)));
    this.#leaseResponder = new LeaseResponder(member, boot, this.#clients.leaseQueries, ports.peers);
    this.#proposer = new Proposer(member, boot, this.raft, ports, options.learnersMax);
    this.corruptionChecker = new CorruptionChecker(
      this.raft,
      ports,
      this.#clients,
      this.#backendWriter,
      options.memoryCheck,
    );
    if (restored.raft.needsSnapshot) this.corruptionChecker.suspend('noLeader');
    this.#leaderTasks = this.#createLeaderTasks();
    this.health = new Health(options, this.raft, ports, this.#clock);
    this.#router = new MessageRouter({
      health: this.health,
      raft: this.raft,
      peers: ports.peers,
      clients: this.#clients,
      forwards: this.#forwards,
      corruptionChecker: this.corruptionChecker,
      leaderTasks: () => this.#leaderTasks,
      machine: () => this.#machine,
      syncLeadership: (nowMs) => this.#syncLeadership(nowMs),
    });
  }

  /** The applied state, for reads between turns. An installed snapshot replaces it: do not keep a reference. */
  get machine(): StateMachine {
    return this.#machine;
  }

  get electionTimeoutMs(): number {
    return this.options.electionTicks * this.options.ticksPerRaftTick * this.options.tickMs;
  }

  /**
   * Queues an input and requests a turn. The exception is a leader's WAL fsync that completes before any follower has acknowledged the
   * entries. It cannot commit anything by itself, so it is handled in the turn that the acknowledgement causes.
   */
  enqueue(input: Input): void {
    this.queue.push(input);
    if (input.type !== 'persisted' || !this.raft.canDeferPersisted) this.#wake();
  }

  /**
   * The number of queued inputs, which `TurnLoop` (`src/server/turn-loop.ts`) uses to detect load. A completed WAL fsync at the head is not
   * counted, because `enqueue` leaves it waiting even with a single client.
   */
  get queued(): number {
    return this.queue.lengthWithoutSync;
  }

  /**
   * Whether client requests are pending, or inputs other than ticks are queued. Large reads pause for them. Peer messages count, because a
   * client of another member may be waiting for our acknowledgement.
   */
  get hasPendingRequests(): boolean {
    return this.#clients.hasPending || this.queue.hasMoreThanTicks;
  }

  /** Whether this member is shutting down or has no valid state. */
  get rejectsClients(): boolean {
    return this.#clients.isRejecting;
  }

  /** Runs one turn. `monoMs` is the host's monotonic clock, which may stop but never goes back. */
  turn(monoMs: number): void {
    const { busy } = this.#applier;
    // Some renewals wait for a large command, or behind the requests that queued up during it. Pause expiry until both are done (L12).
    const renewalsWait = busy || this.queue.hasBlocked;
    const nowMs = this.#clock.advance(monoMs, renewalsWait, this.#machine.scalars.get('frozenMs'));
    this.#isTurnRequested = false;
    this.leaseHistory.monoMs = monoMs;
    this.#router.resume(nowMs);
    for (const input of busy ? this.queue.takeStateless() : this.queue.take()) this.#handleInput(input, nowMs);
    if (nowMs >= this.#nextHashMs) this.#hashDeferredKeys(nowMs);
    this.#syncLeadership(nowMs);
    this.#leaderTasks.continuePromotion();
    this.#clients.requestRound(this.raft, this.#leaderTasks, nowMs);
    if (busy) this.#proposer.submitForRenewals(this.#clients.leaseQueries, this.#leaderTasks, nowMs);
    else this.#submit(nowMs);
    const ready = this.#pacer.takeReady(nowMs, !busy);
    if (ready !== undefined) this.#processReady(ready, nowMs);
    this.#applier.run(this.#ports);
    this.#respondToLeaseQueries(nowMs);
    if (this.#applier.busy) this.#wake();
    else this.#finishTurn(busy || (ready !== undefined && ready.committed.length > 0), nowMs);
  }

  /** Proposes the waiting commands, or forwards them to the leader. */
  #submit(nowMs: number): void {
    const { leaderTerm } = this.#leaderTasks;
    if (leaderTerm === undefined) this.#proposer.forward(this.#clients.proposals, this.#clients.leaseQueries, nowMs);
    else this.#proposer.propose(leaderTerm, this.#forwards, this.#clients.proposals, this.#leaderTasks, nowMs);
    this.#proposer.membershipChanges.turn(this.#machine, this.#clients.proposals);
    // A snapshot can be installed only while no WAL write is in flight. Under steady load that is only now, before `takeReady` starts the
    // next.
    this.#installer.proceed(this.#backendWriter.writing);
  }

  /** Sends Raft's messages and snapshots, starts its WAL write, confirms reads and queues the committed entries. */
  #processReady(ready: Ready, nowMs: number): void {
    for (const message of ready.messages) {
      if (message.type === 'timeoutNow') this.#leaderTasks.sendTtls(message.to, this.#ports);
      this.#ports.peers.send(message.to, message);
    }
    if (ready.write !== undefined) {
      this.health.disk.writeStarted(nowMs);
      this.#ports.wal.write(ready.write);
    }
    if (ready.roundsLost) this.#clients.reads.onRoundsLost(nowMs);
    if (ready.readState !== undefined) {
      const { upTo, index } = ready.readState;
      this.#clients.reads.confirmRound(upTo, index);
      if (this.#leaderTasks.leaderTerm !== undefined) this.#leaderTasks.primary.confirmRound(upTo, index);
    }
    if (ready.committed.length > 0) this.#applier.add(ready.committed);
    for (const member of ready.snapshotsWanted)
      this.#backendWriter.sendSnapshot(member, this.corruptionChecker.maySendSnapshot(nowMs));
  }

  /** Applies one entry, possibly over several turns, then responds to its clients and wakes the watchers. */
  *#applyEntry(entry: Entry): Steps<void> {
    const machine = this.#machine;
    const leaderTasks = this.#leaderTasks;
    const { proposals, quota } = this.#clients;
    const termBefore = machine.appliedTerm;
    const startMs = this.#clock.nowMs;
    const decoded = this.#router.decoder.takeCached(entry);
    const applied = yield* machine.applyInSteps(entry, leaderTasks.applyObserver, decoded);
    const { nowMs } = this.#clock;
    this.options.observe?.(entry, applied);
    this.corruptionChecker.onEntryApplied(machine);
    if (entry.term > termBefore) proposals.onTermApplied(entry.term, nowMs);
    for (const { origin, command, outcome } of applied) {
      leaderTasks.onCommandApplied(command, outcome.ok && nowMs > startMs);
      this.#proposer.onCommandApplied(origin);
      proposals.resolve(origin, outcome);
      if (outcome.ok) quota.onCommandApplied(command, machine, nowMs);
    }
    if (entry.kind === 'configuration')
      this.#proposer.membershipChanges.onEntryApplied(entry, machine.revision, proposals);
    leaderTasks.onEntryApplied(entry, termBefore);
    yield* this.watchHub.advanceInSteps();
  }

  /** Ends a turn that left no entry partly applied: completes reads, flushes the backend and schedules the next turn. */
  #finishTurn(didApply: boolean, nowMs: number): void {
    this.#clients.onApplied(this.#machine, this.#backendWriter.backendIndex);
    this.#proposer.finishTurn(this.#forwards, this.#clients.proposals, nowMs);
    if (!this.#installer.installing) this.#backendWriter.flush(this.#machine, nowMs, this.#clients.quota.diskLow);
    if (this.#backendWriter.writing) this.health.backend.writeStarted(nowMs);
    const hasInput = this.queue.length > 0 || this.#router.decoder.hasPending;
    if (
      hasInput ||
      this.#leaderTasks.hasPendingWork ||
      this.#installer.loading ||
      (didApply && this.#hasUnblockedWork())
    )
      this.#wake();
    else this.#leaderTasks.scheduleWake(this.#ports);
    if (Number.isFinite(this.#nextHashMs)) this.#ports.wakeIn(this.#nextHashMs - nowMs);
  }

  /** Whether applying entries may have unblocked proposals, leader tasks or further entries. */
  #hasUnblockedWork(): boolean {
    const waiting = this.#clients.proposals.unsent().length + this.#forwards.queued().length;
    return waiting > 0 || this.#leaderTasks.needsTurn || this.raft.hasCommitted;
  }

  /** The term in which this member is the primary lessor, or undefined (L3). */
  get primaryTerm(): Term | undefined {
    return this.#leaderTasks.primary.term;
  }

  /** Returns a lease's deadline, or 0 if it is unknown. Only the primary knows deadlines. */
  deadlineMsOf(slot: number): number {
    return this.#leaderTasks.primary.deadlineMsOf(slot);
  }

  status(): NodeStatus {
    return getNodeStatus(this, this.#clients.proposals, this.#leaderTasks.primary, this.#backendWriter, this.#clock);
  }

  #wake(): void {
    if (this.#isTurnRequested) return;
    this.#isTurnRequested = true;
    this.#ports.wake();
  }

  #handleInput(input: Input, nowMs: number): void {
    switch (input.type) {
      case 'tick':
        this.#tick(nowMs);
        break;
      case 'message':
        this.#router.receive(input.message, nowMs);
        break;
      case 'linkLost':
        this.raft.reportUnreachable(input.member);
        break;
      case 'propose':
      case 'barrier':
      case 'leaseQuery':
      case 'leaseQueries':
      case 'awaitCompaction':
        this.#clients.submit(input, this.#machine, this.#leaderTasks.isCurrent, nowMs);
        break;
      case 'persisted':
        this.raft.persisted();
        this.health.disk.writeFinished(nowMs);
        break;
      case 'backendWritten':
        this.health.backend.writeFinished(nowMs);
        this.#backendWriter.onWritten(input.appliedIndex, this.#clients.quota.diskLow);
        break;
      case 'snapshotSent':
        this.#backendWriter.onSnapshotSent(input.to, input.index, input.ok);
        if (input.damaged === true) this.corruptionChecker.onBackendCorrupt();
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
        this.#clients.quota.onSpaceReport(input, this.#machine, nowMs);
        break;
      case 'flushBackend':
        this.#backendWriter.waitForIndex(this.#machine.appliedIndex, input.reply);
        break;
      case 'transfer':
        input.reply(this.raft.transferLeader(input.target));
        break;
      case 'stop':
        this.#clients.rejectAll('stopped');
        break;
      default:
        unreachable(input);
    }
  }

  #hashDeferredKeys(nowMs: number): void {
    this.#nextHashMs = this.#applier.hashDeferredKeys(this.#ports) ? nowMs + hashIntervalMs : Number.POSITIVE_INFINITY;
  }

  #tick(nowMs: number): void {
    this.#hashDeferredKeys(nowMs);
    this.health.tick(this.#applier.busy);
    if (++this.#ticks % this.options.ticksPerRaftTick !== 0) return;
    this.raft.tick();
    if (this.health.isCutOff) this.#clients.failWhileCutOff(this.health.cutOffMs, nowMs);
    if (!this.#applier.busy) this.corruptionChecker.tick(this.#machine, nowMs);
    const blockedMs = this.#applier.tick(nowMs);
    if (blockedMs > 0) {
      this.#clients.extendDeadlines(blockedMs);
      this.queue.markBlocked();
    }
    this.#clients.expire(
      nowMs,
      this.raft.leader !== NO_MEMBER,
      this.#leaderTasks.leaderTerm === undefined,
      this.#machine,
    );
  }

  /** Reacts to a change of role, term or leader: demotes the primary and redirects lease queries. */
  #syncLeadership(nowMs: number): void {
    this.#leaseResponder.sendUnavailable(this.#leaderTasks.syncRole(), this.raft.term, nowMs);
    if (this.#leaderTasks.leaderTerm === undefined) this.#forwards.clear();
    if (this.#clients.syncLeader(this.raft, nowMs)) this.#forwards.clear();
  }

  /** Sends the primary's responses, checking role and term immediately before. An entry may be partly applied (L19). */
  #respondToLeaseQueries(nowMs: number): void {
    this.#leaseResponder.sendUnavailable(this.#leaderTasks.syncRole(), this.raft.term, nowMs);
    this.#leaderTasks.appliedTo(this.#machine.appliedIndex);
    this.#leaseResponder.send(this.#leaderTasks.takeResponses(), this.raft.term);
  }

  /** Switches to an installed snapshot (R11). The outcomes of skipped commands are unknown, and watchers continue from their revision. */
  #finishInstall(nowMs: number): void {
    const { machine, index } = this.#installer.finishInstall();
    this.#backendWriter.onSnapshotInstalled(index);
    this.#clients.proposals.onSnapshotInstalled();
    this.#replaceMachine(machine, nowMs);
    this.corruptionChecker.onSnapshotInstalled(machine);
  }

  /** Frees the current state because memory cannot also hold the snapshot. Clients are rejected until it is installed. */
  #dropStateForSnapshot(index: Index, nowMs: number): void {
    if (this.raft.role === 'leader' || index <= this.raft.commit) return;
    this.corruptionChecker.suspend('noLeader');
    this.#replaceMachine(new StateMachine(), nowMs);
  }

  #replaceMachine(machine: StateMachine, nowMs: number): void {
    this.#machine = this.#applier.attach(machine);
    this.#leaseResponder.sendUnavailable(this.#leaderTasks.syncRole(), this.raft.term, nowMs);
    this.#leaderTasks = this.#createLeaderTasks();
    this.watchHub.replaceHistory(machine.history, this.corruptionChecker.suspendReason !== undefined);
  }

  #createLeaderTasks(): LeaderTasks {
    const { options, raft, electionTimeoutMs, leaseHistory } = this;
    return new LeaderTasks(options, raft, this.#machine, electionTimeoutMs, this.#clock, leaseHistory);
  }
}
