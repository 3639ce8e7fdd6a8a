/** A naive reference model of users, roles and permissions. It shares only types with the implementation. */

import type { Access, AuthChange } from '../../../../src/core/store/commands/auth-change.ts';
import type { Caller, Denial } from '../../../../src/core/store/commands/caller.ts';
import type { Command, TxnOp } from '../../../../src/core/store/commands/command.ts';
import { text } from '../support/commands.ts';

type KeyRange = readonly [key: string, end: string];
/** Returns the keys of a lease. */
type KeysOf = (lease: bigint) => readonly string[];

interface Permission {
  readonly target: KeyRange;
  readonly access: Access;
}

const done = { type: 'done', touched: 1 };
const ignored = { type: 'done', touched: 0 };
const internalCommands = [
  'expire',
  'checkpoint',
  'clear',
  'sweep',
  'publish',
  'raise',
  'frozen',
  'bump',
  'skip',
  'recover',
];

export class AuthModel {
  enabled = false;
  revision = 1;
  #hasKey = false;
  readonly #users = new Map<string, { since: number; readonly roles: Set<string> }>();
  /** By role, then by range. */
  readonly #roles = new Map<string, Map<string, Permission>>();

  /** Returns a rejection reason or the result. */
  apply(change: AuthChange): string | object {
    const outcome = this.#change(change);
    // Enabling authentication does not change the auth revision.
    if (outcome === done && change.action !== 'enable') this.revision++;
    return outcome;
  }

  /** Returns the reason if the caller is not allowed to run the command. */
  denial(caller: Caller | undefined, command: Command, keysOf: KeysOf): Denial | undefined {
    if (!this.enabled || caller?.user === '') return undefined;
    if (caller === undefined) return internalCommands.includes(command.type) ? undefined : 'userEmpty';
    const user = this.#users.get(caller.user);
    if (user?.since !== caller.since) return 'authOldRevision';
    if (user.roles.has('root') || command.type === 'grant') return undefined;
    if (!['put', 'deleteRange', 'txn', 'revoke'].includes(command.type)) return 'permissionDenied';
    const { reads, writes } = accessedRanges(command, keysOf);
    const permissions = [...user.roles].flatMap((role) => [...(this.#roles.get(role)?.values() ?? [])]);
    const may = (access: Access, target: KeyRange): boolean =>
      isWithin(
        target,
        permissions.filter((each) => each.access === access || each.access === 'readWrite').map((each) => each.target),
      );
    const isAllowed = reads.every((target) => may('read', target)) && writes.every((target) => may('write', target));
    return isAllowed ? undefined : 'permissionDenied';
  }

  #change({ action, user: name, role, secret, key, rangeEnd, access }: AuthChange): string | object {
    const target: KeyRange = [text(key), text(rangeEnd)];
    const user = this.#users.get(name);
    const permissions = this.#roles.get(role);
    const removesRoot = name === 'root' && (action === 'deleteUser' || (action === 'revokeRole' && role === 'root'));
    if (this.enabled && (removesRoot || (action === 'deleteRole' && role === 'root'))) return 'badAuthChange';
    switch (action) {
      case 'enable':
        if (this.enabled && this.#hasKey) return ignored;
        if (!this.#users.has('root')) return 'rootUserMissing';
        if (!this.#users.get('root')?.roles.has('root')) return 'rootRoleMissing';
        this.#hasKey ||= secret.length > 0;
        this.enabled = true;
        return done;
      case 'disable':
        if (!this.enabled) return ignored;
        this.enabled = false;
        return done;
      case 'addUser':
      case 'addUserWithoutPassword':
        if (name === '') return 'userEmpty';
        if (user !== undefined) return 'userExists';
        this.#users.set(name, { since: this.revision + 1, roles: new Set() });
        return done;
      case 'addRole':
        if (role === '') return 'roleEmpty';
        if (permissions !== undefined) return 'roleExists';
        this.#roles.set(role, new Map());
        return done;
      case 'deleteRole':
        if (permissions === undefined) return 'roleNotFound';
        this.#roles.delete(role);
        for (const { roles } of this.#users.values()) roles.delete(role);
        return done;
      case 'grantPermission':
        if (target[0] === '' || (target[1] !== '' && target[1] !== '\0' && target[1] <= target[0])) {
          return 'badAuthChange';
        }
        if (permissions === undefined) return 'roleNotFound';
        permissions.set(String(target), { target, access });
        return done;
      case 'revokePermission':
        if (permissions === undefined) return 'roleNotFound';
        return permissions.delete(String(target)) ? done : 'permissionNotGranted';
      default:
        break;
    }
    if (user === undefined) return 'userNotFound';
    if (action === 'deleteUser') this.#users.delete(name);
    else if (action === 'changePassword') user.since = this.revision + 1;
    else if (action === 'revokeRole') return user.roles.delete(role) ? done : 'roleNotGranted';
    else if (role !== 'root' && permissions === undefined) return 'roleNotFound';
    else if (user.roles.has(role)) return ignored;
    else user.roles.add(role);
    return done;
  }
}

/** Returns the ranges that a command may read and write, including both branches of a txn. */
function accessedRanges(
  command: Command | TxnOp,
  keysOf: KeysOf,
): { readonly reads: KeyRange[]; readonly writes: KeyRange[] } {
  const lease = (id: bigint): KeyRange[] => (id === 0n ? [] : keysOf(id).map((key) => [key, '']));
  if (command.type === 'revoke') return { reads: [], writes: lease(command.id) };
  if (command.type === 'txn') {
    const inner = [...command.success, ...command.failure].map((op) => accessedRanges(op, keysOf));
    const compared = command.compares.map((each): KeyRange => [text(each.key), text(each.rangeEnd)]);
    return {
      reads: [...compared, ...inner.flatMap(({ reads }) => reads)],
      writes: inner.flatMap(({ writes }) => writes),
    };
  }
  if (command.type !== 'put' && command.type !== 'deleteRange' && command.type !== 'range') {
    return { reads: [], writes: [] };
  }
  const own: KeyRange = [text(command.key), command.type === 'put' ? '' : text(command.rangeEnd)];
  if (command.type === 'range') return { reads: [own], writes: [] };
  const reads = command.prevKv ? [own] : [];
  return { reads, writes: command.type === 'put' ? [own, ...lease(command.lease)] : [own] };
}

/**
 * Whether `ranges` cover all of `target`. It is enough to test its first key and the keys at and just after each range
 * boundary.
 */
export function isWithin(target: KeyRange, ranges: readonly KeyRange[]): boolean {
  const ends = ranges.flat().flatMap((end) => [end, `${end}\0`]);
  const has = ([from, end]: KeyRange, key: string): boolean =>
    end === '' ? key === from : key >= from && (end === '\0' || key < end);
  return [target[0], ...ends.filter((key) => has(target, key))].every((key) => ranges.some((range) => has(range, key)));
}

/** Whether an outcome is an authorization error. */
export function isDenial(outcome: unknown): boolean {
  const { reason } = outcome as { readonly reason?: string };
  return reason === 'userEmpty' || reason === 'authOldRevision' || reason === 'permissionDenied';
}
