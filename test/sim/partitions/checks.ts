/** Checks the callbacks of one group of partitions (F15, V19, V20), from what the callbacks themselves see. */
import type { PartitionContext } from '../../../src/client/client.ts';
import { Violation } from '../violation.ts';

/** One call of the callback. */
export interface Run {
  /** Identifies the call of `client.partitions`. */
  readonly owner: string;
  readonly count: number;
  readonly context: PartitionContext;
}

export class PartitionChecks {
  /** The number of runs so far. */
  starts = 0;
  /** The same, by partition. */
  readonly startsOf = new Map<number, number>();
  /** Whether a fault may have taken a lock from a running callback. */
  mayLoseLocks = false;
  readonly #running = new Set<Run>();
  readonly #lastTokens = new Map<string, bigint>();

  get running(): readonly Run[] {
    return [...this.#running];
  }

  onStart(run: Run): void {
    const { owner, count, context } = run;
    const subject = `partition ${context.partition} of ${count}`;
    for (const other of this.#running) {
      // With another count, any two partitions can have a key in common.
      if (other.count === count && other.context.partition !== context.partition) continue;
      if (other.context.held() || !this.mayLoseLocks) {
        throw new Violation('F15', `${owner} started ${subject} while ${other.owner} was running it`);
      }
    }
    const lastToken = this.#lastTokens.get(subject) ?? 0n;
    if (context.token <= lastToken) throw new Violation('F15', `${subject}: ${context.token} follows ${lastToken}`);
    this.#lastTokens.set(subject, context.token);
    this.#running.add(run);
    this.starts++;
    this.startsOf.set(context.partition, (this.startsOf.get(context.partition) ?? 0) + 1);
  }

  onEnd(run: Run): void {
    this.#running.delete(run);
  }

  /** Checks that each callback whose lock is lost has been told. */
  checkSignals(): void {
    for (const { owner, context } of this.#running) {
      if (context.signal.aborted || context.held()) continue;
      throw new Violation('F15', `${owner} has lost partition ${context.partition}, but its signal has not aborted`);
    }
  }

  /** The number of partitions that each owner is working on. */
  shares(owners: readonly string[]): readonly number[] {
    const working = this.running.filter(({ context }) => !context.signal.aborted);
    return owners.map((owner) => working.filter((run) => run.owner === owner).length);
  }

  /** Whether these owners work on all partitions, in equal shares, and no other callback is running. */
  isSettled(owners: readonly string[], count: number): boolean {
    const shares = this.shares(owners);
    const total = shares.reduce((sum, share) => sum + share, 0);
    return total === count && this.#running.size === count && Math.max(...shares) - Math.min(...shares) <= 1;
  }
}
