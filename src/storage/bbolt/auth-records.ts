/**
 * Converts users and roles to and from etcd's buckets: the settings in `auth`, and `authpb.User` and `authpb.Role` messages keyed by name.
 * Both systems store passwords as bcrypt hashes. The token signing key is omitted, because anyone with a backup could use it to forge
 * tokens.
 */
import { emptyBytes } from '../../base/bytes.ts';
import { accessTypes } from '../../state/auth/change.ts';
import type { AuthRecord, AuthSettings, Permission, Role, User } from '../../state/auth/codec.ts';
import { encodeField } from './records.ts';

type Item = readonly [key: Buffer, value: Buffer];

/** Items of the buckets, each ascending by key. */
export interface AuthItems {
  readonly auth: readonly Item[];
  readonly authRoles: readonly Item[];
  readonly authUsers: readonly Item[];
}

export function authItems(records: readonly AuthRecord[]): AuthItems {
  const items = { auth: [] as Item[], authRoles: [] as Item[], authUsers: [] as Item[] };
  for (const record of records) {
    if ('settings' in record) items.auth.push(...settingsItems(record.settings));
    else if ('user' in record) items.authUsers.push([Buffer.from(record.user.name), encodeUser(record.user)]);
    else items.authRoles.push([Buffer.from(record.role.name), encodeRole(record.role)]);
  }
  return items;
}

/** Reads the auth records of a file. Returns undefined if any is malformed. */
export function readAuth(file: {
  items(bucket: string): Iterable<{ readonly key: Buffer; readonly value: Buffer }>;
}): readonly AuthRecord[] | undefined {
  const settingsByName = new Map(
    [...file.items('auth')].map(({ key, value }) => [key.toString('latin1'), Buffer.from(value)]),
  );
  const revisionBytes = settingsByName.get('authRevision');
  const revision = revisionBytes?.length === 8 ? Number(revisionBytes.readBigUInt64BE(0)) : 1;
  const enabled = settingsByName.get('authEnabled')?.[0] === 1;
  const roles = [...file.items('authRoles')].map(({ key, value }) => readRole(key.toString('utf8'), value));
  const users = [...file.items('authUsers')].map(({ key, value }) => readUser(key.toString('utf8'), value, revision));
  if (!enabled && roles.length + users.length === 0) return [];
  const records: AuthRecord[] = [{ type: 'auth', settings: { enabled, revision, tokenKey: emptyBytes } }];
  for (const user of users) if (user !== undefined) records.push({ type: 'auth', user });
  for (const role of roles) if (role !== undefined) records.push({ type: 'auth', role });
  return records.length === 1 + roles.length + users.length ? records : undefined;
}

function settingsItems({ enabled, revision }: AuthSettings): readonly Item[] {
  const number = Buffer.alloc(8);
  number.writeBigUInt64BE(BigInt(revision));
  return [
    [Buffer.from('authEnabled'), Buffer.of(Number(enabled))],
    [Buffer.from('authRevision'), number],
  ];
}

function encodeUser({ name, hash, roles, withoutPassword }: User): Buffer {
  return Buffer.concat([
    encodeField(1, Buffer.from(name)),
    encodeField(2, hash),
    ...roles.map((role) => encodeField(3, Buffer.from(role))),
    ...(withoutPassword ? [encodeField(4, Buffer.of(1 << 3, 1))] : []),
  ]);
}

/** `since` is the auth revision at which the password was set. etcd does not store it, so the file's auth revision is used. */
function readUser(name: string, bytes: Buffer, since: number): User | undefined {
  const fields = decodeFields(bytes);
  if (fields === undefined) return undefined;
  const fieldBytes = (number: number): readonly Buffer[] =>
    fields.flatMap((each) => (each.number === number ? [each.bytes] : []));
  const options = decodeFields(fieldBytes(4)[0] ?? Buffer.alloc(0));
  const withoutPassword = options?.some(({ number, value }) => number === 1 && value === 1) === true;
  return {
    name,
    hash: fieldBytes(2)[0] ?? emptyBytes,
    withoutPassword,
    since,
    roles: fieldBytes(3).map((role) => role.toString('utf8')),
  };
}

function encodeRole({ name, permissions }: Role): Buffer {
  const encodePermission = ({ key, rangeEnd, access }: Permission): Buffer => {
    const type = accessTypes.indexOf(access);
    return Buffer.concat([
      type === 0 ? Buffer.alloc(0) : Buffer.of(1 << 3, type),
      encodeField(2, key),
      encodeField(3, rangeEnd),
    ]);
  };
  return Buffer.concat([
    encodeField(1, Buffer.from(name)),
    ...permissions.map((permission) => encodeField(2, encodePermission(permission))),
  ]);
}

function readRole(name: string, bytes: Buffer): Role | undefined {
  const permissions = decodeFields(bytes)
    ?.filter(({ number }) => number === 2)
    .map((each) => readPermission(each.bytes));
  const known = permissions?.flatMap((permission) => permission ?? []);
  return known === undefined || known.length !== permissions?.length ? undefined : { name, permissions: known };
}

function readPermission(bytes: Buffer): Permission | undefined {
  const fields = decodeFields(bytes);
  const access = accessTypes[fields?.find(({ number }) => number === 1)?.value ?? 0];
  if (fields === undefined || access === undefined) return undefined;
  const fieldBytes = (number: number): Uint8Array => fields.find((each) => each.number === number)?.bytes ?? emptyBytes;
  return { key: fieldBytes(2), rangeEnd: fieldBytes(3), access };
}

interface Field {
  readonly number: number;
  readonly value: number;
  /** A copy. */
  readonly bytes: Buffer;
}

/** Decodes all fields of a protobuf message, including repeated ones. Returns undefined if it is malformed. */
function decodeFields(bytes: Buffer): readonly Field[] | undefined {
  const fields: Field[] = [];
  let offset = 0;
  const varint = (): number => {
    let value = 0;
    for (let scale = 1; offset < bytes.length; scale *= 128) {
      const byte = bytes[offset++] as number;
      value += (byte & 127) * scale;
      if (byte < 128) break;
    }
    return value;
  };
  while (offset < bytes.length) {
    const tag = varint();
    const value = varint();
    const length = (tag & 7) === 2 ? value : 0;
    if (((tag & 7) !== 2 && (tag & 7) !== 0) || offset + length > bytes.length) return undefined;
    fields.push({ number: tag >> 3, value, bytes: Buffer.from(bytes.subarray(offset, offset + length)) });
    offset += length;
  }
  return fields;
}
