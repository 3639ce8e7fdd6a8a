/**
 * Schedules password checks, round-robin by client address. Many services can share an address, so the number of logins
 * from it does not indicate an attack. The limits apply to guessing instead: many passwords for one user, or wrong
 * passwords for many users.
 */
import { rpcError } from '../wire/errors.ts';

/** Limits on the waiting checks, in total and per address. */
const waitingMax = 10_000;
const waitingPerAddressMax = 2_000;
/**
 * Limit on the pending checks from one address for one user. It applies to all users together once the address reaches
 * `failedUsersMax`.
 */
const guessesMax = 8;
/** Consecutive failures for this many different users throttle an address until it has no pending checks. */
const failedUsersMax = 32;
const failingAddressesMax = 10_000;

export interface PasswordSource {
  readonly address: string;
  readonly user: string;
}

interface Job {
  readonly user: string;
  /** Settles the caller's promise. Resolves with false for a wrong password. */
  readonly run: () => Promise<boolean>;
  readonly reject: (error: Error) => void;
}

/** The pending checks of one address. */
interface AddressQueue {
  readonly address: string;
  readonly waiting: Job[];
  readonly failedUsers: Set<string>;
  readonly running: Set<Job>;
}

export class PasswordQueue {
  readonly #runningMax: number;
  /** By address, in the order in which they are served. */
  readonly #queues = new Map<string, AddressQueue>();
  /** Addresses whose latest password was wrong. Together they run one check at a time. */
  readonly #failing = new Set<string>();
  #isCheckingFailingAddress = false;
  #runningCount = 0;
  #waitingCount = 0;

  constructor(runningMax: number) {
    this.#runningMax = runningMax;
  }

  /**
   * Runs `work` when its address is next; a result of false means a wrong password. Rejects with `too many requests` at
   * a limit.
   */
  run<Result>({ address, user }: PasswordSource, work: () => Promise<Result>): Promise<Result> {
    const queue = this.#queues.get(address) ?? { address, waiting: [], failedUsers: new Set(), running: new Set() };
    if (this.#waitingCount >= waitingMax || isFull(queue, user)) return Promise.reject(rpcError('tooManyRequests'));
    return new Promise((resolve, reject) => {
      const run = async (): Promise<boolean> => {
        const result = await work();
        resolve(result);
        return result !== false;
      };
      queue.waiting.push({ user, run, reject });
      this.#waitingCount++;
      this.#queues.set(address, queue);
      this.#dispatch();
    });
  }

  #dispatch(): void {
    // A queue that is moved to the end is visited again by this loop.
    for (const [address, queue] of this.#queues) {
      if (this.#runningCount >= this.#runningMax) return;
      if (queue.waiting.length === 0 || (this.#isCheckingFailingAddress && this.#failing.has(address))) continue;
      this.#queues.delete(address);
      this.#queues.set(address, queue);
      void this.#runFirst(queue);
    }
  }

  async #runFirst(queue: AddressQueue): Promise<void> {
    const job = queue.waiting.shift() as Job;
    const isFailing = this.#failing.has(queue.address);
    if (isFailing) this.#isCheckingFailingAddress = true;
    this.#waitingCount--;
    this.#runningCount++;
    queue.running.add(job);
    await job
      .run()
      .then((correct) => (correct ? this.#recordSuccess(queue) : this.#recordFailure(queue, job.user)), job.reject);
    if (isFailing) this.#isCheckingFailingAddress = false;
    this.#runningCount--;
    queue.running.delete(job);
    if (queue.running.size === 0 && queue.waiting.length === 0) this.#queues.delete(queue.address);
    this.#dispatch();
  }

  #recordSuccess({ address, failedUsers }: AddressQueue): void {
    this.#failing.delete(address);
    failedUsers.clear();
  }

  #recordFailure(queue: AddressQueue, user: string): void {
    if (this.#failing.size >= failingAddressesMax) this.#failing.clear();
    this.#failing.add(queue.address);
    if (queue.failedUsers.size < failedUsersMax) queue.failedUsers.add(user);
    for (const job of queue.waiting.splice(getCapacity(queue))) {
      this.#waitingCount--;
      job.reject(rpcError('tooManyRequests'));
    }
  }
}

function getCapacity({ failedUsers }: AddressQueue): number {
  return failedUsers.size >= failedUsersMax ? guessesMax : waitingPerAddressMax;
}

function isFull(queue: AddressQueue, user: string): boolean {
  const { waiting, running } = queue;
  return (
    waiting.length >= getCapacity(queue) ||
    [...running, ...waiting].filter((job) => job.user === user).length >= guessesMax
  );
}
