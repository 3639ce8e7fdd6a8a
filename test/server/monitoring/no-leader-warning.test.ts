import { expect, test } from 'vitest';
import { NoLeaderWarning } from '../../../src/server/monitoring/leader-log.ts';

const absent = () => [{ name: 'n2', url: 'http://10.0.0.2:2380' }];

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
