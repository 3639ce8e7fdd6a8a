/**
 * Bounds the work in flight and shares it fairly (docs/internals/api.md#fair-admission). A *task* is a request with an
 * estimated cost in microseconds of CPU time, and a *flow* has the tasks of one connection. A task starts in one of
 * three ways, and then holds a `Permit` until it ends:
 *
 * 1. If its flow has little in flight, it *bypasses* the queue. A light connection thus never waits for a heavy one.
 * 2. If no task waits and there is room in the *window*, the bound on the total cost in flight, it starts at once.
 * 3. Otherwise it waits in its flow, which is then *backlogged*. As the window gets room, those flows take turns by
 *    deficit round robin: each turn gives a flow some credit, and each task that it starts costs credit.
 * Invariants: V3 (every call ends), V6 (pending work is bounded).
 */
import { type Linked, LinkedQueue } from '../../../base/collections/linked-queue.ts';
import type { TaskOutcome } from '../call-context.ts';
import type { HostClock, HostTimer } from '../host-clock.ts';
import { UnavailableError } from '../wire/errors.ts';
import { AdaptiveWindow, type WindowSizes } from './adaptive-window.ts';

/** The credit that each `Flow.owner` gets in each pass of the round robin. */
const quantumUs = 500;
/** The flows with work in flight get equal shares of this much work that bypasses the window. */
const bypassTotalUs = 1_000;
/** A flow with nothing in flight may always start one task of up to this cost. */
const smallTaskUs = 100;
/** The most work that enters the window in one iteration of the event loop. */
const iterationUsMax = 5_000;
const stallCheckMs = 500;

/** Exactly one of its methods is called, once. Neither may throw. */
export interface Task {
  start(permit: Permit, waitedMs: number): void;
  /** Not needed in a queue without a timeout. */
  timedOut?(): void;
}

export interface FairQueueOptions {
  readonly clock: HostClock;
  readonly window: WindowSizes;
  /** The queue is *stalled* while no task succeeds. A task times out after it has waited this long in that state. */
  readonly stallTimeoutMs: number;
  /** Whether the member is applying a long command, which does not count as a stall. */
  readonly isApplying: () => boolean;
  /** The minimum size of the window during a long command, so that other tasks can overtake those that wait for it. */
  readonly windowWhileApplyingUs?: number;
}

/** The state of one connection in one `FairQueue`. The queue maintains these fields. */
export class Flow implements Linked<Flow> {
  prevInQueue: Flow | undefined;
  nextInQueue: Flow | undefined;
  /** The authenticated user, whose flows together get one share. Without a user, each flow has its own owner. */
  readonly owner: object;
  readonly waiting = new LinkedQueue<Permit>();
  waitingCount = 0;
  inFlightUs = 0;
  /** The flow starts tasks while this is positive. A task may cost more than is left, which leaves a debt. */
  creditUs = 0;
  /** The longest wait of a task, for the client metrics. `Client.resetActivity` resets it every few seconds. */
  longestWaitMs = 0;

  constructor(owner: object = {}) {
    this.owner = owner;
  }

  get isIdle(): boolean {
    return this.waitingCount === 0 && this.inFlightUs === 0;
  }
}

/** Represents a task while it is queued or in flight. */
export class Permit implements Linked<Permit> {
  prevInQueue: Permit | undefined;
  nextInQueue: Permit | undefined;
  readonly flow: Flow;
  readonly costUs: number;
  readonly task: Task;
  queuedAtMs = 0;
  /** Identifies the task in the `AdaptiveWindow`; undefined if the task bypassed the window. */
  sequence: number | undefined;
  #onRelease: ((permit: Permit, outcome: TaskOutcome) => void) | undefined;

  constructor(flow: Flow, costUs: number, task: Task, onRelease: (permit: Permit, outcome: TaskOutcome) => void) {
    this.flow = flow;
    this.costUs = costUs;
    this.task = task;
    this.#onRelease = onRelease;
  }

  /** Only the first call counts. Starts no task synchronously, so it is safe to call from the Raft loop. */
  release(outcome: TaskOutcome): void {
    this.#onRelease?.(this, outcome);
    this.#onRelease = undefined;
  }
}

export class FairQueue {
  readonly #options: FairQueueOptions;
  readonly #window: AdaptiveWindow;
  /** Flows with waiting tasks, in the order in which they are served, and their number by owner. */
  readonly #backlogged = new LinkedQueue<Flow>();
  readonly #backloggedByOwner = new Map<object, number>();
  /** Backlogged flows whose last task in flight has finished since the last dispatch. They may bypass again. */
  readonly #drained: Flow[] = [];
  /** Flows with work in flight. */
  #activeFlows = 0;
  /** The work admitted in this iteration of the event loop. `#admit` schedules the `#dispatch` that resets it. */
  #iterationUs = 0;
  #isScheduled = false;
  #stallTimer: HostTimer | undefined;
  /** How long tasks have been queued without any task succeeding. */
  #stalledMs = 0;
  #waitingCount = 0;

  constructor(options: FairQueueOptions) {
    this.#options = options;
    this.#window = new AdaptiveWindow(options.clock, options.window);
  }

  get waitingCount(): number {
    return this.#waitingCount;
  }

  /**
   * Starts the task now or later. `costUs` is its estimated CPU time, a positive integer. Returns whether it has
   * started.
   */
  submit(flow: Flow, costUs: number, task: Task): boolean {
    const permit = new Permit(flow, costUs, task, this.#release);
    if (flow.waitingCount === 0 && this.#mayBypass(permit)) this.#start(permit, 0);
    else if (this.#backlogged.isEmpty && this.#hasCapacity()) this.#admit(permit, 0);
    else {
      this.#enqueue(permit);
      return false;
    }
    return true;
  }

  /** Like `submit`, for work that holds its permit until it settles. */
  async run<T>(flow: Flow, costUs: number, work: () => Promise<T>): Promise<T> {
    const permit = await new Promise<Permit>((start, reject) => {
      this.submit(flow, costUs, { start, timedOut: () => reject(new UnavailableError('timedOut')) });
    });
    try {
      const result = await work();
      permit.release('succeeded');
      return result;
    } catch (error) {
      permit.release('failed');
      throw error;
    }
  }

  /** Whether the flow stays within its share of `bypassTotalUs`. An idle flow is not counted as active yet. */
  #mayBypass({ flow: { inFlightUs }, costUs }: Permit): boolean {
    if (inFlightUs > 0) return (inFlightUs + costUs) * this.#activeFlows <= bypassTotalUs;
    return costUs <= smallTaskUs || costUs * (this.#activeFlows + 1) <= bypassTotalUs;
  }

  #hasCapacity(): boolean {
    const { isApplying, windowWhileApplyingUs = 0 } = this.#options;
    if (this.#iterationUs >= iterationUsMax) return false;
    return !this.#window.isFull || (this.#window.inFlightUs < windowWhileApplyingUs && isApplying());
  }

  #admit(permit: Permit, waitedMs: number): void {
    permit.sequence = this.#window.add(permit.costUs);
    this.#iterationUs += permit.costUs;
    this.#schedule();
    this.#start(permit, waitedMs);
  }

  #start(permit: Permit, waitedMs: number): void {
    if (permit.flow.inFlightUs === 0) this.#activeFlows++;
    permit.flow.inFlightUs += permit.costUs;
    permit.task.start(permit, waitedMs);
  }

  readonly #release = ({ flow, costUs, sequence }: Permit, outcome: TaskOutcome): void => {
    flow.inFlightUs -= costUs;
    if (flow.inFlightUs === 0) this.#activeFlows--;
    if (outcome === 'succeeded') this.#stalledMs = 0;
    if (flow.inFlightUs === 0 && flow.waitingCount > 0) this.#drained.push(flow);
    if (sequence !== undefined) this.#window.remove(costUs, sequence);
    if (!this.#backlogged.isEmpty) this.#schedule();
  };

  #enqueue(permit: Permit): void {
    const { flow } = permit;
    const { clock } = this.#options;
    permit.queuedAtMs = clock.nowMs();
    flow.waiting.add(permit);
    this.#waitingCount++;
    flow.waitingCount++;
    if (flow.waitingCount > 1) return;
    // The flow has just become backlogged. It loses any saved credit, but keeps its debt. Without debt, the credit of 1
    // lets it start one task at its first turn.
    flow.creditUs = Math.min(flow.creditUs, 0) + 1;
    this.#backlogged.add(flow);
    this.#backloggedByOwner.set(flow.owner, this.#countOwnerFlows(flow) + 1);
    this.#stallTimer ??= clock.every(stallCheckMs, () => this.#checkStall());
  }

  #dequeue(flow: Flow, nowMs: number): Permit {
    const permit = flow.waiting.take() as Permit;
    flow.longestWaitMs = Math.max(flow.longestWaitMs, nowMs - permit.queuedAtMs);
    this.#waitingCount--;
    if (--flow.waitingCount > 0) return permit;
    this.#backlogged.remove(flow);
    if (this.#countOwnerFlows(flow) === 1) this.#backloggedByOwner.delete(flow.owner);
    else this.#backloggedByOwner.set(flow.owner, this.#countOwnerFlows(flow) - 1);
    return permit;
  }

  /** Returns the number of backlogged flows with the same owner. */
  #countOwnerFlows({ owner }: Flow): number {
    return this.#backloggedByOwner.get(owner) ?? 0;
  }

  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    setImmediate(() => this.#dispatch());
  }

  #dispatch(): void {
    this.#isScheduled = false;
    this.#iterationUs = 0;
    const nowMs = this.#options.clock.nowMs();
    this.#fillWindow(nowMs);
    for (const flow of this.#drained.splice(0)) {
      while (flow.waiting.first !== undefined && this.#mayBypass(flow.waiting.first)) {
        const permit = this.#dequeue(flow, nowMs);
        this.#start(permit, nowMs - permit.queuedAtMs);
      }
    }
  }

  /** The first flow starts tasks while it has credit. It then gets its share of new credit, and goes to the end. */
  #fillWindow(nowMs: number): void {
    for (let flow = this.#backlogged.first; flow !== undefined && this.#hasCapacity(); flow = this.#backlogged.first) {
      if (flow.creditUs > 0) {
        const permit = this.#dequeue(flow, nowMs);
        flow.creditUs -= permit.costUs;
        this.#admit(permit, nowMs - permit.queuedAtMs);
      } else {
        flow.creditUs += quantumUs / this.#countOwnerFlows(flow);
        this.#backlogged.remove(flow);
        this.#backlogged.add(flow);
      }
    }
  }

  /**
   * Times out queued tasks when nothing succeeds (V3). Without a quorum, the tasks in the window would otherwise have
   * to time out before the queued tasks could even start.
   */
  #checkStall(): void {
    const { clock, stallTimeoutMs, isApplying } = this.#options;
    if (this.#backlogged.isEmpty) {
      this.#stallTimer?.cancel();
      this.#stallTimer = undefined;
    }
    // A long command may have begun, which enlarges the window.
    if (this.#hasCapacity()) this.#schedule();
    this.#stalledMs = isApplying() ? 0 : this.#stalledMs + stallCheckMs;
    if (this.#stalledMs < stallTimeoutMs) return;
    const nowMs = clock.nowMs();
    for (const flow of this.#backlogged.toArray()) {
      while (nowMs - (flow.waiting.first?.queuedAtMs ?? nowMs) >= stallTimeoutMs) {
        this.#dequeue(flow, nowMs).task.timedOut?.();
      }
    }
  }
}
