/**
 * Checks locks and elections against the model's history. The owner is the key with the lowest create revision.
 *
 * F1: tokens increase from owner to owner.
 * F2: a write conditional on a token succeeds only while that key exists.
 * F3: a client that acquires a lock is the owner at a revision no older than its request.
 * F4: a fenced resource never rejects the current owner.
 */
import { byteString } from '../../../src/base/bytes.ts';
import type { Outcome } from '../../../src/core/store/commands/outcome.ts';
import type { Model, ModelValue } from '../../core/state/support/model.ts';
import type { LockRecord } from '../history.ts';
import { fail } from './fail.ts';

export class LockChecks {
  readonly #model: Model;
  /** Keyed by queue prefix. */
  readonly #acquisitions = new Map<string, LockRecord[]>();

  constructor(model: Model) {
    this.#model = model;
  }

  /** F1, F3: checks a reported acquisition. */
  locked(record: LockRecord): void {
    const { token, key, foundRevision, barrierRevision } = record;
    const client = describeLock(record);
    const acquisitions = this.#acquisitionsFor(record);
    for (const other of acquisitions) {
      const [early, late] = other.foundRevision <= foundRevision ? [other, record] : [record, other];
      if (early.foundRevision < late.foundRevision && early.token > late.token) {
        fail(
          'F1',
          `${describeLock(late)} holds at ${late.foundRevision}, after ${describeLock(early)} at ${early.foundRevision}`,
        );
      }
    }
    if (foundRevision > this.#model.revision) {
      fail('F3', `${client} acquired the lock at revision ${foundRevision}, which is not applied yet`);
    }
    if (foundRevision < barrierRevision) {
      fail(
        'F3',
        `${client} acquired the lock at revision ${foundRevision}, but ${barrierRevision} was applied before its request`,
      );
    }
    const own = this.#keys(foundRevision).get(byteString(key));
    if (own?.create !== token) {
      fail('F3', `${client} acquired the lock at revision ${foundRevision}, at which its key did not exist`);
    }
    const first = this.#ownerAt(record, foundRevision);
    if (first !== own) {
      fail(
        'F3',
        `${client} acquired the lock at revision ${foundRevision}, but the owner was ${first?.key} with token ${first?.create}`,
      );
    }
    acquisitions.push(record);
  }

  /** F2, F5: checks the outcome of a conditional write. */
  guarded(record: LockRecord, outcome: Outcome): void {
    if (!outcome.ok || outcome.result.type !== 'txn' || !outcome.result.succeeded) return;
    const before = this.#keys(outcome.revision - 1).get(byteString(record.key));
    if (before?.create !== record.token) {
      fail('F2', `a write by ${describeLock(record)} took effect at ${outcome.revision}, after its key was deleted`);
    }
  }

  /** F4: checks a write to the fenced resource. */
  fenced(record: LockRecord, accepted: boolean): void {
    if (accepted) return;
    const first = this.#ownerAt(record, this.#model.revision);
    if (first?.create === record.token) fail('F4', `${describeLock(record)} was fenced off while still the owner`);
  }

  #ownerAt({ prefix }: LockRecord, revision: number): ModelValue | undefined {
    const start = byteString(prefix);
    let first: ModelValue | undefined;
    for (const value of this.#keys(revision).values()) {
      if (value.key.startsWith(start) && (first === undefined || value.create < first.create)) first = value;
    }
    return first;
  }

  #keys(revision: number): ReadonlyMap<string, ModelValue> {
    return this.#model.past.get(revision) ?? new Map();
  }

  #acquisitionsFor({ prefix }: LockRecord): LockRecord[] {
    const queue = byteString(prefix);
    const acquisitions = this.#acquisitions.get(queue) ?? [];
    this.#acquisitions.set(queue, acquisitions);
    return acquisitions;
  }
}

function describeLock({ client, queue, token }: LockRecord): string {
  return `client ${client} of queue ${queue} with token ${token}`;
}
