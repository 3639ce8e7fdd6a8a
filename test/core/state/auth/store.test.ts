/** Changes to users and roles: etcd-compatible errors, backend records and log encoding. */
import { describe, expect, it } from 'vitest';
import { entryFormats } from '../../../../src/base/data-format.ts';
import { authLimits } from '../../../../src/core/state/auth/store.ts';
import { loadState } from '../../../../src/core/state/state-loader.ts';
import { StateMachine } from '../../../../src/core/state/state-machine.ts';
import { type AuthChange, authChange } from '../../../../src/core/store/commands/auth-change.ts';
import { decodeCommand, encodeCommand, packCommands } from '../../../../src/core/store/commands/codec.ts';
import { bytes, MachineDriver, put } from '../support/commands.ts';

const origin = { member: 0xfedcba9876543210n, boot: 3, seq: 70_000 };
const makeNames = (prefix: string, count: number) => Array.from({ length: count }, (_, i) => `${prefix}${i}`);

/** Converts bytes to hexadecimal, so that Buffers and Uint8Arrays compare equal. */
function normalize(value: unknown): unknown {
  if (value instanceof Uint8Array) return Buffer.from(value).toString('hex');
  if (typeof value !== 'object' || value === null) return value;
  if (Array.isArray(value)) return value.map(normalize);
  return Object.fromEntries(Object.entries(value).map(([name, inner]) => [name, normalize(inner)]));
}

describe('an auth change', () => {
  const driver = new MachineDriver(new StateMachine());
  const { users } = driver.machine;
  const steps: [AuthChange, string | number, number][] = [
    [authChange('enable'), 'rootUserMissing', 1],
    [authChange('disable'), 0, 1],
    [authChange('addUser'), 'userEmpty', 1],
    [authChange('addUser', { user: 'root', secret: bytes('hash') }), 1, 2],
    [authChange('addUser', { user: 'root' }), 'userExists', 2],
    [authChange('enable'), 'rootRoleMissing', 2],
    [authChange('deleteRole', { role: 'root' }), 'roleNotFound', 2],
    [authChange('grantRole', { user: 'root', role: 'root' }), 1, 3],
    [authChange('grantRole', { user: 'root', role: 'root' }), 0, 3],
    [authChange('grantRole', { user: 'ann', role: 'r' }), 'userNotFound', 3],
    [authChange('addUserWithoutPassword', { user: 'ann' }), 1, 4],
    [authChange('grantRole', { user: 'ann', role: 'r' }), 'roleNotFound', 4],
    [authChange('addRole'), 'roleEmpty', 4],
    [authChange('addRole', { role: 'r' }), 1, 5],
    [authChange('addRole', { role: 'r' }), 'roleExists', 5],
    [authChange('grantPermission', { role: 'x' }), 'badAuthChange', 5],
    [authChange('grantPermission', { role: 'x', key: bytes('a') }), 'roleNotFound', 5],
    [authChange('grantPermission', { role: 'r', key: bytes('b'), access: 'write' }), 1, 6],
    [authChange('grantPermission', { role: 'r', key: bytes('a'), rangeEnd: bytes('\0') }), 1, 7],
    [authChange('grantPermission', { role: 'r', key: bytes('b') }), 1, 8],
    [authChange('revokePermission', { role: 'r', key: bytes('c') }), 'permissionNotGranted', 8],
    [authChange('revokePermission', { role: 'r', key: bytes('b') }), 1, 9],
    [authChange('grantRole', { user: 'ann', role: 'r' }), 1, 10],
    [authChange('revokeRole', { user: 'ann', role: 'q' }), 'roleNotGranted', 10],
    [authChange('changePassword', { user: 'ann', secret: bytes('hash') }), 1, 11],
    [authChange('changePassword', { user: 'bob' }), 'userNotFound', 11],
    [authChange('enable', { secret: bytes('key') }), 1, 11],
  ];

  it('has the outcomes and revisions of etcd', () => {
    for (const [change, expected, revision] of steps) {
      const outcome = driver.do(change);
      const actual = outcome.ok ? (outcome.result.type === 'done' ? outcome.result.touched : -1) : outcome.reason;
      expect(actual, JSON.stringify(change.action)).toBe(expected);
      expect(users.settings.revision, change.action).toBe(revision);
    }
    expect(normalize(users.user('ann'))).toMatchObject({ hash: '', since: 11, roles: ['r'] });
    expect(normalize(users.settings)).toMatchObject({ enabled: true, tokenKey: '6b6579' });
    expect(users.userNames()).toEqual(['ann', 'root']);
    expect(users.matchesDigest).toBe(true);
  });

  it('cannot remove the root user or role while authentication is enabled', () => {
    const fixed = ['deleteUser', 'revokeRole', 'deleteRole'] as const;
    for (const action of fixed) {
      expect(users.apply(authChange(action, { user: 'root', role: 'root' }))).toMatchObject({
        reason: 'badAuthChange',
      });
    }
    users.apply(authChange('disable'));
    expect(users.apply(authChange('deleteRole', { role: 'r' }))).toMatchObject({ touched: 1 });
    expect(users.user('ann')?.roles).toEqual([]);
    expect(users.apply(authChange('deleteUser', { user: 'root' }))).toMatchObject({ touched: 1 });
    expect(users.matchesDigest).toBe(true);
  });

  it('is rejected beyond the limits', { tags: ['slow'] }, () => {
    const { users: full } = new StateMachine();
    const long = 'x'.repeat(authLimits.nameBytesMax + 1);
    expect(full.apply(authChange('addUser', { user: long }))).toMatchObject({ reason: 'tooManyUsers' });
    expect(full.apply(authChange('addRole', { role: long }))).toMatchObject({ reason: 'tooManyUsers' });
    for (const role of makeNames('r', authLimits.rolesMax)) full.apply(authChange('addRole', { role }));
    expect(full.apply(authChange('addRole', { role: 'more' }))).toMatchObject({ reason: 'tooManyUsers' });
    for (const user of makeNames('u', authLimits.usersMax)) full.apply(authChange('addUser', { user }));
    expect(full.apply(authChange('addUser', { user: 'more' }))).toMatchObject({ reason: 'tooManyUsers' });
    const key = bytes('k'.repeat(authLimits.roleBytesMax));
    expect(full.apply(authChange('grantPermission', { role: 'r0', key }))).toMatchObject({ reason: 'tooManyUsers' });
  });

  it('matches the golden bytes and uses its own entry format', () => {
    const command = authChange('grantPermission', {
      role: 'r',
      key: bytes('a'),
      rangeEnd: bytes('b'),
      access: 'write',
    });
    const encoded = encodeCommand({ origin, command, caller: { user: 'ann', since: 9 } });
    expect(Buffer.from(encoded).toString('hex')).toBe(
      '9ecffedcba987654321003ce0001117010a3616e6e090f0aa0a172c400c40161c4016201',
    );
    expect(normalize(decodeCommand(encoded))).toEqual(
      normalize({ origin, command, caller: { user: 'ann', since: 9 } }),
    );
    const plainPut = encodeCommand({ origin, command: put('k', 'v') });
    const putBy = encodeCommand({ origin, command: put('k', 'v'), caller: { user: 'ann', since: 9 } });
    expect(packCommands([plainPut, plainPut])[0]).toBe(entryFormats.plain);
    expect(packCommands([plainPut, putBy])[0]).toBe(entryFormats.withUsers);
    expect(packCommands([encodeCommand({ origin, command })])[0]).toBe(entryFormats.withUsers);
  });
});

describe('the backend', () => {
  // etcd had a bug that lost users after some snapshots.
  it('stores and restores users and roles', () => {
    const driver = new MachineDriver(new StateMachine());
    const { machine } = driver;
    const records = new Map<string, Uint8Array>();
    const write = (): void => {
      for (const { key, value } of machine.takeBackendBatch()?.ops ?? []) {
        const name = Buffer.from(key).toString('hex');
        if (value === undefined) records.delete(name);
        else records.set(name, Uint8Array.from(value));
      }
    };
    driver.entry(put('k', 'v'));
    const before = machine.digest();
    write();
    expect([...records.keys()].filter((key) => key.startsWith('05'))).toEqual([]);
    driver.entry(
      authChange('addUser', { user: 'ä', secret: bytes('hash') }),
      authChange('addUser', { user: 'gone' }),
      authChange('addRole', { role: 'r' }),
      authChange('grantPermission', { role: 'r', key: bytes('a'), rangeEnd: bytes('b'), access: 'readWrite' }),
      authChange('grantRole', { user: 'ä', role: 'r' }),
    );
    write();
    driver.do(authChange('deleteUser', { user: 'gone' }));
    write();
    const authRecords = [...records].filter(([key]) => key.startsWith('05')).sort();
    expect(authRecords.map(([key, value]) => `${key} ${Buffer.from(value.subarray(0, -4)).toString('hex')}`)).toEqual([
      '0500 930007c400',
      '0501c3a4 94c404686173680002a172',
      '050272 93c40161c4016202',
    ]);
    expect(machine.digest()).not.toBe(before);
    const backend = [...records].sort(([a], [b]) => (a < b ? -1 : 1));
    const loaded = loadState(backend.map(([key, value]) => ({ key: Buffer.from(key, 'hex'), value })));
    if (!(loaded instanceof StateMachine)) throw new Error(loaded.message);
    expect(loaded.digest()).toBe(machine.digest());
    expect(normalize(loaded.users.user('ä'))).toEqual(normalize(machine.users.user('ä')));
    expect(normalize(loaded.users.role('r'))).toEqual(normalize(machine.users.role('r')));
    expect(normalize(loaded.users.settings)).toEqual(normalize(machine.users.settings));
    expect(loaded.users.sizeBytes).toBe(machine.users.sizeBytes);
    expect(loaded.users.matchesDigest).toBe(true);
  });
});
