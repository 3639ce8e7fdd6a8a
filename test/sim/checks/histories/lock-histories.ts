/** Legal and illegal histories of locks and elections: F1 to F4. */
import type { Outcome } from '../../../../src/core/store/commands/outcome.ts';
import { bytes, compare, del, put, txn } from '../../../core/state/support/commands.ts';
import type { LockRecord } from '../../history.ts';
import { LockChecks } from '../lock-checks.ts';
import { type HistoryCase, Scenario } from './scenario.ts';

/** Clients 1, 2 and 3 use leases 1, 2 and 3. Their keys are created at revisions 2, 3 and 4. */
class Queue {
  readonly scenario = new Scenario();
  readonly locks = new LockChecks(this.scenario.state.model);
  #atMs = 0;

  constructor() {
    for (const lease of [1n, 2n, 3n]) this.#do({ type: 'grant', id: lease, ttlMs: 10_000 });
    for (const client of [1, 2, 3]) this.enter(client);
  }

  get revision(): number {
    return this.scenario.machine.revision;
  }

  enter(client: number, lease = BigInt(client)): void {
    this.#do(put(`q/${client}`, '', { lease }));
  }

  leave(client: number): void {
    this.#do(del(`q/${client}`));
  }

  revoke(lease: bigint): void {
    this.#do({ type: 'revoke', id: lease });
  }

  /** Performs a put that is conditional on the token. `reported` overrides the real outcome. */
  write(client: number, token: number, reported?: Outcome): void {
    const guarded = txn([compare(`q/${client}`, 'create', 'equal', token)], [put('q', 'x')]);
    const outcome = this.#do(guarded);
    this.locks.guarded(this.#record(client, token, {}), reported ?? outcome);
  }

  /** Reports that `client` has acquired the lock at the current revision. */
  acquired(client: number, token: number, more: Partial<LockRecord> = {}): void {
    this.locks.locked(this.#record(client, token, more));
  }

  fenced(client: number, token: number, accepted: boolean): void {
    this.locks.fenced(this.#record(client, token, {}), accepted);
  }

  #record(client: number, token: number, more: Partial<LockRecord>): LockRecord {
    const { revision: foundAt } = this;
    const key = bytes(`q/${client}`);
    const record = {
      queue: 0,
      client,
      prefix: bytes('q/'),
      key,
      lease: BigInt(client),
      token,
      foundRevision: foundAt,
      barrierRevision: 0,
    };
    return { ...record, atMs: this.#atMs, ...more };
  }

  #do(command: Parameters<Scenario['execute']>[0]): Outcome {
    this.#atMs += 10;
    const { result } = this.scenario.execute(command, this.#atMs);
    if (result?.type !== 'outcome') throw new Error('expected an outcome');
    return result.outcome;
  }
}

function bad(name: string, expected: string, run: (queue: Queue) => void): HistoryCase {
  return { name, expected, run: () => run(new Queue()) };
}

function legal(name: string, run: (queue: Queue) => void): HistoryCase {
  return bad(name, 'legal', run);
}

export const badLockHistories: readonly HistoryCase[] = [
  bad('two clients hold the lock at once', 'F3', (queue) => {
    queue.acquired(1, 2);
    queue.acquired(2, 3);
  }),
  bad('a waiter acquires the lock after its lease was revoked', 'F3', (queue) => {
    queue.revoke(2n);
    queue.leave(1);
    queue.acquired(2, 3);
  }),
  bad('a lagging member grants the lock from stale state', 'F3', (queue) => {
    const old = queue.revision;
    queue.revoke(1n);
    queue.acquired(1, 2, { foundRevision: old, barrierRevision: queue.revision });
  }),
  bad('the lock is acquired at a future revision', 'F3', (queue) => {
    queue.acquired(1, 2, { foundRevision: queue.revision + 1 });
  }),
  bad('a recreated key is mistaken for the old one', 'F3', (queue) => {
    queue.leave(1);
    queue.enter(1);
    queue.leave(2);
    queue.leave(3);
    queue.acquired(1, 2);
  }),
  bad('the last waiter jumps the queue', 'F3', (queue) => {
    queue.leave(1);
    queue.acquired(3, 4);
  }),
  bad('a token decreases', 'F1', (queue) => {
    queue.leave(1);
    queue.acquired(2, 3);
    queue.leave(3);
    queue.acquired(1, 2);
  }),
  bad('a write succeeds with the token of a deleted key', 'F2', (queue) => {
    queue.revoke(1n);
    const fakeOutcome: Outcome = {
      ok: true,
      revision: queue.revision + 1,
      result: { type: 'txn', succeeded: true, responses: [] },
    };
    queue.write(1, 2, fakeOutcome);
  }),
  bad('a write succeeds with the old token of a recreated key', 'F2', (queue) => {
    queue.leave(1);
    queue.enter(1);
    const fakeOutcome: Outcome = {
      ok: true,
      revision: queue.revision + 1,
      result: { type: 'txn', succeeded: true, responses: [] },
    };
    queue.write(1, 2, fakeOutcome);
  }),
  bad('the resource rejects the owner', 'F4', (queue) => {
    queue.acquired(1, 2);
    queue.fenced(1, 2, false);
  }),
];

export const legalLockHistories: readonly HistoryCase[] = [
  legal('clients acquire the lock in arrival order', (queue) => {
    queue.acquired(1, 2);
    queue.leave(1);
    queue.acquired(2, 3);
    queue.revoke(2n);
    queue.acquired(3, 4);
  }),
  legal('the owner acquires the lock twice', (queue) => {
    queue.acquired(1, 2);
    queue.acquired(1, 2);
  }),
  legal('an acquisition is reported after its key was deleted', (queue) => {
    const then = queue.revision;
    queue.revoke(1n);
    queue.acquired(2, 3);
    queue.acquired(1, 2, { foundRevision: then, barrierRevision: then });
  }),
  legal('a waiter leaves the middle of the queue', (queue) => {
    queue.leave(2);
    queue.leave(1);
    queue.acquired(3, 4);
  }),
  legal('a write with the token of a deleted key fails', (queue) => {
    queue.revoke(1n);
    queue.write(1, 2);
  }),
  legal('a write succeeds just before its key is deleted', (queue) => {
    queue.write(1, 2);
    queue.revoke(1n);
  }),
  legal('the resource rejects a former owner', (queue) => {
    queue.acquired(1, 2);
    queue.leave(1);
    queue.acquired(2, 3);
    queue.fenced(2, 3, true);
    queue.fenced(1, 2, false);
  }),
];
