import { expect, test } from 'vitest';
import { NoLeaderWarning, SnapshotWaitWarning } from '../../../src/server/monitoring/leader-log.ts';

const absent = () => [{ label: 'n2 at http://10.0.0.2:2380' }];

test('a long time without a leader causes a periodic warning that names the unreachable members', () => {
  const wait = new NoLeaderWarning();
  expect(wait.check(0, false, absent)).toBeUndefined();
  expect(wait.check(19_000, false, absent)).toBeUndefined();
  expect(wait.check(20_000, false, absent)).toBe(
    'no leader for 20 s, and these members are unreachable: n2 at http://10.0.0.2:2380; start them; if they have moved, set --peer-dial; if they are permanently lost, see docs/BACKUPS.md#when-a-majority-is-lost',
  );
  expect(wait.check(30_000, false, absent)).toBeUndefined();
  expect(wait.check(620_000, false, () => [])).toContain('all members are reachable');
  expect(wait.check(620_001, true, absent)).toBeUndefined();
  expect(wait.check(620_002, false, absent)).toBeUndefined();
  expect(wait.check(641_000, false, absent)).toContain('no leader for 21 s');
});

test('the warning gives the reason of a rejected handshake instead of advice for lost members', () => {
  const wait = new NoLeaderWarning();
  const members = () => [...absent(), { label: 'n3 at http://10.0.0.3:2380', rejection: 'too old' }];
  wait.check(0, false, members);
  expect(wait.check(20_000, false, members)).toBe(
    'no leader for 20 s, and the handshake with n3 at http://10.0.0.3:2380 fails: too old',
  );
});

test('V4: a long wait for a snapshot causes one warning, which says whether there is a leader', () => {
  const wait = new SnapshotWaitWarning();
  expect(wait.check(0, true, false)).toBeUndefined();
  expect(wait.check(59_000, true, false)).toBeUndefined();
  expect(wait.check(60_000, true, false)).toMatch(
    /there is no leader.*if all members log this, no intact backend is left/,
  );
  expect(wait.check(120_000, true, true)).toBeUndefined();
  // A snapshot has arrived, so the next wait warns again.
  expect(wait.check(130_000, false, true)).toBeUndefined();
  expect(wait.check(200_000, true, true)).toBeUndefined();
  expect(wait.check(260_000, true, true)).toMatch(/the leader has not sent a snapshot yet/);
});
