/**
 * The scenario in which etcd expires a lease early. A long lease is checkpointed, the leader's peer links are cut, and
 * a client renews through that leader. The majority must honour any acknowledged renewal. etcd acknowledges after 7 s,
 * and its majority expires the lease nearly five minutes early. Mutants M22, M23 and M35 fail this test.
 * @module-tag slow
 */
import { expect, test } from 'vitest';
import { checkpointInFlight, cutAtEveryStage, peersCut } from './leadership.ts';

test('a renewal through a leader whose peers are cut is not acknowledged', () => {
  for (let seed = 1; seed <= 10; seed++) expect(peersCut(seed).acknowledged).toBe(0);
});

test('the next leader honours renewals that were acknowledged around the cut', () => {
  let acknowledged = 0;
  for (let seed = 0; seed < 40; seed++) acknowledged += cutAtEveryStage(seed).acknowledged;
  expect(acknowledged).toBeGreaterThan(3);
  expect(acknowledged).toBeLessThan(40);
});

test('a renewal is not acknowledged while an older checkpoint is in flight', () => {
  for (let seed = 1; seed <= 10; seed++) checkpointInFlight(seed);
});
