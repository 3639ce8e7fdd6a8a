/** When and how far a leader moves the revision up to the clock (S15, S17). */
import { expect, test } from 'vitest';
import { chooseClockMs, distanceAhead, revisionAt } from '../../../../src/core/node/leader/clock-revision.ts';
import { put } from '../../state/support/commands.ts';
import {
  advance,
  atClock,
  attempt,
  createMember,
  dayMs,
  grant,
  lead,
  lock,
  nowMs,
  recover,
} from '../recovery-scenarios.ts';

const [hourMs, yearMs] = [3_600_000, 365 * dayMs];
const forTests = { startsAtClock: false };

/** Returns the revision after a write that was waiting at the election. */
const leadAndWrite = (harness) => harness.lead().propose(put('new', '')).ack().ack().ack().node.machine.revision;

test.each([
  ['a new cluster', [], {}, atClock + 1],
  ['a new cluster for tests', [], forTests, 2],
  ['a cluster that follows the clock', [{ type: 'skip', revision: atClock - 5_000 }], {}, atClock + 1],
  ['a cluster that is slightly ahead of the clock', [{ type: 'skip', revision: atClock + 50 }], {}, atClock + 51],
  ['a cluster with small revisions', [put('a', '')], {}, atClock + 1],
  ['a cluster for tests', [put('a', '')], forTests, 3],
  ['a copy of one', [put('a', '')], { ...forTests, isCopy: () => true }, atClock + 1],
])('the first write of a term in %s', (_, commands, options, expected) => {
  expect(leadAndWrite(createMember(commands, options))).toBe(expected);
});

test('a recovery close to the highest revision still moves it', () => {
  const harness = createMember([{ type: 'skip', revision: 8e15 - 1e10 }, recover], { recoveryWaitMs: 0 });
  expect(leadAndWrite(harness)).toBe(8e15 + 1);
});

test('a recovery without a usable clock adds a billion, and says so', () => {
  const harness = createMember([put('a', ''), recover], { wallMs: () => 0, recoveryWaitMs: 0 });
  harness.peerReport = { wallMs: 0 };
  expect(leadAndWrite(harness)).toBe(1_000_000_003);
  expect(harness.diagnostics).toContainEqual({ type: 'unusableClocks', revision: 2 });
});

test.each([
  [29, []],
  [31, ['unconfirmedClock']],
])('a single clock that is %i days past the last write causes the warnings %j', (days, expected) => {
  const harness = createMember([put('a', '')], { lastWriteMs: nowMs - days * dayMs });
  harness.peerReport = { wallMs: 0 };
  expect(leadAndWrite(harness)).toBe(expected.length === 0 ? atClock + 1 : 3);
  expect(harness.diagnostics.map(({ type }) => type)).toEqual(expected);
});

/** A leader whose own clock is the only usable one, and runs. */
function leadWithClock(commands, offset = { ms: 0 }) {
  let harness: ReturnType<typeof createMember> | undefined;
  const wallMs = () => nowMs + (harness?.nowMs ?? 0) + offset.ms;
  harness = createMember([grant(7n, 600_000), put('a', ''), ...commands], { wallMs, recoveryWaitMs: 0 });
  harness.peerReport = { wallMs: 0 };
  return advance(lead(harness), 4_000);
}

function distanceOf(harness, command) {
  const before = harness.node.machine.revision;
  attempt(harness, command);
  return harness.node.machine.revision - before;
}

test('only a recovered cluster skips within a term, and only before a lock after some seconds', () => {
  expect(distanceOf(leadWithClock([]), lock(7n))).toBe(1);
  const recovered = leadWithClock([recover]);
  expect(distanceOf(recovered, put('b', ''))).toBe(1);
  expect(distanceOf(recovered, lock(7n))).toBeGreaterThan(4_000 * 50 - 2);
  expect(distanceOf(recovered, lock(7n))).toBe(1);
});

test('a recovered cluster does not follow a single clock that jumps', () => {
  const offset = { ms: 0 };
  const harness = leadWithClock([recover], offset);
  offset.ms = hourMs;
  expect(distanceOf(harness, lock(7n))).toBe(1);
});

test.each([
  ['one of three is ahead', [0, yearMs, 0], 0, 0],
  ['one of three is behind', [-hourMs / 2, 0, 0], 0, 0],
  ['one of two is ahead', [yearMs, 0], 0, yearMs],
  ['one of two is behind', [-hourMs / 2, 0], -hourMs / 2, 0],
  ['one of two is far behind', [-yearMs, 0], 0, 0],
  ['all are far behind', [-yearMs, -2 * hourMs], undefined, undefined],
  ['the only one is past 2083', [60 * yearMs], undefined, undefined],
])('the clock that counts at an election and in a recovery if %s', (_, offsetsMs, atElection, inRecovery) => {
  const clocksMs = offsetsMs.map((ms) => nowMs + ms);
  const chosen = [nowMs, 'mustRise'].map((limit) => chooseClockMs(atClock - 1, clocksMs, limit));
  expect(chosen).toEqual([atElection, inRecovery].map((ms) => (ms === undefined ? ms : nowMs + ms)));
});

test('a revision of 16 digits moves to the Unix time in microseconds', () => {
  expect(revisionAt(nowMs, 1.7e15)).toBe(nowMs * 1_000);
});

test('two restores of a backup that is a year ahead of the clock start at different revisions', () => {
  const ahead = atClock + yearMs * 50;
  expect(distanceAhead(ahead, [nowMs + 60_000]) - distanceAhead(ahead, [nowMs])).toBe(60_000);
  expect(distanceAhead(atClock + hourMs * 50, [nowMs])).toBe(1e9);
});
