/**
 * The command that changes users or roles, or enables or disables authentication, and its log encoding. The proposer
 * computes password hashes and the token key, because applying a command must be deterministic and fast. Commands never
 * contain plaintext passwords.
 */
import { emptyBytes } from '../../../base/bytes.ts';
import { type Tuple, text } from './msgpack.ts';
import type { TupleReader } from './tuple-reader.ts';

/** The indexes of `authActions` and `accessTypes` are stored and sent to peers. Only append to them. */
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
export const accessTypes = ['read', 'write', 'readWrite'] as const;
export type Access = (typeof accessTypes)[number];

/** Fields that an action does not need are empty. */
export interface AuthChange {
  readonly type: 'authChange';
  readonly action: AuthAction;
  readonly user: string;
  readonly role: string;
  /** The token key for `enable`. Otherwise a bcrypt hash, or empty if the user cannot log in with a password. */
  readonly secret: Uint8Array;
  /** A permission's range, as in requests. */
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
  readonly access: Access;
}

export function authChange(action: AuthAction, fields: Partial<Omit<AuthChange, 'type' | 'action'>> = {}): AuthChange {
  const empty = { user: '', role: '', secret: emptyBytes, key: emptyBytes, rangeEnd: emptyBytes };
  return { type: 'authChange', action, ...empty, access: 'read', ...fields };
}

/** Quota bytes of a user, role or permission. This approximates its memory use. */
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
  return [authActions.indexOf(action), text(user), text(role), secret, key, rangeEnd, accessTypes.indexOf(access)];
}

export function readAuthChange(fields: TupleReader): AuthChange {
  const [action, user, role] = [fields.choice(authActions), fields.text(), fields.text()];
  const [secret, key, rangeEnd] = [fields.bytes(), fields.bytes(), fields.bytes()];
  return { type: 'authChange', action, user, role, secret, key, rangeEnd, access: fields.choice(accessTypes) };
}
