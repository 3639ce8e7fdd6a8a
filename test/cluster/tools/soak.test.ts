/**
 * One round of `npm run chaos -- --soak`.
 * @module-tag extended
 */
import { expect, test } from 'vitest';
import { runSoak } from '../../../cluster/chaos/soak/scenario.ts';

test('one round of operations with TLS and authentication causes only explained errors', {
  tags: ['linux'],
  timeout: 300_000,
}, async () => {
  const report = await runSoak({ seconds: 0, leases: 10, seed: 1n, log: () => undefined });
  expect(report.violations).toEqual([expect.stringContaining('growth is unchecked')]);
  expect(report).toMatchObject({ operations: 6, membersAdded: 3, sessions: 6 });
  expect(report.clientErrors).toBeGreaterThan(0);
  expect(report.putsAcknowledged).toBeGreaterThan(10);
});
