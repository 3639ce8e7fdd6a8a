/**
 * Users and roles round-trip through etcd's format. `etcd-tools.test.ts` and the cluster tests check them against etcd
 * itself.
 */
import { expect, test } from 'vitest';
import type { AuthRecord } from '../../../../src/core/store/records/auth-record.ts';
import { authItems, readAuth } from '../../../../src/storage/format/bbolt/auth-records.ts';

const bytes = (text: string): Uint8Array => Uint8Array.from(Buffer.from(text));
const records: readonly AuthRecord[] = [
  { type: 'auth', settings: { enabled: true, revision: 300, tokenKey: bytes('') } },
  {
    type: 'auth',
    user: { name: 'anna', hash: bytes('$2b$10$x'), withoutPassword: false, since: 300, roles: ['r', 'ü'] },
  },
  { type: 'auth', user: { name: 'certified', hash: bytes(''), withoutPassword: true, since: 300, roles: [] } },
  {
    type: 'auth',
    role: {
      name: 'r',
      permissions: [
        { key: bytes('a'), rangeEnd: bytes(''), access: 'read' },
        { key: bytes('b'.repeat(300)), rangeEnd: bytes('\0'), access: 'readWrite' },
      ],
    },
  },
  { type: 'auth', role: { name: 'ü', permissions: [] } },
];
const fakeFile = (items: ReturnType<typeof authItems>) => ({
  items: (bucket: string) =>
    (bucket in items ? items[bucket as keyof typeof items] : []).map(([key, value]) => ({ key, value })),
});

test('users and roles round-trip', () => {
  // A clone has plain arrays in place of buffers.
  expect(structuredClone(readAuth(fakeFile(authItems(records))))).toEqual(records);
});

test('a cluster without users has no records, and damage is detected', () => {
  expect(readAuth(fakeFile({ auth: [], authRoles: [], authUsers: [] }))).toEqual([]);
  const items = authItems(records);
  const cut = items.authRoles.map(([key, value]) => [key, value.subarray(0, -1)] as const);
  expect(readAuth(fakeFile({ ...items, authRoles: cut }))).toBeUndefined();
});

test.each([
  ['after a tag', [0x12]],
  ['within a varint', [0x12, 0x80]],
])('a user that is cut off %s is rejected', (_, rest) => {
  const user = [Buffer.from('a'), Buffer.of(0x0a, 1, 0x61, ...rest)] as const;
  expect(readAuth(fakeFile({ auth: [], authRoles: [], authUsers: [user] }))).toBeUndefined();
});
