/**
 * What a restore takes over from its source: the present state of keys and leases. History, alarms and published members stay behind.
 * `etcd-file/state.ts` has the same of a file of etcd.
 */

import { emptyBytes } from '../base/bytes.ts';
import type { AuthRecord, Role, User } from '../state/auth/codec.ts';
import type { LeaseId } from '../state/command.ts';
import type { KeyVersion } from '../state/key-version.ts';
import { allLeases } from '../state/lease-lists.ts';
import type { Machine } from '../state/machine.ts';

export interface KeptLease {
  readonly id: LeaseId;
  readonly grantedMs: number;
  /** What was left when it was recorded last; 0: all of it. */
  readonly remainingMs: number;
  /** It ends with its last key. */
  readonly withKeys: boolean;
}

export interface Contents {
  /** The store's newest revision. */
  readonly revision: number;
  /** Ascending by id. */
  leases(): Iterable<KeptLease>;
  /** The newest version of each key that has a value, in any order. */
  versions(): Iterable<KeyVersion>;
  /** Users and roles. Tokens from before fit nobody. */
  auth(): readonly AuthRecord[];
}

export class MachineContents implements Contents {
  readonly #machine: Machine;

  constructor(machine: Machine) {
    this.#machine = machine;
  }

  get revision(): number {
    return this.#machine.revision;
  }

  *leases(): Generator<KeptLease> {
    const { lessor } = this.#machine;
    for (const id of allLeases(lessor)) {
      const slot = lessor.slotOf(id);
      const [grantedMs, remainingMs] = [lessor.grantedMsAt(slot), lessor.remainingMsAt(slot)];
      yield { id, grantedMs, remainingMs, withKeys: lessor.endsWithKeysAt(slot) };
    }
  }

  versions(): Iterable<KeyVersion> {
    return this.#machine.liveVersions();
  }

  auth(): readonly AuthRecord[] {
    const { users } = this.#machine;
    // Before the first change there are no records.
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
    leases: () => contents.leases(),
    versions: () => contents.versions(),
    auth: () => [],
  };
}
