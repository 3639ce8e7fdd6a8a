import { expect, test } from 'vitest';
import { SnapshotWaitWarning } from '../../../src/server/monitoring/leader-log.ts';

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
