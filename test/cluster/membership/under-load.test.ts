/**
 * A short run of `npm run members`, with one round of each kind.
 * @module-tag slow
 */
import { expect, test } from 'vitest';
import { runChanges } from '../../../cluster/chaos/membership/scenario.ts';

const seed = BigInt(process.env['SEED'] ?? 20261224);

test('replacing members under load loses no write and expires no lease early', {
  timeout: 300_000,
}, async () => {
  const report = await runChanges({ rounds: 1, leases: 50, seed, log: () => undefined });
  expect(report.violations).toEqual([]);
  expect(report.renewals).toBeGreaterThan(50);
  expect(report.putsAcknowledged).toBeGreaterThan(100);
});
