/** Tests the checks of the API simulation with handwritten histories, each just inside or just outside a guarantee. */
import { expect, test } from 'vitest';
import { checkHistory } from './checks.ts';
import { emptyHistory, type History, type HoldRecord, type LeaseRecord } from './history.ts';

const call = (sentMs: number, endedMs = sentMs + 10) => ({ sentMs, endedMs });
/** Granted at 0, with a TTL of 5 s. */
const lease = (rest: Partial<LeaseRecord> = {}): LeaseRecord => ({
  id: '1',
  ttlMs: 5_000,
  renewals: [call(0)],
  seenAlive: [],
  seenGone: [],
  ...rest,
});
const hold = (acquiredMs: number, releaseSentMs: number, ...tokens: number[]): HoldRecord => ({
  name: 'a',
  lease: lease({ renewals: [call(0), call(acquiredMs - 10)] }),
  attempts: 1,
  acquiredMs,
  releaseSentMs,
  reads: tokens.map((token, n) => ({ endedMs: acquiredMs + n, token })),
});
const abandoned = (seenMs: number) => [lease({ isAbandoned: true, seenAlive: [call(seenMs)] })];

test.each<[string, string, Partial<History>]>([
  ['L1', 'a lease ends within its TTL', { leases: [lease({ seenGone: [call(4_900)] })] }],
  [
    'L2',
    'a lease is renewed after its end',
    { leases: [lease({ renewals: [call(0), call(6_020)], seenGone: [call(6_000)] })] },
  ],
  [
    'L2',
    'a key is read after its lease has ended',
    { leases: [lease({ seenAlive: [call(6_020)], seenGone: [call(6_000)] })] },
  ],
  ['L4', 'an abandoned lease outlives the bound', { leases: abandoned(6_200) }],
  ['L4', 'an abandoned lease outlives the work in flight', { leases: abandoned(7_200), workMsMax: 1_000 }],
  ['F3', 'two holds overlap', { holds: [hold(100, 200), hold(199, 300)] }],
  ['F10', 'a holder finds no key', { holds: [hold(100, 200, 7, 0)] }],
  ['F10', 'a holder finds a new key', { holds: [hold(100, 200, 7, 8)] }],
  ['F1', 'a token is used twice', { holds: [hold(100, 200, 7), hold(200, 300, 7)] }],
])('%s is violated if %s', (invariant, _, history) => {
  expect(() => checkHistory({ ...emptyHistory(), ...history })).toThrow(`${invariant}: `);
});

test.each<[string, Partial<History>]>([
  ['a lease ends after its TTL', { leases: [lease({ seenGone: [call(4_990)] })] }],
  ['a lease ends after it was revoked', { leases: [lease({ revokeSentMs: 100, seenGone: [call(100)] })] }],
  ['an abandoned lease ends within the bound', { leases: abandoned(6_000) }],
  ['the bound includes the work in flight', { leases: abandoned(7_000), workMsMax: 1_000 }],
  ['the bound starts again with a new leader', { leases: abandoned(9_000), unstableMs: [3_000] }],
  ['a hold begins when the previous one is released', { holds: [hold(100, 200, 7), hold(200, 300, 8)] }],
  ['a hold begins when the previous lease may have expired', { holds: [hold(100, 9_000, 7), hold(5_100, 6_000, 8)] }],
  ['holds of different locks overlap', { holds: [hold(100, 200), { ...hold(100, 200), name: 'b' }] }],
])('nothing is violated if %s', (_, history) => {
  expect(() => checkHistory({ ...emptyHistory(), ...history })).not.toThrow();
});
