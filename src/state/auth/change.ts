/**
 * The command that changes users, roles or whether they count, and its fields in the log. The proposer brings what needs chance or time:
 * hashes of passwords and the token key. Plain passwords are in no command.
 */
import { emptyBytes } from '../../base/bytes.ts';
import type { Fields } from '../codec-fields.ts';
import { type Tuple, text } from '../msgpack.ts';

/** Indexes are numbers on disk and wire, here and below: only ever add at the end. */
const authActions = [
  'enable',
  'disable',
  'addUser',
  'addUserWithoutPassword',
  'deleteUser',
  'changePassword',
  'grantRole',
  'revokeRole',
  'addRole',
  'deleteRole',
  'grantPermission',
  'revokePermission',
] as const;
export type AuthAction = (typeof authActions)[number];

/** What a permission allows, in the order of etcd's `Permission.Type`. */
export const accesses = ['read', 'write', 'readWrite'] as const;
export type Access = (typeof accesses)[number];

/** Fields that an action does not need are empty. */
export interface AuthChange {
  readonly type: 'authChange';
  readonly action: AuthAction;
  readonly user: string;
  readonly role: string;
  /** The token key for `enable`; the bcrypt hash of a password, or nothing for a password that nobody has. */
  readonly secret: Uint8Array;
  /** A permission's range, as in requests. */
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
  readonly access: Access;
}

/** Makes a change from the fields that its action needs. */
export function authChange(action: AuthAction, fields: Partial<Omit<AuthChange, 'type' | 'action'>> = {}): AuthChange {
  const none = {
    user: '',
    role: '',
    secret: emptyBytes,
    key: emptyBytes,
    rangeEnd: emptyBytes,
    access: 'read',
  } as const;
  return { type: 'authChange', action, ...none, ...fields };
}

/** Quota bytes of a user, a role or a permission: about what it needs in memory. */
export function authQuotaBytes(name: string, key = emptyBytes, rangeEnd = emptyBytes): number {
  return 256 + name.length + key.length + rangeEnd.length;
}

/** Quota bytes that the change adds. */
export function authGrowthBytes({ action, user, role, key, rangeEnd }: AuthChange): number {
  if (action === 'grantPermission') return authQuotaBytes('', key, rangeEnd);
  const adds = action === 'addUser' || action === 'addUserWithoutPassword' || action === 'addRole';
  return adds ? authQuotaBytes(user + role) : 0;
}

export function authChangeFields({ action, user, role, secret, key, rangeEnd, access }: AuthChange): Tuple {
  return [authActions.indexOf(action), text(user), text(role), secret, key, rangeEnd, accesses.indexOf(access)];
}

export function readAuthChange(fields: Fields): AuthChange {
  const [action, user, role] = [fields.choice(authActions), fields.text(), fields.text()];
  const [secret, key, rangeEnd] = [fields.bytes(), fields.bytes(), fields.bytes()];
  return { type: 'authChange', action, user, role, secret, key, rangeEnd, access: fields.choice(accesses) };
}
