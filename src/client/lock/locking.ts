/** Wires together a client's sessions, locks and elections, and the key cleanup that they share. */
import type { LeaseContext } from '../lease/lease.ts';
import type { KeyLike } from '../values.ts';
import type { WatchStreamPool } from '../watch/stream-pool.ts';
import { Cleanup } from './cleanup.ts';
import { Election, type ElectionOptions } from './election.ts';
import { TryLockFastPath } from './fast-path.ts';
import { Locks } from './locks.ts';
import type { QueueContext } from './queue.ts';
import { type LeaseFactory, type Session, type SessionOptions, Sessions } from './session.ts';

export class Locking {
  readonly locks: Locks;
  readonly #context: QueueContext;
  readonly #sessions: Sessions;

  constructor(leaseContext: LeaseContext, watchPool: WatchStreamPool, createLease: LeaseFactory) {
    const { core } = leaseContext;
    this.#context = { core, watchPool, cleanup: new Cleanup(core) };
    this.#sessions = new Sessions(createLease);
    this.locks = new Locks(this.#context, this.#sessions, new TryLockFastPath(leaseContext, this.#context.cleanup));
  }

  /** The keys of waiters, and of locks whose release is pending. */
  get unheldKeys(): readonly Uint8Array[] {
    return this.#context.cleanup.tracked;
  }

  session(options: SessionOptions = {}): Promise<Session> {
    return this.#sessions.open(options);
  }

  election(name: KeyLike, options: ElectionOptions = {}): Election {
    return new Election(this.#context, this.#sessions, name, options);
  }
}
