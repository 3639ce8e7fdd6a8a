/** How a leader begins its term: the skip to the clock (S15), and the wait of a recovery (S16). */
import { expect, test } from 'vitest';
import { clockRevision } from '../../../../src/core/node/leader/clock-revision.ts';
import { put } from '../../state/support/commands.ts';
import { commandEntry, NodeHarness } from '../harness.ts';

const nowMs = Date.UTC(2027, 0);
/** 50 per millisecond of the 2,557 days since 2020. */
const atClock = 11_046_240_000_000;
/** A peer's clock has advanced by a tick since its report. */
const atPeersClock = atClock + 50 * 20;
const [hourMs, yearMs] = [3_600_000, 365 * 86_400_000];

/** A follower that has applied `commands`, beside two members of this release. */
function createMember(commands, { wallMs = () => nowMs, ...options } = {}) {
  const harness = new NodeHarness({
    wallMs,
    revisions: { startsAtClock: true, isCopy: () => false, ...options },
  });
  harness.peerReport = { wallMs: nowMs };
  for (const member of [2n, 3n]) harness.formats.set(member, 8);
  const entries = commands.map((command, at) => commandEntry(2 + at, 1, command, 2n, at + 1));
  return harness.follow(1, entries, 1 + entries.length);
}

/** Returns the revision after a write that was waiting at the election. */
const leadAndWrite = (harness) => harness.lead().propose(put('new', '')).ack().ack().ack().node.machine.revision;

test.each([
  ['a new cluster', [], {}, atClock + 1],
  ['a new cluster for tests', [], { startsAtClock: false }, 2],
  ['a cluster that follows the clock', [{ type: 'skip', revision: atClock - 5_000 }], {}, atClock + 1],
  ['a cluster that is slightly ahead of the clock', [{ type: 'skip', revision: atClock + 50 }], {}, atClock + 51],
  ['a cluster with small revisions', [put('a', '')], {}, 3],
  ['a copy of one', [put('a', '')], { isCopy: () => true }, atClock + 1],
])('the first write of a term in %s', (_, commands, options, expected) => {
  expect(leadAndWrite(createMember(commands, options))).toBe(expected);
});

test('a cluster with small revisions moves to the clock once a member reports that it has diverged', () => {
  const harness = createMember([put('a', '')]);
  expect(leadAndWrite(harness)).toBe(3);
  harness.peerReport = { wallMs: nowMs, hasDiverged: true };
  expect(harness.tick(5).ack().node.machine.revision).toBe(atClock);
});

test.each([7, undefined])('the first skip after an upgrade waits for a member whose format is %s', (format) => {
  const harness = createMember([{ type: 'bump', revision: 2e12, onlyIfPending: false }]);
  harness.formats.set(3n, format);
  expect(leadAndWrite(harness)).toBe(2e12 + 1);
  harness.formats.set(3n, 8);
  expect(harness.tick().ack().node.machine.revision).toBe(atPeersClock);
});

test.each([
  [2_000, 15_000],
  [40_000, 40_000],
  [3_600_000, 60_000],
])('a recovery with a TTL of %i ms waits %i ms, and that TTL starts afterwards', (ttlMs, waitMs) => {
  const harness = createMember([{ type: 'grant', id: 7n, ttlMs }, put('a', ''), { type: 'recover' }])
    .lead()
    .ack()
    .tick();
  const startMs = harness.nowMs;
  while (harness.node.machine.revision === 2 && harness.nowMs < 100_000) harness.tick().ack();
  expect([harness.nowMs - startMs, harness.node.machine.revision]).toEqual([waitMs, atPeersClock]);
  expect(harness.diagnostics.filter(({ type }) => type === 'recoveryWait')).toHaveLength(waitMs / 5_000);
  expect(harness.tick(3).ack().node.machine.leases()).toEqual([7n]);
});

test('a new cluster that may replace another waits for the given time', () => {
  const harness = createMember([], { newClusterWaitMs: 5_000 }).lead().ack();
  const startMs = harness.nowMs;
  while (harness.node.machine.revision === 1 && harness.nowMs < 100_000) harness.tick().ack();
  expect(harness.nowMs - startMs).toBe(5_000);
});

test('a recovery without a usable clock adds a billion, and says so', () => {
  const harness = createMember([put('a', ''), { type: 'recover' }], { wallMs: () => 0, recoveryWaitMs: 0 });
  harness.peerReport = { wallMs: 0 };
  expect(leadAndWrite(harness)).toBe(1_000_000_003);
  expect(harness.diagnostics).toContainEqual({ type: 'unusableClocks', revision: 2 });
});

test.each([
  ['one of three is ahead', [0, yearMs, 0], atClock],
  ['one of three is behind', [-hourMs / 2, 0, 0], atClock],
  ['one of two is ahead', [yearMs, 0], atClock],
  ['one of two is far behind', [-yearMs, 0], atClock],
  ['all are far behind', [-yearMs, -2 * hourMs], undefined],
  ['the only one is past 2083', [60 * yearMs], undefined],
])('the revision of the clocks if %s', (_, offsetsMs, expected) => {
  expect(
    clockRevision(
      atClock - 1,
      offsetsMs.map((ms) => nowMs + ms),
    ),
  ).toBe(expected);
});

test('a revision of 16 digits moves to the Unix time in microseconds', () => {
  expect(clockRevision(1.7e15, [nowMs])).toBe(nowMs * 1_000);
});
