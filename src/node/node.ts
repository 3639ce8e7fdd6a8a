/**
 * The node, shared by server, simulator and tests. Every event enters as an `Input`; one turn at a time handles the queue, asks the Raft
 * core what is ready, then sends, writes, applies and answers. Owns a turn's order; every rule has its file. `turn` receives the time.
 */
import { unreachable } from '../base/assert.ts';
import { Prng } from '../base/prng.ts';
import { LessorClock } from '../primary/clock.ts';
import { Raft } from '../raft/raft.ts';
import { Machine } from '../state/machine.ts';
import { type Index, NO_MEMBER, type Term } from '../store/entry.ts';
import { Hub } from '../watch/hub.ts';
import { Agreement } from './agreement.ts';
import { Answers } from './answers.ts';
import { Applier } from './applier.ts';
import { Arrivals } from './arrivals.ts';
import { carryOut } from './carry-out.ts';
import { Clients } from './clients.ts';
import { applyingEntry, type Concerned } from './entry-effects.ts';
import { Forwards } from './forwards.ts';
import { Health } from './health/health.ts';
import { ImageWriter } from './image-writer.ts';
import type { Input } from './input.ts';
import { InputQueue } from './input-queue.ts';
import { Installer } from './installer.ts';
import { LeaderDuties } from './leader-duties.ts';
import { Notes } from './notes.ts';
import type { NodeOptions, NodeRestored } from './options.ts';
import { Pacing } from './pacing.ts';
import type { Ports } from './ports.ts';
import { describeNode, type NodeStatus } from './status.ts';
import { Submission } from './submission.ts';

export class Node {
  readonly options: NodeOptions;
  readonly raft: Raft;
  readonly hub: Hub;
  readonly #ports: Ports;
  readonly #clock = new LessorClock();
  readonly #clients: Clients;
  readonly #forwards = new Forwards();
  readonly #imageWriter: ImageWriter;
  readonly #installer: Installer;
  readonly #submission: Submission;
  readonly #answers: Answers;
  readonly #arrivals: Arrivals;
  readonly #applier: Applier;
  readonly #pacing: Pacing;
  readonly agreement: Agreement;
  readonly health: Health;
  readonly notes = new Notes();
  #duties: LeaderDuties;
  #machine: Machine;
  readonly queue = new InputQueue();
  #awake = false;
  #ticks = 0;

  constructor(options: NodeOptions, restored: NodeRestored, ports: Ports) {
    this.options = options;
    this.#ports = ports;
    const prng = new Prng(options.seed, 'raft');
    const { member, boot } = options;
    this.raft = new Raft({ ...options, id: member, heartbeatTicks: 1, random: () => prng.unit() }, restored.raft);
    this.#pacing = new Pacing(this.raft, ports, options.spareBurst);
    this.#applier = new Applier((entry) => applyingEntry(entry, this.#machine, this.#duties, concerned), options);
    this.#machine = this.#applier.fit(restored.machine);
    this.hub = new Hub(this.#machine.history);
    if (options.steps !== undefined) this.hub.looksPerStep = options.steps.size;
    this.#clients = new Clients(options, this.electionTimeoutMs);
    this.#imageWriter = new ImageWriter(this.raft, ports, this.#machine.appliedIndex, options.logTrailingEntriesMax);
    this.#installer = new Installer(this.raft, ports, Number(BigInt.asUintN(32, options.seed)));
    this.#answers = new Answers(member, boot, this.#clients.leaseQueries, ports.peers);
    this.#submission = new Submission(member, boot, this.raft, ports, options.learnersMax);
    this.agreement = new Agreement(this.raft, ports, this.#clients, this.#imageWriter, options.recount);
    if (restored.raft.needsSnapshot) this.agreement.withhold('noLeader');
    this.#duties = new LeaderDuties(options, this.raft, this.#machine, this.electionTimeoutMs, this.#clock, this.notes);
    this.health = new Health(options, this.raft, ports, this.#clock);
    this.#arrivals = new Arrivals({
      health: this.health,
      raft: this.raft,
      peers: ports.peers,
      clients: this.#clients,
      forwards: this.#forwards,
      agreement: this.agreement,
      duties: () => this.#duties,
      machine: () => this.#machine,
      follow: (nowMs) => this.#followLeadership(nowMs),
    });
    const concerned: Concerned = {
      options,
      clock: this.#clock,
      arrivals: this.#arrivals,
      agreement: this.agreement,
      submission: this.#submission,
      clients: this.#clients,
      hub: this.hub,
    };
  }

  /** The applied state, for reads between turns. An installed snapshot replaces it: do not keep a reference. */
  get machine(): Machine {
    return this.#machine;
  }

  get electionTimeoutMs(): number {
    return this.options.electionTicks * this.options.ticksPerRaftTick * this.options.tickMs;
  }

  /** Queues an input for the next turn. A leader's own sync mostly comes before any follower's, and needs no turn of its own. */
  enqueue(input: Input): void {
    this.queue.push(input);
    if (input.type !== 'persisted' || !this.raft.syncMayWait) this.#wake();
  }

  /** Inputs that wait for a turn, but for a sync of the log that came first: that is no sign of more to come. */
  get queued(): number {
    return this.queue.lengthBehindSync;
  }

  /** Whether clients wait for the log or for other members, or input for a turn: a message may be part of another member's call. */
  get callsWait(): boolean {
    return this.#clients.waiting || this.queue.hasMoreThanTicks;
  }

  /** This member is shutting down, or has no valid state. */
  get refusesClients(): boolean {
    return this.#clients.refusing;
  }

  /** Runs one turn. `monoMs`: this host's monotonic clock, which may freeze but never goes back. */
  turn(monoMs: number): void {
    const { busy } = this.#applier;
    const renewalsWait = busy || this.queue.isHeldUp;
    const nowMs = this.#clock.advance(monoMs, renewalsWait, this.#machine.numbers.get('frozenMs'));
    this.#awake = false;
    this.#arrivals.goOn(nowMs);
    for (const input of busy ? this.queue.takeStateless() : this.queue.take()) this.#take(input, nowMs);
    this.#followLeadership(nowMs);
    this.#duties.promoteSlice();
    this.#clients.askRound(this.raft, this.#duties, nowMs);
    if (busy) this.#submission.submitForRenewals(this.#clients.leaseQueries, this.#duties, nowMs);
    else this.#submit(nowMs);
    const ready = this.#pacing.takeReady(nowMs, !busy);
    if (ready !== undefined) {
      if (ready.write !== undefined) this.health.disk.writeStarted(nowMs);
      carryOut(ready, this.#duties, this.#clients.reads, this.#ports, nowMs);
      if (ready.committed.length > 0) this.#applier.add(ready.committed);
      for (const member of ready.snapshotsWanted) this.#imageWriter.lend(member, this.agreement.mayLend(nowMs));
    }
    this.#applier.run(this.#ports);
    this.#answerLeaseQueries(nowMs);
    if (this.#applier.busy) this.#wake();
    else this.#finish(busy || (ready !== undefined && ready.committed.length > 0), nowMs);
  }

  /** Proposes what clients want, or sends it to the leader. */
  #submit(nowMs: number): void {
    const { leading } = this.#duties;
    if (leading === undefined) this.#submission.forward(this.#clients.proposals, this.#clients.leaseQueries, nowMs);
    else this.#submission.propose(leading, this.#forwards, this.#clients.proposals, this.#duties, nowMs);
    this.#submission.changes.turn(this.#machine, this.#clients.proposals);
    // Before the next log write starts: under a steady stream of appends, one is always outstanding afterwards.
    this.#installer.proceed(this.#imageWriter.writing);
  }

  /** Every entry begun is applied: answers, writes the image, and plans the next turn. `applied`: there was one. */
  #finish(applied: boolean, nowMs: number): void {
    this.#clients.applied(this.#machine, this.#imageWriter.imageIndex);
    this.#submission.answered(this.#forwards, this.#clients.proposals, nowMs);
    if (!this.#installer.installing) this.#imageWriter.flush(this.#machine, nowMs, this.#clients.space.diskLow);
    if (this.#imageWriter.writing) this.health.backend.writeStarted(nowMs);
    const hasInput = this.queue.length > 0 || this.#arrivals.entryCheck.waits;
    if (hasInput || this.#duties.pressed || this.#installer.loading || (applied && this.#mayGoOn())) this.#wake();
    else this.#duties.sleep(this.#ports);
  }

  /** Whether applied entries may have made room, or allow new decisions. */
  #mayGoOn(): boolean {
    const waiting = this.#clients.proposals.held().length + this.#forwards.queued().length;
    return waiting > 0 || this.#duties.wantsTurn || this.raft.hasCommitted;
  }

  /** The term in which this member is on duty as primary; undefined if it is not (L3). */
  get dutyTerm(): Term | undefined {
    return this.#duties.primary.term;
  }

  /** When a lease ends; 0 if this member does not know, as only the primary does. */
  deadlineMsOf(slot: number): number {
    return this.#duties.primary.deadlineMsOf(slot);
  }

  status(): NodeStatus {
    return describeNode(this, this.#clients.proposals, this.#duties.primary, this.#imageWriter, this.#clock);
  }

  #wake(): void {
    if (this.#awake) return;
    this.#awake = true;
    this.#ports.wake();
  }

  #take(input: Input, nowMs: number): void {
    switch (input.type) {
      case 'tick':
        this.#tick(nowMs);
        break;
      case 'message':
        this.#arrivals.receive(input.message, nowMs);
        break;
      case 'linkLost':
        this.raft.linkLost(input.member);
        break;
      case 'propose':
      case 'barrier':
      case 'question':
      case 'leaseQueries':
      case 'swept':
        this.#clients.take(input, this.#machine, this.#duties.isCurrent, nowMs);
        break;
      case 'persisted':
        this.raft.persisted();
        this.health.disk.writeFinished(nowMs);
        break;
      case 'imageWritten':
        this.health.backend.writeFinished(nowMs);
        this.#imageWriter.imageWritten(input.appliedIndex, this.#clients.space.diskLow);
        break;
      case 'snapshotSent':
        this.#imageWriter.sent(input.to, input.index, input.ok);
        if (input.damaged === true) this.agreement.imageDamaged();
        break;
      case 'snapshotStaged':
        if (input.crowded === true) this.#makeRoom(input.head.meta.index, nowMs);
        this.#installer.staged(input.head, input.records);
        break;
      case 'snapshotRead':
        // It only causes this turn, in which the installer goes on.
        break;
      case 'snapshotInstalled':
        this.#installed(nowMs);
        break;
      case 'diskSpace':
        this.#clients.space.measured(input, this.#machine, nowMs);
        break;
      case 'flushImage':
        this.#imageWriter.want(this.#machine.appliedIndex, input.reply);
        break;
      case 'transfer':
        input.reply(this.raft.transfer(input.target));
        break;
      case 'stop':
        this.#clients.refuse('stopped');
        break;
      default:
        unreachable(input);
    }
  }

  #tick(nowMs: number): void {
    this.#applier.settle(this.#ports);
    this.health.tick(this.#applier.busy);
    if (++this.#ticks % this.options.ticksPerRaftTick !== 0) return;
    this.raft.tick();
    if (this.health.isCutOff) this.#clients.abandon(this.health.cutOffMs, nowMs);
    if (!this.#applier.busy) this.agreement.tick(this.#machine, nowMs);
    const longMs = this.#applier.tick(nowMs);
    if (longMs > 0) {
      this.#clients.postpone(longMs);
      this.queue.heldUp();
    }
    this.#clients.expire(nowMs, this.raft.leader !== NO_MEMBER, this.#duties.leading === undefined, this.#machine);
  }

  /** Adjusts duties to the current role, term and leader, and redirects queries sent to another leader. */
  #followLeadership(nowMs: number): void {
    this.#answers.unavailable(this.#duties.follow(), this.raft.term, nowMs);
    if (this.#duties.leading === undefined) this.#forwards.clear();
    if (this.#clients.follow(this.raft, nowMs)) this.#forwards.clear();
  }

  /** Sends all replies possible in this step, with role and term read in the same step. An entry may be applied in part (L19). */
  #answerLeaseQueries(nowMs: number): void {
    this.#answers.unavailable(this.#duties.follow(), this.raft.term, nowMs);
    this.#duties.applied(this.#machine.appliedIndex);
    this.#answers.send(this.#duties.takeAnswers(), this.raft.term);
  }

  /** A snapshot replaced our state (R11): outcomes of skipped commands are unknown, watchers continue from their revision. */
  #installed(nowMs: number): void {
    const { machine, index } = this.#installer.installed();
    this.#imageWriter.installed(index);
    this.#clients.proposals.skipped();
    this.#takeOver(machine, nowMs);
    this.agreement.installed(machine);
  }

  /** Memory cannot hold our state and the received one: drops ours, and serves no client until the other is installed. */
  #makeRoom(index: Index, nowMs: number): void {
    if (this.raft.role === 'leader' || index <= this.raft.commit) return;
    this.agreement.withhold('noLeader');
    this.#takeOver(new Machine(), nowMs);
  }

  #takeOver(machine: Machine, nowMs: number): void {
    this.#machine = this.#applier.fit(machine);
    this.#answers.unavailable(this.#duties.follow(), this.raft.term, nowMs);
    this.#duties = new LeaderDuties(this.options, this.raft, machine, this.electionTimeoutMs, this.#clock, this.notes);
    this.hub.replaceHistory(machine.history, this.agreement.withheld !== undefined);
  }
}
