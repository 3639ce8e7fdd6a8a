/**
 * A simulated member process that runs the real `Node`. It starts, runs turns, pauses, and crashes at chosen points.
 * `SimDisks` simulates its storage, and `Network` its links.
 */

import { Prng } from '../../../src/base/prng.ts';
import type { Input } from '../../../src/core/node/input.ts';
import { Node } from '../../../src/core/node/node.ts';
import type { PeerMessage } from '../../../src/core/node/peer-message.ts';
import type { Index, MemberId, WriteGroup } from '../../../src/core/raft/entry.ts';
import { startUnixUs } from '../fault-plan/generate-faults.ts';
import type { FaultKind } from '../faults/kinds.ts';
import type { DurableLog, ObservedMember } from '../observer.ts';
import type { Simulation } from '../simulation.ts';
import { Violation } from '../violation.ts';
import { Clock } from './clock.ts';
import { SimDisks } from './disks.ts';
import { Failpoints } from './failpoints.ts';
import { MessageRateCheck } from './message-rate.ts';
import { ProcessPause, type ResumeOrder } from './pause.ts';
import { checkLogTruncated, createPorts } from './ports.ts';
import { asHost, type Host } from './virtual-globals.ts';

export class SimMember implements ObservedMember {
  readonly id: MemberId;
  /** 0-based. */
  readonly index: number;
  readonly name: string;
  readonly sim: Simulation;
  readonly clock: Clock;
  readonly disks: SimDisks;
  /** The random stream for this process's small delays. */
  readonly prng: Prng;
  /** The random stream for server-chosen lease IDs. */
  readonly ids: Prng;
  readonly host: Host;
  readonly failpoints = new Failpoints();
  node: Node | undefined;
  /** The number of starts. Unlike the boot in IDENTITY, it is not reused after a directory rollback. */
  boot = 0;
  /** The contents of IDENTITY, indexed by `boot`. */
  readonly bootNumbers: number[] = [0];
  readonly bootTokens: number[] = [0];
  readonly earlierTokens: (readonly bigint[])[] = [[]];
  isUnrecoverable = false;
  /** Whether the member has joined the cluster and created its data directory. */
  hasJoined: boolean;
  isRemoved = false;
  /** The index in `joiningSteps` at which its first start crashes. */
  joinCrashStep: number | undefined;
  /** Whether it stays down during the liveness phase. */
  staysDown = false;
  /** Whether its disk may have damage that it has not yet detected or repaired. */
  mayBeCorrupt = false;
  /** Whether its last write group was corrupted, which is indistinguishable from a torn write. */
  mayLoseLastGroup = false;
  backendLost = false;
  isMemoryCorrupt = false;
  /** Whether its directory was rolled back. It runs until a peer rejects it. */
  isRolledBack = false;
  readonly messageRate: MessageRateCheck;
  /** The number of client calls that the node has not responded to. */
  pendingReplies = 0;
  crashes = 0;
  installs = 0;
  /** The number of outgoing snapshots whose end has not been reported to the node. */
  snapshotsInFlight = 0;
  /** The index of the last backend write, if no snapshot was being sent then. The log must be truncated up to it. */
  expectedTruncation: Index | undefined;
  /** Set during a turn in which the process crashes. Its output is dropped. */
  isCrashing = false;
  /** No sync completes before this time. */
  diskStalledUntilMs = 0;
  /** Syncs take up to this much longer. */
  diskSlowMs = 0;
  /** The time between two steps of the applier, or 0 for no delay. */
  applyStepMs = 0;
  #lastStepMs = 0;
  diskSlowMinMs = 0;
  #arrived: (PeerMessage | Extract<Input, { type: 'linkLost' }>)[] = [];
  readonly #pause: ProcessPause;
  #tickDue = false;
  #turnDue = false;
  #timerSet = false;

  constructor(sim: Simulation, index: number, initial: WriteGroup) {
    this.sim = sim;
    this.index = index;
    this.id = BigInt(index + 1);
    this.name = `n${index + 1}`;
    const { seed, noise, members, voters = members } = sim.plan;
    this.hasJoined = index < voters;
    this.clock = new Clock(new Prng(seed, `clock ${this.name}`), noise);
    this.messageRate = new MessageRateCheck(noise);
    this.#pause = new ProcessPause(this.clock);
    this.prng = new Prng(seed, `member ${this.name}`);
    this.ids = new Prng(seed, `ids ${this.name}`);
    this.disks = new SimDisks(seed, index, members, initial, noise.segmentBytes);
    this.host = {
      random: new Prng(seed, `chance ${this.name}`),
      monoMs: () => this.clock.monoMs(sim.timeline.nowMs),
      wallMs: () => this.clock.wallMs(sim.timeline.nowMs),
      after: (ms, step) => {
        const { boot } = this;
        sim.timeline.after(this.clock.toSimMs(ms), () => {
          if (this.boot === boot && this.node !== undefined) this.post(step);
        });
      },
    };
  }

  get durable(): DurableLog {
    return this.disks.durable;
  }

  get nowMs(): number {
    return this.sim.timeline.nowMs;
  }
  get monoMs(): number {
    return this.host.monoMs();
  }

  get up(): boolean {
    return this.node !== undefined;
  }

  /** Whether its stored data is missing or unreliable. */
  get damaged(): boolean {
    return this.isUnrecoverable || this.mayBeCorrupt || this.backendLost || this.isRolledBack;
  }

  get paused(): boolean {
    return this.#pause.isPaused;
  }

  /**
   * Starts the process if it is down and allowed to run. A directory that cannot be opened makes the member
   * unrecoverable.
   */
  start(): void {
    if (this.node !== undefined || this.isUnrecoverable || this.staysDown || !this.hasJoined || this.isRemoved) return;
    if (this.disks.isDeleted && !this.sim.mayStartEmpty(this)) return;
    const opened = this.disks.open();
    if (opened.type === 'refused') {
      if (!this.mayBeCorrupt) {
        throw new Violation('S1', `${this.name} refuses to start, and nothing had damaged its disk: ${opened.reason}`);
      }
      this.markUnrecoverable(opened.reason);
      return;
    }
    if (opened.missing !== undefined && !this.mayLoseLastGroup) {
      throw new Violation('R13', `${this.name} starts although its log is damaged: ${opened.missing}`);
    }
    if (opened.backendDamage !== undefined && !this.mayBeCorrupt && !this.backendLost) {
      throw new Violation('D3', `the undamaged backend of ${this.name} was discarded: ${opened.backendDamage}`);
    }
    this.mayLoseLastGroup = false;
    this.boot++;
    this.bootNumbers.push(opened.boot);
    this.bootTokens.push(this.disks.token);
    this.earlierTokens.push(this.disks.earlierTokens);
    this.mayBeCorrupt = false;
    this.isMemoryCorrupt = false;
    this.backendLost = opened.raft.needsSnapshot;
    this.pendingReplies = 0;
    this.snapshotsInFlight = 0;
    this.expectedTruncation = undefined;
    const { sim } = this;
    const { boot } = this;
    const stepPrng = new Prng(sim.plan.seed, `steps ${this.name} ${boot}`);
    this.node = new Node(
      {
        member: this.id,
        boot: opened.boot,
        tickMs: sim.tickMs,
        ticksPerRaftTick: sim.ticksPerRaftTick,
        electionTicks: sim.electionTicks,
        seed: new Prng(sim.plan.seed, `node ${this.name} ${boot}`).uint64(),
        quotaBytes: sim.quotaBytes,
        limitsHistory: sim.limitsHistory,
        logTrailingEntriesMax: sim.plan.noise.logTailEntriesMax,
        appendBytesMax: sim.plan.noise.appendBytesMax,
        // Half of the runs detect bit flips by recomputing the digest, and the others by comparing it with peers.
        ...(sim.plan.seed % 2n === 0n ? { memoryCheck: { intervalMs: 2_000, versionsMax: 10 } } : {}),
        // Half of the runs apply commands and serve reads in the smallest possible steps.
        ...((sim.plan.seed >> 1n) % 2n === 0n || sim.plan.faults.some(({ kind }) => kind === 'slowApply')
          ? { steps: { size: 1 + stepPrng.below(3), perTurn: () => this.#stepsPerTurn(stepPrng) } }
          : {}),
        // In runs with large revisions, every leader moves up to the true time. The hosts' clocks are days apart.
        ...(sim.plan.faults.some(({ kind }) => kind === 'bump')
          ? {
              wallMs: () => startUnixUs / 1_000 + sim.timeline.nowMs,
              revisions: { startsAtClock: false, isCopy: () => false },
            }
          : {}),
        observe: (entry, commands) => sim.applied(entry, commands, this),
      },
      { raft: opened.raft, machine: opened.machine },
      createPorts(this, boot),
    );
    sim.trace?.(this.index, `starts, boot ${opened.boot}, applied ${opened.machine.appliedIndex}`);
    sim.observer.booted(this);
    sim.observer.restored(this);
    this.#scheduleTick(boot);
  }

  #stepsPerTurn(stepPrng: Prng): number {
    if (this.applyStepMs === 0) return 1 + stepPrng.below(4);
    if (this.nowMs < this.#lastStepMs + this.applyStepMs) return 0;
    this.#lastStepMs = this.nowMs;
    return 1;
  }

  /** Crashes the process and its host. Unsynced data may be lost. */
  crash(): void {
    if (this.node === undefined) return;
    const { sim } = this;
    this.crashes++;
    sim.timeline.mix(0x100 + this.index);
    sim.trace?.(this.index, 'crashes');
    this.node = undefined;
    this.isCrashing = false;
    this.#arrived = [];
    this.failpoints.clear();
    this.#pause.end(this.nowMs);
    this.#turnDue = false;
    this.#tickDue = false;
    this.#timerSet = false;
    this.disks.crash();
    sim.observer.crashed(this);
    sim.onMemberDown(this);
  }

  /** Stops the member permanently. */
  markUnrecoverable(reason: string): void {
    this.sim.trace?.(this.index, `is unrecoverable: ${reason}`);
    this.crash();
    this.isUnrecoverable = true;
  }

  /** Creates the directory of a newly added member, which allows it to start. */
  initDirectory(membership: Uint8Array): void {
    this.hasJoined = true;
    this.disks.join(membership);
  }

  /** Crashes the member and deletes its directory. It then tries to join again. */
  loseDirectory(): void {
    this.crash();
    this.hasJoined = false;
    this.disks.join(this.disks.fallbackMembership);
    this.sim.membership?.scheduleJoin(this);
  }

  /** Stops a member that has learned of its removal. */
  leave(): void {
    this.sim.trace?.(this.index, 'was removed');
    this.isRemoved = true;
    this.sim.timeline.after(0, () => this.crash());
  }

  /** Crashes the member and starts it again after `downMs`. */
  restart(downMs: number): void {
    if (this.node === undefined) return;
    this.crash();
    this.sim.timeline.after(downMs, () => this.start());
  }

  /** Pauses the process. If `frozen`, its clock stops too, as on a suspended machine. */
  pause(durationMs: number, frozen: boolean, order: ResumeOrder = 1): void {
    if (this.node === undefined) return;
    const { timeline } = this.sim;
    this.#pause.begin(timeline.nowMs, durationMs, frozen, order);
    const { boot } = this;
    timeline.after(durationMs, () => {
      if (this.boot === boot && this.#pause.isOver(timeline.nowMs)) this.resume();
    });
  }

  resume(): void {
    if (!this.paused) return;
    const { boot } = this;
    const { held, order } = this.#pause.end(this.nowMs);
    const ticked = this.#tickDue;
    this.#tickDue = false;
    if (ticked && order !== 2) this.node?.enqueue({ type: 'tick' });
    if ((ticked || this.#turnDue) && order === 0) this.#runTurn();
    for (const step of held) if (this.node !== undefined && this.boot === boot) step();
    if (this.node === undefined || this.boot !== boot) return;
    if (ticked && order === 2) this.node.enqueue({ type: 'tick' });
    if (this.#turnDue) this.#runTurn();
    if (ticked) this.#scheduleTick(boot);
  }

  /** Runs `step` in the process: now, after the current pause, or never if the process is down. */
  post(step: () => void): void {
    if (this.node === undefined) return;
    if (this.paused) this.#pause.hold(step);
    else step();
  }

  enqueue(input: Input): void {
    if (this.node === undefined) return;
    if (this.paused) this.#pause.hold(() => this.enqueue(input));
    else {
      if (input.type === 'linkLost') this.#arrived.push(input);
      this.node.enqueue(input);
    }
  }

  receive(message: PeerMessage): void {
    if (this.node === undefined) return;
    if (this.paused) this.#pause.hold(() => this.receive(message));
    else {
      this.#arrived.push(message);
      this.node.enqueue({ type: 'message', message });
    }
  }

  /** Runs `step` after `delayMs` if this boot is still running. Pauses do not delay it, because disk I/O continues. */
  later(boot: number, delayMs: number, step: () => void): void {
    this.sim.timeline.after(delayMs, () => {
      if (this.node !== undefined && this.boot === boot) step();
    });
  }

  /** The node's wake port. */
  wake(boot: number): void {
    this.later(boot, this.prng.unit() * (this.applyStepMs === 0 ? 0.1 : 10), () => {
      if (this.paused) this.#turnDue = true;
      else this.#runTurn();
    });
  }

  /** The node's timer port. Like ticks, it follows the member's own clock. */
  wakeIn(boot: number, delayMs: number): void {
    if (this.#timerSet) return;
    this.#timerSet = true;
    // Round up as Node's timers do. A fraction of a millisecond might not advance the clock, and the turn would repeat
    // forever.
    this.later(boot, this.clock.toSimMs(Math.max(1, Math.ceil(delayMs))), () => {
      this.#timerSet = false;
      if (this.paused) this.#turnDue = true;
      else this.#runTurn();
    });
  }

  #runTurn(): void {
    const { node, sim } = this;
    this.#turnDue = false;
    if (node === undefined || this.hitFailpoint('crashBeforeTurn')) return;
    if (this.failpoints.shouldFire('crashInTurn', this.nowMs)) this.isCrashing = true;
    const arrived = this.#arrived;
    if (arrived.length > 0) this.#arrived = [];
    const afterTurn = arrived.map((each) =>
      each.type === 'linkLost' ? sim.observer.linkLost(each.member, this) : sim.observer.beforeMessage(each, this),
    );
    const { machine } = node;
    asHost(this.host, () => node.turn(this.host.monoMs()));
    if (node.machine !== machine) {
      this.isMemoryCorrupt = false;
      sim.observer.restored(this);
    }
    for (const after of afterTurn) after?.();
    sim.observer.afterTurn(this);
    checkLogTruncated(this);
    if (this.isCrashing) {
      this.isCrashing = false;
      this.failpoints.fire('crashInTurn');
    } else this.hitFailpoint('crashAfterTurn');
  }

  #scheduleTick(boot: number): void {
    this.later(boot, this.clock.toSimMs(this.sim.tickMs), () => {
      if (this.paused) {
        this.#tickDue = true;
        return;
      }
      this.messageRate.onTick(this.name);
      this.node?.enqueue({ type: 'tick' });
      this.#scheduleTick(boot);
    });
  }

  /** Calls `action` at the `nth` matching event from now, if that occurs within `withinMs`. */
  armFailpoint(point: FaultKind, nth: number, withinMs: number, action: () => void): void {
    if (this.node !== undefined) this.failpoints.arm(point, nth, this.nowMs + withinMs, action);
  }

  /** Reports an event, and returns whether it triggered a failpoint. */
  hitFailpoint(point: FaultKind): boolean {
    return this.failpoints.hit(point, this.nowMs);
  }
}
