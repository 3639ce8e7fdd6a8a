/** The wait after a recovery (S16). */
import { expect, test } from 'vitest';
import { put } from '../state/support/commands.ts';
import {
  advance,
  attempt,
  createMember,
  grant,
  lead,
  leased,
  lock,
  recover,
  recoveryScenarios,
} from './recovery-scenarios.ts';

const waitOf = ({ node }) => node.recovery.waitLeft(node.machine);
const seconds = (harness) => Object.values(waitOf(harness)).map((ms) => Math.round(ms / 1_000));
const data = put('a', '');

test.each(Object.entries(recoveryScenarios))('the scenario %s breaks no rule', (_, run) => {
  expect(run).not.toThrow();
});

test.each([
  ['no lease', [data], {}, [15, 15]],
  ['a lock of 10 minutes', [grant(5n, 600_000), lock(5n)], {}, [600, 60]],
  ['an idle session of 10 minutes', [data, grant(5n, 600_000)], {}, [600, 60]],
  ['an earlier lock of 10 minutes', [data, { type: 'recordLockTtl', ttlMs: 600_000 }], {}, [600, 15]],
  ['a key with a TTL of 40 s', [grant(5n, 40_000), leased('cache', 5n)], {}, [40, 40]],
  ['a key with a TTL of a day', [grant(5n, 86_400_000), leased('cache', 5n)], {}, [60, 60]],
  ['a held lock on this machine', [data], { predecessor: { locksLeftMs: () => 90_000 } }, [90, 15]],
  ['--recovery-wait', [grant(5n, 600_000), lock(5n)], { recoveryWaitMs: 3_000 }, [3, 3]],
  ['--recovery-wait=0', [grant(5n, 600_000), lock(5n)], { recoveryWaitMs: 0 }, [0, 0]],
])('the seconds that locks and leased keys wait after a recovery with %s', (_, commands, options, expected) => {
  expect(seconds(lead(createMember([...commands, recover], options)))).toEqual(expected);
});

test.each([
  ['an ordinary election', [data], {}, [0, 0]],
  ['an election on a copied directory', [data], { isCopy: () => true }, [15, 15]],
  ['a new cluster on loopback', [], { predecessor: { locksLeftMs: () => 0 } }, [0, 0]],
  ['one whose predecessor held a lock', [], { predecessor: { locksLeftMs: () => 4_000 } }, [4, 0]],
])('the seconds of the wait after %s', (_, commands, options, expected) => {
  expect(seconds(lead(createMember(commands, options)))).toEqual(expected);
});

test('other writes are served at once, leased keys after the first seconds, and locks at the end', () => {
  const harness = lead(createMember([data, { type: 'recordLockTtl', ttlMs: 30_000 }, recover]));
  const attemptAll = () => [put('b', ''), leased('cache', 7n), lock(7n)].map((each) => attempt(harness, each));
  expect(attempt(harness, grant(7n, 600_000))).toBe('ok');
  expect(attemptAll()).toEqual(['ok', 'leasedKeysWait', 'locksWait']);
  advance(harness, 16_200);
  expect(attemptAll()).toEqual(['ok', 'ok', 'locksWait']);
  advance(harness, 14_000);
  expect(attemptAll()).toEqual(['ok', 'ok', 'ok']);
});

test('only old leases that may hold a lock cannot be renewed', () => {
  const harness = lead(createMember([grant(5n, 20_000), grant(6n, 86_400_000), leased('cache', 6n), recover]));
  attempt(harness, grant(7n, 20_000));
  for (const id of [5n, 6n, 7n]) harness.query('keepAlive', id).ackRound();
  harness.query('timeToLive', 5n).ackRound();
  expect(harness.takeResponses()).toEqual(['gone', 'alive', 'alive', 'alive']);
});

test('a read waits for the skip, so that it does not report a revision of the lost history', () => {
  const harness = createMember([data, recover]).lead().ack().barrier().ackRound();
  expect(harness.takeResponses()).toEqual([]);
  expect(harness.ack().takeResponses()).toEqual(['reached']);
});

test('a new leader continues the wait', () => {
  const begin = { type: 'beginWait', locksMs: 20_000, leasedKeysMs: 0, isExact: true, timeMs: 1 };
  const harness = createMember([data, begin]);
  while (harness.nowMs < 12_000) harness.tick().follow(1, [], 3);
  expect(seconds(advance(lead(harness), 5_000))).toEqual([3, 0]);
});

test('an operator ends the wait, and a late record of the time left does not bring it back', () => {
  const harness = lead(createMember([data, recover]));
  attempt(harness, { type: 'shortenWait', leftMs: 0 });
  attempt(harness, { type: 'shortenWait', leftMs: 9_000 });
  attempt(harness, grant(7n, 20_000));
  expect(attempt(harness, lock(7n))).toBe('ok');
});

test('the long TTL of a lock is recorded, although a member is absent', () => {
  const harness = lead(createMember([grant(5n, 45_000), grant(6n, 90_000)]));
  harness.formats.delete(3n);
  for (const command of [lock(5n), leased('cache', 6n)]) attempt(harness, command);
  expect(advance(harness, 500).node.machine.scalars.get('lockTtlMs')).toBe(45_000);
});

test('locks with the default TTL leave the data format as it is', () => {
  const harness = lead(createMember([grant(5n, 15_000)]));
  attempt(harness, lock(5n));
  expect(advance(harness, 500).node.machine.scalars.get('format')).toBe(8);
});
