/** Tests the encoding of fault plans and the classification of failures. */
import { expect, test } from 'vitest';
import { AssertionFailure } from '../../../src/base/assert.ts';
import { Failure } from '../report.ts';
import { Violation } from '../violation.ts';
import { decodeFaultPlan, encodeFaultPlan, type FaultPlan } from './fault-plan.ts';

const plan: FaultPlan = {
  format: 1,
  seed: 0xfedc_ba98_7654_3210n,
  profile: 'usual',
  members: 3,
  clients: 2,
  faultsMs: 60_000,
  noise: {
    loss: 0.1,
    duplicate: 0,
    delayMsMin: 0.2,
    delayMsMax: 3,
    inOrder: false,
    diskMsMin: 0.1,
    diskMsMax: 1,
    diskSlowChance: 0,
    diskSlowMsMax: 0,
    clockRateOff: 0.002,
    clockDrift: 1,
    logTailEntriesMax: 100,
    segmentBytes: 16_384,
    appendBytesMax: 600,
  },
  faults: [{ atMs: 10, kind: 'peersCut', target: { role: 'leader' }, forMs: 500, params: {} }],
  ops: [{ atMs: 1, client: 0, member: 2, op: { type: 'keepAlive', lease: 3 } }],
  core: [0, 2],
};

test('a fault plan round-trips through JSON', () => {
  const text = encodeFaultPlan(plan);
  expect(decodeFaultPlan(text)).toEqual(plan);
  expect(text.split('\n').filter((line) => line.includes('"atMs"')).length).toBe(2);
  expect(() => decodeFaultPlan(text.replace('"format": 1', '"format": 2'))).toThrow('format 2');
});

test('a failure names the invariant', () => {
  expect(new Failure(plan, 5, new Violation('L1', 'too early')).invariant).toBe('L1');
  expect(new Failure(plan, 5, new AssertionFailure('R9: next > match')).invariant).toBe('assert R9');
  expect(new Failure(plan, 5, new Error('what')).invariant).toBe('crash');
});
