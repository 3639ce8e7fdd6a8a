/**
 * Simulates an operator who creates users, enables authentication and changes permissions under load. Each client acts
 * as one of these users, with the token from its last login.
 */
import type { Prng } from '../../../src/base/prng.ts';
import type { Node } from '../../../src/core/node/node.ts';
import { type AuthStore, root } from '../../../src/core/state/auth/store.ts';
import { type AuthChange, accessTypes, authChange } from '../../../src/core/store/commands/auth-change.ts';
import type { Caller } from '../../../src/core/store/commands/caller.ts';
import { keyBytes, keyCount, rangeEndBytes } from '../clients/workload.ts';
import type { FaultHandlers } from './injector.ts';
import type { FaultKind } from './kinds.ts';

/** Each user has a role of the same name. The root role is built in. */
const names = [root, 'ann', 'bob'] as const;
const others = names.slice(1);
const requestTimeoutMs = 1_000;

/** Tracks the user and token of each client. */
export class Logins {
  /** For each client, when the password that it logged in with was set. */
  readonly #since = new Map<number, number>();

  /** Returns the client's identity. A client without a token first logs in at this member. */
  callerOf(client: number, { machine }: Node): Caller | undefined {
    const user = names[client % names.length] as string;
    const since = this.#since.get(client) ?? machine.users.user(user)?.since;
    if (since === undefined) return undefined;
    this.#since.set(client, since);
    return { user, since };
  }

  /** Drops the client's token, so that it logs in again before its next call. */
  forget(client: number): void {
    this.#since.delete(client);
  }
}

export const authFaults: FaultHandlers<Extract<FaultKind, 'authChange'>> = {
  authChange: ({ member, prng, markInjected }) => {
    const { node } = member;
    if (node === undefined) return;
    const { users } = node.machine;
    markInjected();
    const caller = { user: root, since: users.user(root)?.since ?? 0 };
    for (const command of [...missingSetup(users), generateChange(prng, users)]) {
      member.enqueue({ type: 'propose', command, caller, timeoutMs: requestTimeoutMs, reply: () => undefined });
    }
  },
};

/** Returns the changes that create any missing users, roles and role grants. */
function missingSetup(users: AuthStore): readonly AuthChange[] {
  const changes: AuthChange[] = [];
  for (const user of names) {
    if (users.user(user) === undefined) changes.push(authChange('addUser', { user }));
    if (user !== root && users.role(user) === undefined) changes.push(authChange('addRole', { role: user }));
    if (!users.user(user)?.roles.includes(user)) changes.push(authChange('grantRole', { user, role: user }));
  }
  return changes;
}

function generateChange(prng: Prng, { enabled }: AuthStore): AuthChange {
  if (!enabled && prng.chance(0.7)) return authChange('enable', { secret: Buffer.from('key') });
  const [user, role, key] = [prng.pick(names), prng.pick(others), prng.below(keyCount)];
  const roll = prng.below(100);
  if (roll < 50) {
    // An open-ended range also covers the lock queues, which sort after the keys.
    const range = prng.chance(0.3)
      ? { key: keyBytes(0), rangeEnd: Uint8Array.of(0) }
      : { key: keyBytes(key), rangeEnd: rangeEndBytes(prng.pick([-1, key + 1, keyCount])) };
    return authChange('grantPermission', { role, ...range, access: prng.pick([...accessTypes, 'readWrite']) });
  }
  if (roll < 60) return authChange('deleteRole', { role });
  if (roll < 75) return authChange('changePassword', { user, secret: Buffer.from('other') });
  if (roll < 85) return authChange('revokeRole', { user: prng.pick(others), role });
  if (roll < 90) return authChange('grantRole', { user: prng.pick(others), role });
  return roll < 95 ? authChange('deleteUser', { user: prng.pick(others) }) : authChange('disable');
}
