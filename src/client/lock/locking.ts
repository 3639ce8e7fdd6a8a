/** Sessions, locks and elections of one client, and the cleaning of queues that they share. */
import type { LeaseParts } from '../lease/lease.ts';
import type { KeyLike } from '../values.ts';
import type { Lanes } from '../watch/lanes.ts';
import { Cleanup } from './cleanup.ts';
import { Election, type ElectionOptions } from './election.ts';
import { Locks } from './locks.ts';
import type { QueueParts } from './queue.ts';
import { type KeepLease, type Session, type SessionOptions, Sessions } from './session.ts';
import { Shortcut } from './shortcut.ts';

export class Locking {
  readonly locks: Locks;
  readonly #parts: QueueParts;
  readonly #sessions: Sessions;

  constructor(leaseParts: LeaseParts, lanes: Lanes, keep: KeepLease) {
    const { core } = leaseParts;
    this.#parts = { core, lanes, cleanup: new Cleanup(core) };
    this.#sessions = new Sessions(keep);
    this.locks = new Locks(this.#parts, this.#sessions, new Shortcut(leaseParts, this.#parts.cleanup));
  }

  /** The keys of waiters, and of locks whose release is pending. */
  get unheldKeys(): readonly Uint8Array[] {
    return this.#parts.cleanup.tracked;
  }

  session(options: SessionOptions = {}): Promise<Session> {
    return this.#sessions.open(options);
  }

  election(name: KeyLike, options: ElectionOptions = {}): Election {
    return new Election(this.#parts, this.#sessions, name, options);
  }
}
