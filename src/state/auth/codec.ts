/**
 * The image records of users and roles, a family of their own. There are none until the first change, so images and digests of clusters
 * without users are as ever. Layouts are frozen (goldens in the tests). Keys as in `image-records.ts`:
 *
 *     settings  05 00        | [enabled, revision, token key]
 *     user      05 01 name   | [hash, without password, since, roles…]
 *     role      05 02 name   | [key, range end, access]…                     one for each permission, ascending
 *
 * Bodies are tuples in msgpack; names are UTF-8.
 */
import { Cursor, Fields } from '../codec-fields.ts';
import { CRC_BYTES, type Unsealed } from '../image-fields.ts';
import { int, pack, type Tuple, text } from '../msgpack.ts';
import { type Access, accesses } from './change.ts';

export const AUTH_FAMILY = 5;
const PART = { settings: 0, user: 1, role: 2 } as const;

export interface AuthSettings {
  readonly enabled: boolean;
  /** 1 before the first change; grows with each, and when users are switched off. */
  readonly revision: number;
  /** Signs tokens; a new one each time that users are switched on. Empty before. */
  readonly tokenKey: Uint8Array;
}

export interface User {
  readonly name: string;
  /** bcrypt; empty if no password fits. */
  readonly hash: Uint8Array;
  /** Made to have no password: a later one is ignored, as in etcd. */
  readonly withoutPassword: boolean;
  /** As in `Caller`. */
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

export function settingsRecord({ enabled, revision, tokenKey }: AuthSettings): Unsealed {
  return recordOf(PART.settings, '', [Number(enabled), int(revision), tokenKey]);
}

export function userRecord({ name, hash, withoutPassword, since, roles }: User): Unsealed {
  return recordOf(PART.user, name, [hash, Number(withoutPassword), int(since), ...roles.map(text)]);
}

export function roleRecord({ name, permissions }: Role): Unsealed {
  const body = permissions.flatMap(({ key, rangeEnd, access }) => [key, rangeEnd, accesses.indexOf(access)]);
  return recordOf(PART.role, name, body);
}

/** The image record of any of these. */
export function authRecord(record: AuthRecord): Unsealed {
  if ('settings' in record) return settingsRecord(record.settings);
  return 'user' in record ? userRecord(record.user) : roleRecord(record.role);
}

function recordOf(part: number, name: string, body: Tuple): Unsealed {
  const head = Buffer.concat([Uint8Array.of(AUTH_FAMILY, part), Buffer.from(name, 'utf8')]);
  return { bytes: Buffer.concat([head, pack(body), Buffer.alloc(CRC_BYTES)]), keyLength: head.length };
}

/** Decodes `bytes[0, end)`, key and body. Undefined if they cannot be read. Keeps no reference to `bytes`. */
export function decodeAuthRecord(bytes: Buffer, keyLength: number, end: number): AuthRecord | undefined {
  try {
    const cursor = new Cursor(Buffer.from(bytes.subarray(keyLength, end)));
    const fields = new Fields(cursor);
    const record = readPart(bytes[1], bytes.toString('utf8', 2, keyLength), fields);
    cursor.finish();
    return record;
  } catch {
    return undefined;
  }
}

function readPart(part: number | undefined, name: string, fields: Fields): AuthRecord | undefined {
  if (part === PART.settings) {
    const settings = { enabled: fields.flags(1) === 1, revision: fields.count(), tokenKey: fields.bytes() };
    return { type: 'auth', settings };
  }
  if (part === PART.user) {
    const [hash, withoutPassword, since] = [fields.bytes(), fields.flags(1) === 1, fields.count()];
    return { type: 'auth', user: { name, hash, withoutPassword, since, roles: fields.rest((each) => each.text()) } };
  }
  if (part !== PART.role) return undefined;
  const permissions = fields.rest((each) => ({
    key: each.bytes(),
    rangeEnd: each.bytes(),
    access: each.choice(accesses),
  }));
  return { type: 'auth', role: { name, permissions } };
}
