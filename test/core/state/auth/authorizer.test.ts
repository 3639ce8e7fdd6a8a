/**
 * Tests authorization against the model and in specific cases (A1, A2). The COUNT variable sets the number of random
 * checks.
 */
import { describe, expect, it } from 'vitest';
import { authChange } from '../../../../src/core/store/commands/auth-change.ts';
import { type Caller, internalCaller } from '../../../../src/core/store/commands/caller.ts';
import type { Command, Range, TxnOp } from '../../../../src/core/store/commands/command.ts';
import { bytes, compare, del, put, range, txn } from '../support/commands.ts';
import { AuthFixture, checkLeaseCacheInvalidation, runAuthModel, setUp } from './fixture.ts';

const count = Number(process.env['COUNT'] ?? 12_000);

function createFixture(): AuthFixture {
  const fixture = new AuthFixture();
  for (const change of setUp()) expect(fixture.as(internalCaller, change)).toMatchObject({ ok: true });
  return fixture;
}

describe('Authorizer', () => {
  it('allows exactly what the current roles permit, and a denied command changes nothing', { tags: ['slow'] }, () => {
    let [allowed, denied] = [0, 0];
    for (let seed = 0; allowed + denied < count; seed++) {
      const run = runAuthModel(seed);
      allowed += run.allowed;
      denied += run.denied;
    }
    expect(Math.min(allowed, denied)).toBeGreaterThan(count / 5);
  });

  it(
    'requires write access to all keys of a lease, including those that other users attach',
    checkLeaseCacheInvalidation,
  );

  // etcd did not check nested txns (CVE-2026-33343), or the prev_kv and lease of puts in txns (CVE-2026-44283).
  it('checks every operation of a txn at every depth, also under a NOSPACE alarm', () => {
    const fixture = createFixture();
    fixture.as(internalCaller, authChange('grantPermission', { role: 'ann', key: bytes('a'), access: 'write' }));
    fixture.as(internalCaller, { type: 'grant', id: 5n, ttlMs: 60_000 });
    fixture.as(internalCaller, put('k', 'v', { lease: 5n }));
    const others = [put('k', ''), del('k'), range('k'), range('a', '\0'), del('a', '', true)];
    const ops: readonly TxnOp[] = [...others, put('a', '', { prevKv: true }), put('a', '', { lease: 5n })];
    for (const op of ops) {
      for (const command of [txn([], [op]), txn([], [], [txn([], [txn([], [], [op])])])]) {
        expect(fixture.by('ann', command), `${op.type} in a txn`).toMatchObject({ reason: 'permissionDenied' });
      }
    }
    expect(fixture.by('ann', txn([], [txn([], [put('a', 'v')])]))).toMatchObject({ ok: true });
    fixture.as(internalCaller, { type: 'alarm', action: 'activate', member: 1n, kind: 'noSpace' });
    for (const command of [del('k'), put('k', 'v'), authChange('disable'), { type: 'revoke', id: 5n } as const]) {
      expect(fixture.by('ann', command)).toMatchObject({ reason: 'permissionDenied' });
    }
  });

  it('rejects stale credentials, and allows only internal commands without a caller', () => {
    const fixture = createFixture();
    const grant: Command = { type: 'grant', id: 5n, ttlMs: 60_000 };
    expect(fixture.as(undefined, grant)).toMatchObject({ reason: 'userEmpty' });
    expect(fixture.as({ user: 'ann', since: 1 }, grant)).toMatchObject({ reason: 'authOldRevision' });
    expect(fixture.as({ user: 'zoe', since: 1 }, grant)).toMatchObject({ reason: 'authOldRevision' });
    expect(fixture.by('ann', { type: 'compact', revision: 1 })).toMatchObject({ reason: 'permissionDenied' });
    expect(fixture.by('ann', authChange('disable'))).toMatchObject({ reason: 'permissionDenied' });
    expect(fixture.as(undefined, { type: 'expire', term: 1, leases: [] })).toMatchObject({ ok: true });
    expect(fixture.as(internalCaller, grant)).toMatchObject({ ok: true });
    const before = fixture.machine.users.user('ann')?.since as number;
    fixture.as(internalCaller, authChange('changePassword', { user: 'ann', secret: bytes('other') }));
    expect(fixture.as({ user: 'ann', since: before }, grant)).toMatchObject({ reason: 'authOldRevision' });
  });

  it('checks reads in the same way inside and outside a txn', () => {
    const { machine } = createFixture();
    const ann: Caller = { user: 'ann', since: machine.users.user('ann')?.since as number };
    const request: Range = range('a', 'b');
    expect(machine.authorizer.checkRead(ann, request)).toBe('permissionDenied');
    expect(machine.authorizer.checkTxn(ann, txn([compare('a', 'mod', 'equal', 0)], []))).toBe('permissionDenied');
    expect(machine.authorizer.checkTxn(ann, txn([], [], [txn([], [request])]))).toBe('permissionDenied');
    expect(machine.authorizer.checkRead(undefined, request)).toBe('userEmpty');
    expect(machine.authorizer.checkRoot(ann)).toBe('permissionDenied');
    expect(machine.authorizer.checkCaller(ann)).toBe(undefined);
  });
});
