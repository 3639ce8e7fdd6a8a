/**
 * The data that a restore copies from its source: the current keys, leases and users. History, alarms and member
 * attributes are omitted. `EtcdState` provides the same for an etcd database.
 */

import { emptyBytes } from '../../base/bytes.ts';
import { allLeases } from '../../core/lessor/list.ts';
import type { StateMachine } from '../../core/state/state-machine.ts';
import type { KeyVersion } from '../../core/store/mvcc/memory/key-version.ts';
import type { AuthRecord, Role, User } from '../../core/store/records/auth-record.ts';
import type { RestoredLease } from '../../storage/format/bbolt/state.ts';

export interface Contents {
  readonly revision: number;
  /** The longest TTL that a lock has had, or 0 if that is not recorded. */
  readonly lockTtlMs: number;
  /** Ascending by id. */
  leases(): Iterable<RestoredLease>;
  /** The newest version of each key that has a value, in any order. In a migration, the older versions too. */
  versions(): Iterable<KeyVersion>;
  /** Users and roles. The signing key is omitted, so previously issued auth tokens become invalid. */
  auth(): readonly AuthRecord[];
}

/** The contents of a leasehold member's state machine. */
export class MachineContents implements Contents {
  readonly #machine: StateMachine;

  constructor(machine: StateMachine) {
    this.#machine = machine;
  }

  get revision(): number {
    return this.#machine.revision;
  }

  get lockTtlMs(): number {
    return this.#machine.scalars.get('lockTtlMs');
  }

  *leases(): Generator<RestoredLease> {
    const { lessor } = this.#machine;
    for (const id of allLeases(lessor)) {
      const slot = lessor.slotOf(id);
      const [grantedMs, remainingMs] = [lessor.grantedMsAt(slot), lessor.remainingMsAt(slot)];
      yield { id, grantedMs, remainingMs, withKeys: lessor.isKeyBoundAt(slot) };
    }
  }

  versions(): Iterable<KeyVersion> {
    return this.#machine.liveVersions();
  }

  auth(): readonly AuthRecord[] {
    const { users } = this.#machine;
    // Auth revision 1 means that users and roles were never changed, so nothing is stored.
    if (users.settings.revision === 1) return [];
    const type = 'auth';
    return [
      { type, settings: { ...users.settings, tokenKey: emptyBytes } },
      ...users.userNames().map((name) => ({ type, user: users.user(name) as User }) as const),
      ...users.roleNames().map((name) => ({ type, role: users.role(name) as Role }) as const),
    ];
  }
}

export function withoutAuth(contents: Contents): Contents {
  return {
    revision: contents.revision,
    lockTtlMs: contents.lockTtlMs,
    leases: () => contents.leases(),
    versions: () => contents.versions(),
    auth: () => [],
  };
}
