/**
 * Converts users and roles to and from etcd's buckets: the settings in `auth`, and `authpb.User` and `authpb.Role`
 * messages keyed by name. Both systems store passwords as bcrypt hashes. The token signing key is omitted, because
 * anyone with a backup could use it to forge tokens.
 */
import { emptyBytes } from '../../../base/bytes.ts';
import { accessTypes } from '../../../core/store/commands/auth-change.ts';
import type { AuthRecord, AuthSettings, Permission, Role, User } from '../../../core/store/records/auth-record.ts';
import { type BucketItem, uint64 } from './buckets.ts';
import { encodeField, encodeMessage } from './messages.ts';
import type { EtcdFile } from './reader.ts';

/** Items by bucket name, ascending by key. */
type AuthItems = Record<'auth' | 'authRoles' | 'authUsers', BucketItem[]>;

export function authItems(records: readonly AuthRecord[]): AuthItems {
  const items: AuthItems = { auth: [], authRoles: [], authUsers: [] };
  for (const record of records) {
    if ('settings' in record) items.auth.push(...settingsItems(record.settings));
    else if ('user' in record) items.authUsers.push([Buffer.from(record.user.name), encodeUser(record.user)]);
    else items.authRoles.push([Buffer.from(record.role.name), encodeRole(record.role)]);
  }
  return items;
}

/** Reads the auth records of a file. Returns undefined if any is malformed. */
export function readAuth(file: Pick<EtcdFile, 'items'>): readonly AuthRecord[] | undefined {
  const settingsByName = new Map([...file.items('auth')].map(({ key, value }) => [key.toString('latin1'), value]));
  const encodedRevision = settingsByName.get('authRevision');
  const revision = encodedRevision?.length === 8 ? Number(encodedRevision.readBigUInt64BE(0)) : 1;
  const enabled = settingsByName.get('authEnabled')?.[0] === 1;
  const roles = [...file.items('authRoles')].map(({ key, value }) => readRole(key.toString('utf8'), value));
  const users = [...file.items('authUsers')].map(({ key, value }) => readUser(key.toString('utf8'), value, revision));
  if (!enabled && roles.length + users.length === 0) return [];
  const records: AuthRecord[] = [{ type: 'auth', settings: { enabled, revision, tokenKey: emptyBytes } }];
  for (const user of users) if (user !== undefined) records.push({ type: 'auth', user });
  for (const role of roles) if (role !== undefined) records.push({ type: 'auth', role });
  return records.length === 1 + roles.length + users.length ? records : undefined;
}

function settingsItems({ enabled, revision }: AuthSettings): BucketItem[] {
  return [
    [Buffer.from('authEnabled'), Buffer.of(Number(enabled))],
    [Buffer.from('authRevision'), uint64(BigInt(revision))],
  ];
}

function encodeUser({ name, hash, roles, withoutPassword }: User): Buffer {
  return Buffer.concat([
    encodeField(1, Buffer.from(name)),
    encodeField(2, hash),
    ...roles.map((role) => encodeField(3, Buffer.from(role))),
    ...(withoutPassword ? [encodeField(4, encodeMessage([1]))] : []),
  ]);
}

/** etcd does not store `User.since`, so the file's auth revision is used. */
function readUser(name: string, bytes: Buffer, since: number): User | undefined {
  const fields = decodeFields(bytes);
  if (fields === undefined) return undefined;
  const options = decodeFields(fieldBytes(fields, 4)[0] ?? Buffer.alloc(0));
  const withoutPassword = options?.some(({ number, value }) => number === 1 && value === 1) === true;
  const roles = fieldBytes(fields, 3).map((role) => role.toString('utf8'));
  return { name, hash: fieldBytes(fields, 2)[0] ?? emptyBytes, withoutPassword, since, roles };
}

function encodeRole({ name, permissions }: Role): Buffer {
  const encoded = permissions.map((permission) => encodeField(2, encodePermission(permission)));
  return Buffer.concat([encodeField(1, Buffer.from(name)), ...encoded]);
}

function encodePermission({ key, rangeEnd, access }: Permission): Buffer {
  return Buffer.concat([encodeMessage([accessTypes.indexOf(access)]), encodeField(2, key), encodeField(3, rangeEnd)]);
}

function readRole(name: string, bytes: Buffer): Role | undefined {
  const fields = decodeFields(bytes);
  const permissions = fields && fieldBytes(fields, 2).map(readPermission);
  return permissions?.every((permission) => permission !== undefined) ? { name, permissions } : undefined;
}

function readPermission(bytes: Buffer): Permission | undefined {
  const fields = decodeFields(bytes);
  const access = accessTypes[fields?.find(({ number }) => number === 1)?.value ?? 0];
  if (fields === undefined || access === undefined) return undefined;
  return { key: fieldBytes(fields, 2)[0] ?? emptyBytes, rangeEnd: fieldBytes(fields, 3)[0] ?? emptyBytes, access };
}

function fieldBytes(fields: readonly Field[], number: number): Buffer[] {
  return fields.filter((field) => field.number === number).map(({ bytes }) => bytes);
}

interface Field {
  readonly number: number;
  readonly value: number;
  /** A copy of a length-delimited field's contents. Empty for an integer, which is in `value`. */
  readonly bytes: Buffer;
}

/** Decodes all fields of a protobuf message, including repeated ones. Returns undefined if it is malformed. */
function decodeFields(bytes: Buffer): readonly Field[] | undefined {
  const fields: Field[] = [];
  let offset = 0;
  /** A truncated varint leaves `offset` beyond the end, which the bounds check below rejects. */
  const varint = (): number => {
    for (let value = 0, multiplier = 1; ; multiplier *= 128) {
      const byte = bytes[offset++] ?? 0;
      value += (byte & 127) * multiplier;
      if (byte < 128) return value;
    }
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
