/**
 * Shares one time budget per event loop iteration among all work that must yield, so that such work cannot delay
 * heartbeats and renewals for long. A member has one scheduler. See docs/internals/scheduling.md.
 *
 * The budget is `stepsMsMax`, and starts when it is first needed in an iteration. A task runs at once while time is
 * left, and otherwise waits in the queue of its priority. At the next iteration, the priorities share the new budget,
 * and within each the clients take turns.
 */
import { type Linked, LinkedQueue } from '../base/collections/linked-queue.ts';
import { stepsMsMax } from '../base/steps.ts';

/** In the order in which they run. They are for watch events, responses, the rest of large ones, and all other work. */
const priorities = ['watch', 'request', 'bulk', 'background'] as const;
export type Priority = (typeof priorities)[number];

/** The kinds of work that use `pauseInOrder`. Each has its own order. */
type PauseGroup = 'handshakes' | 'watchRequests' | 'metrics';

/** Up to this many tasks of a client run in a row, so that their responses share a socket write. */
const tasksInRowMax = 8;

interface Task extends Linked<Task> {
  run(): void;
}

/** Waiting tasks by client. The first client is next. */
type Queue = Map<string, LinkedQueue<Task>>;

export class Scheduler {
  readonly #nowMs: () => number;
  readonly #defer: (callback: () => void) => void;
  /** By group of `pauseInOrder`. Resolves when the last caller has done its work. */
  readonly #lastPauses = new Map<PauseGroup, Promise<void>>();
  readonly #queues: Readonly<Record<Priority, Queue>> = {
    watch: new Map(),
    request: new Map(),
    bulk: new Map(),
    background: new Map(),
  };
  /**
   * When the time for tasks ends. It is set exactly while `#nextIteration` is scheduled.
   * - Undefined: the budget has not started, and no task is waiting.
   * - During `#nextIteration`: the end of the running priority's share. The last share ends with the budget.
   * - Otherwise: the end of the budget.
   */
  #endMs: number | undefined;

  /** `defer` runs its callback in the next iteration. */
  constructor(
    nowMs: () => number = () => performance.now(),
    defer: (callback: () => void) => void = (callback) => setImmediate(callback),
  ) {
    this.#defer = defer;
    this.#nowMs = nowMs;
  }

  /**
   * Starts this iteration's budget, unless it has started, and returns the time at which it ends. Work that cannot wait
   * calls this so that its time counts: before the work, or after it with its duration. A budget that had started needs
   * no `spentMs`, because the work has already brought its end nearer.
   */
  startBudget(spentMs = 0): number {
    if (this.#endMs === undefined) {
      this.#endMs = this.#nowMs() - spentMs + stepsMsMax;
      this.#defer(this.#nextIteration);
    }
    return this.#endMs;
  }

  /** Whether work that can wait should wait for a later iteration. This starts the budget if necessary. */
  isSpent(): boolean {
    return this.startBudget() <= this.#nowMs();
  }

  /**
   * Runs `task` synchronously if the budget allows it and no task of its priority is waiting, and otherwise in a later
   * iteration. A `bulk` task always waits, because one large response would otherwise fill every iteration. Clients
   * take turns, and the tasks of one client and priority run in order.
   */
  run<T>(priority: Priority, task: () => T | Promise<T>, client = ''): Promise<T> {
    return new Promise((resolve, reject) => {
      const run = (): void => {
        try {
          resolve(task());
        } catch (error) {
          reject(error);
        }
      };
      const queue = this.#queues[priority];
      // Even a task that must wait needs this call, which schedules the iteration that will run it.
      const hasTime = !this.isSpent();
      if (hasTime && queue.size === 0 && priority !== 'bulk') return run();
      const tasks = queue.get(client) ?? new LinkedQueue<Task>();
      queue.set(client, tasks);
      tasks.add({ run });
    });
  }

  /** Like `run`, but a microtask later. Use it during a turn of the node, whose state a task must not read midway. */
  async runSoon(priority: Priority, task: () => void, client?: string): Promise<void> {
    await undefined;
    await this.run(priority, task, client);
  }

  /** Runs the first step synchronously, on the state that the caller has seen, and the others as tasks. */
  async runSteps<T>(priority: Priority, steps: Iterator<unknown, T>, client?: string): Promise<T> {
    let step = steps.next();
    const advance = (): void => {
      do step = steps.next();
      while (step.done !== true && !this.isSpent());
    };
    while (step.done !== true) await this.run(priority, advance, client);
    return step.value;
  }

  /** Resolves when an async function that does background work may continue. */
  pause(): Promise<void> {
    return this.run('background', () => {});
  }

  /**
   * Like `pause`, for work with many concurrent callers. The task of `pause` is empty, and the caller's work follows in
   * a microtask. So the budget is checked for all callers before any of them has worked. With the callers A and B:
   *
   *     pause           check for A, check for B, A works, B works
   *     pauseInOrder    check for A, A works, check for B, B works
   *
   * B waits for `nextTick`, which resolves only once no microtask is left, and so after A's work.
   */
  pauseInOrder(group: PauseGroup): Promise<void> {
    const previous = this.#lastPauses.get(group) ?? Promise.resolve();
    const pause = previous.then(() => this.pause());
    this.#lastPauses.set(group, pause.then(nextTick));
    return pause;
  }

  /** Gives each priority that has tasks an equal share of the time that the earlier ones have left. */
  readonly #nextIteration = (): void => {
    this.#endMs = undefined;
    const queues: Queue[] = [];
    for (const priority of priorities) if (this.#queues[priority].size > 0) queues.push(this.#queues[priority]);
    if (queues.length === 0) return;
    const endMs = this.startBudget();
    for (const [index, queue] of queues.entries()) {
      const nowMs = this.#nowMs();
      this.#endMs = nowMs + (endMs - nowMs) / (queues.length - index);
      this.#runQueue(queue);
    }
  };

  /** Runs at least one task, so that no priority starves. */
  #runQueue(queue: Queue): void {
    for (const [client, tasks] of queue) {
      let hasTime = true;
      for (let count = 0; hasTime && count < tasksInRowMax && !tasks.isEmpty; count++) {
        tasks.take()?.run();
        hasTime = !this.isSpent();
      }
      // A client with more tasks goes behind all others, where this loop meets it again.
      queue.delete(client);
      if (!tasks.isEmpty) queue.set(client, tasks);
      if (!hasTime) return;
    }
  }
}

function nextTick(): Promise<void> {
  return new Promise((resolve) => process.nextTick(resolve));
}
