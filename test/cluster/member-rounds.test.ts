/**
 * The small form of `npm run members`: one round of each kind.
 * @module-tag slow
 */
import { expect, test } from 'vitest';
import { runChanges } from '../../cluster/changes/run.ts';

const seed = BigInt(process.env['SEED'] ?? 20261224);

test('members are replaced and exchanged under load: nothing is lost or ends early', {
  timeout: 300_000,
}, async () => {
  const report = await runChanges({ rounds: 1, leases: 50, seed, say: () => undefined });
  expect(report.violations).toEqual([]);
  expect(report.renewals).toBeGreaterThan(50);
  expect(report.putsAcknowledged).toBeGreaterThan(100);
});
