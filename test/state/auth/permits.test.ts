/** Who may do what: random runs beside the model, and cases of their own (A1, A2). COUNT. */
import { describe, expect, it } from 'vitest';
import { type Caller, memberItself } from '../../../src/state/auth/caller.ts';
import { authChange } from '../../../src/state/auth/change.ts';
import type { Command, Range, TxnOp } from '../../../src/state/command.ts';
import { bytes, compare, del, put, range, txn } from '../commands.ts';
import { attachedBySomebodyElse, Ruled, runRuled, setUp } from './ruled.ts';

const count = Number(process.env['COUNT'] ?? 12_000);

function ruled(): Ruled {
  const world = new Ruled();
  for (const change of setUp()) expect(world.as(memberItself, change)).toMatchObject({ ok: true });
  return world;
}

describe('permits', () => {
  it('let users do exactly what their roles allow at the time, and a refusal changes nothing', {
    tags: ['slow'],
    timeout: 3_600_000,
  }, () => {
    let [allowed, denied] = [0, 0];
    for (let seed = 0; allowed + denied < count; seed++) {
      const run = runRuled(seed);
      allowed += run.allowed;
      denied += run.denied;
    }
    expect(Math.min(allowed, denied)).toBeGreaterThan(count / 5);
  });

  it('ask for WRITE of all keys of a lease, however many it has, until somebody else adds one', attachedBySomebodyElse);

  // etcd did not look into txns in txns (CVE-2026-33343), nor at what puts in txns read and attach (CVE-2026-44283).
  it('look at all that a txn may do, at every depth, and while growth is refused', () => {
    const world = ruled();
    world.as(memberItself, authChange('grantPermission', { role: 'ann', key: bytes('a'), access: 'write' }));
    world.as(memberItself, { type: 'grant', id: 5n, ttlMs: 60_000 });
    world.as(memberItself, put('k', 'v', { lease: 5n }));
    const others = [put('k', ''), del('k'), range('k'), range('a', '\0'), del('a', '', true)];
    const ops: readonly TxnOp[] = [...others, put('a', '', { prevKv: true }), put('a', '', { lease: 5n })];
    for (const op of ops)
      for (const command of [txn([], [op]), txn([], [], [txn([], [txn([], [], [op])])])])
        expect(world.by('ann', command), `${op.type} in a txn`).toMatchObject({ refusal: 'permissionDenied' });
    expect(world.by('ann', txn([], [txn([], [put('a', 'v')])]))).toMatchObject({ ok: true });
    world.as(memberItself, { type: 'alarm', action: 'activate', member: 1n, kind: 'noSpace' });
    for (const command of [del('k'), put('k', 'v'), authChange('disable'), { type: 'revoke', id: 5n } as const])
      expect(world.by('ann', command)).toMatchObject({ refusal: 'permissionDenied' });
  });

  it('know callers by the password they showed, and refuse all commands of nobody but those of members', () => {
    const world = ruled();
    const grant: Command = { type: 'grant', id: 5n, ttlMs: 60_000 };
    expect(world.as(undefined, grant)).toMatchObject({ refusal: 'userEmpty' });
    expect(world.as({ user: 'ann', since: 1 }, grant)).toMatchObject({ refusal: 'authOldRevision' });
    expect(world.as({ user: 'zoe', since: 1 }, grant)).toMatchObject({ refusal: 'authOldRevision' });
    expect(world.by('ann', { type: 'compact', revision: 1 })).toMatchObject({ refusal: 'permissionDenied' });
    expect(world.by('ann', authChange('disable'))).toMatchObject({ refusal: 'permissionDenied' });
    expect(world.as(undefined, { type: 'expire', term: 1, leases: [] })).toMatchObject({ ok: true });
    expect(world.as(memberItself, grant)).toMatchObject({ ok: true });
    const before = world.machine.users.user('ann')?.since as number;
    world.as(memberItself, authChange('changePassword', { user: 'ann', secret: bytes('other') }));
    expect(world.as({ user: 'ann', since: before }, grant)).toMatchObject({ refusal: 'authOldRevision' });
  });

  it('judge reads like the same reads in a txn', () => {
    const { machine } = ruled();
    const ann: Caller = { user: 'ann', since: machine.users.user('ann')?.since as number };
    const asked: Range = range('a', 'b');
    expect(machine.permits.readDenial(ann, asked)).toBe('permissionDenied');
    expect(machine.permits.txnDenial(ann, txn([compare('a', 'mod', 'equal', 0)], []))).toBe('permissionDenied');
    expect(machine.permits.txnDenial(ann, txn([], [], [txn([], [asked])]))).toBe('permissionDenied');
    expect(machine.permits.readDenial(undefined, asked)).toBe('userEmpty');
    expect(machine.permits.rootDenial(ann)).toBe('permissionDenied');
    expect(machine.permits.callerDenial(ann)).toBe(undefined);
  });
});
