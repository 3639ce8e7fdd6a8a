/**
 * The backend records of users and roles. None exist before the first auth change, so clusters without users keep the
 * same backend and digest as in older releases. The layouts must not change; the tests contain golden copies.
 *
 *     settings  05 00        | [enabled, revision, token key]
 *     user      05 01 name   | [hash, without password, since, roles…]
 *     role      05 02 name   | [key, range end, access]…                     one per permission, ascending
 *
 * Bodies are msgpack tuples, and names are UTF-8.
 */

import { defineLayout } from '../../../base/binary/layout.ts';
import { type Access, accessTypes } from '../commands/auth-change.ts';
import { int, pack, type Tuple, text } from '../commands/msgpack.ts';
import { decodeTuple, type TupleReader } from '../commands/tuple-reader.ts';
import { type RawRecord, rawRecord } from './fields.ts';

export const AUTH_FAMILY = 5;
/** The name follows. */
const authKey = defineLayout({ family: 1, subtype: 1 });
const SUBTYPE = { settings: 0, user: 1, role: 2 } as const;

export interface AuthSettings {
  readonly enabled: boolean;
  /** Starts at 1. Incremented by each change to users or roles, and when authentication is disabled. */
  readonly revision: number;
  /** The key that signs auth tokens. It is initially empty, and is replaced each time authentication is enabled. */
  readonly tokenKey: Uint8Array;
}

export interface User {
  readonly name: string;
  /** A bcrypt hash, or empty if the user cannot log in with a password. */
  readonly hash: Uint8Array;
  /** The user was created without a password. As in etcd, setting one later has no effect. */
  readonly withoutPassword: boolean;
  /** The auth revision at which the password was set. Credentials with another `Caller.since` are stale. */
  readonly since: number;
  /** Ascending. */
  readonly roles: readonly string[];
}

export interface Permission {
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
  readonly access: Access;
}

export interface Role {
  readonly name: string;
  /** Ascending by key, then by end. */
  readonly permissions: readonly Permission[];
}

export type AuthRecord = { readonly type: 'auth' } & (
  | { readonly settings: AuthSettings }
  | { readonly user: User }
  | { readonly role: Role }
);

export function settingsRecord({ enabled, revision, tokenKey }: AuthSettings): RawRecord {
  return encodeRecord(SUBTYPE.settings, '', [Number(enabled), int(revision), tokenKey]);
}

export function userRecord({ name, hash, withoutPassword, since, roles }: User): RawRecord {
  return encodeRecord(SUBTYPE.user, name, [hash, Number(withoutPassword), int(since), ...roles.map(text)]);
}

export function roleRecord({ name, permissions }: Role): RawRecord {
  const body = permissions.flatMap(({ key, rangeEnd, access }) => [key, rangeEnd, accessTypes.indexOf(access)]);
  return encodeRecord(SUBTYPE.role, name, body);
}

export function authRecord(record: AuthRecord): RawRecord {
  if ('settings' in record) return settingsRecord(record.settings);
  return 'user' in record ? userRecord(record.user) : roleRecord(record.role);
}

function encodeRecord(subtype: number, name: string, body: Tuple): RawRecord {
  const key = Buffer.concat([Buffer.alloc(authKey.size), Buffer.from(name, 'utf8')]);
  key[authKey.family] = AUTH_FAMILY;
  key[authKey.subtype] = subtype;
  return rawRecord(key, pack(body));
}

/** Decodes the key and body in `bytes[0, end)`. Returns undefined if they are malformed. Does not retain `bytes`. */
export function decodeAuthRecord(bytes: Buffer, keyLength: number, end: number): AuthRecord | undefined {
  const name = bytes.toString('utf8', authKey.size, keyLength);
  return decodeTuple(Buffer.from(bytes.subarray(keyLength, end)), (fields) =>
    readBody(bytes[authKey.subtype], name, fields),
  );
}

function readBody(subtype: number | undefined, name: string, fields: TupleReader): AuthRecord | undefined {
  if (subtype === SUBTYPE.settings) {
    const settings = { enabled: fields.flags(1) === 1, revision: fields.count(), tokenKey: fields.bytes() };
    return { type: 'auth', settings };
  }
  if (subtype === SUBTYPE.user) {
    const [hash, withoutPassword, since] = [fields.bytes(), fields.flags(1) === 1, fields.count()];
    return { type: 'auth', user: { name, hash, withoutPassword, since, roles: fields.rest((each) => each.text()) } };
  }
  if (subtype !== SUBTYPE.role) return undefined;
  const permissions = fields.rest((each) => ({
    key: each.bytes(),
    rangeEnd: each.bytes(),
    access: each.choice(accessTypes),
  }));
  return { type: 'auth', role: { name, permissions } };
}
