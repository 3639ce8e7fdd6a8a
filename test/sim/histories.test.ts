/**
 * Tests the checkers themselves. Each invalid history must be rejected with the invariant that it breaks, and each
 * tricky valid history must pass.
 */
import { expect, test } from 'vitest';
import { badCompactionHistories, legalCompactionHistories } from './checks/histories/compaction-histories.ts';
import { badExpiryHistories, legalExpiryHistories } from './checks/histories/expiry-histories.ts';
import { badKeyHistories } from './checks/histories/key-histories.ts';
import { badLeaseHistories } from './checks/histories/lease-histories.ts';
import { legalKeyHistories } from './checks/histories/legal-key-histories.ts';
import { legalLeaseHistories } from './checks/histories/legal-lease-histories.ts';
import { badLockHistories, legalLockHistories } from './checks/histories/lock-histories.ts';
import { badRaftHistories, legalRaftHistories } from './checks/histories/raft-histories.ts';
import type { HistoryCase } from './checks/histories/scenario.ts';
import { badWatchHistories, legalWatchHistories } from './checks/histories/watch-histories.ts';
import { Violation } from './violation.ts';

const bad = [
  badKeyHistories,
  badLeaseHistories,
  badExpiryHistories,
  badRaftHistories,
  badWatchHistories,
  badLockHistories,
  badCompactionHistories,
].flat();
const legal = [
  legalKeyHistories,
  legalLeaseHistories,
  legalExpiryHistories,
  legalRaftHistories,
  legalWatchHistories,
  legalLockHistories,
  legalCompactionHistories,
].flat();

function verdict({ run }: HistoryCase): string {
  try {
    run();
    return 'legal';
  } catch (error) {
    if (error instanceof Violation) return error.invariant;
    throw error;
  }
}

test.each(bad.map((row) => [row.expected, row.name, row] as const))('%s rejects: %s', (expected, _name, row) => {
  expect(verdict(row)).toBe(expected);
});

test.each(legal.map((row) => [row.name, row] as const))('legal: %s', (_name, row) => {
  row.run();
});

test('there are at least 20 invalid and 20 valid histories', () => {
  expect(bad.length).toBeGreaterThanOrEqual(20);
  expect(legal.length).toBeGreaterThanOrEqual(20);
});
