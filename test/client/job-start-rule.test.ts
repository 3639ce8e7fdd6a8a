/** The rule that decides a start, without a cluster. */
import { expect, test } from 'vitest';
import { Cron } from '../../src/client/once/cron.ts';
import { JobKeys } from '../../src/client/once/job-keys.ts';
import { decideStart, startTransaction } from '../../src/client/once/start-rule.ts';

const timeMs = Date.UTC(2026, 0, 2, 3);
const occurrence = { name: '2026-01-02T03:00:00.000Z', startMs: timeMs };
const cron = new Cron('0 3 * * *', 'UTC', expect.fail);
const scheduled = { cron: '0 3 * * *', timeZone: 'UTC', afterMs: timeMs - 1, nextMs: timeMs };
const blank = {
  scheduled,
  pauses: [],
  archived: [],
  isLocked: false,
  recoveredMs: 0,
  modRevision: 7n,
  scheduleRevision: 8n,
};
const after = (result, attempt = 1) => ({
  ...blank,
  isLocked: result === 'running',
  record: {
    lastRun: { occurrence: occurrence.name, attempt, result, token: 1n },
    earlier: [],
    named: [],
    period: { startMs: timeMs, attempt, succeeded: result === 'succeeded' },
    past: { spans: [] },
  },
});
const requesters = [
  { type: 'once', retry: false },
  { type: 'once', retry: true },
  { type: 'schedule', attempts: 1 },
  { type: 'schedule', attempts: 2 },
  { type: 'operator', force: false },
  { type: 'operator', force: true },
];
const decide = (state, requester) =>
  decideStart(state, { subject: 'a', requester, occurrence, timing: { type: 'cron', cron }, nowMs: timeMs + 9 });

// For each of `requesters`: the attempt that it starts, `wait` if it may start later, or else `skip`.
test.each([
  ['new', blank, '1 1 1 1 1 1'],
  ['new, with the lock held', { ...blank, isLocked: true }, 'wait wait wait wait wait wait'],
  ['new, in a pause', { ...blank, pauses: [{ fromMs: timeMs + 5 }] }, 'skip skip skip skip 1 1'],
  ['within an ended pause', { ...blank, pauses: [{ fromMs: timeMs, untilMs: timeMs + 1 }] }, 'skip skip skip skip 1 1'],
  ['running', after('running'), 'skip wait skip wait wait wait'],
  ['failed', after('failed'), 'skip 2 skip 2 2 2'],
  ['lost', after('lost'), 'skip 2 skip 2 2 2'],
  ['failed twice', after('failed', 2), 'skip 3 skip skip 3 3'],
  ['succeeded', after('succeeded'), 'skip skip skip skip skip 2'],
  ['from before a recovery', { ...blank, recoveredMs: timeMs + 1 }, 'skip 1 skip 1 skip 1'],
])('F11, F14, F17: a time that is %s', (_, state, expected) => {
  const decisions = requesters.map((requester) => decide(state, requester));
  expect(decisions.map((each) => each.attempt ?? (each.mayStartLater ? 'wait' : 'skip')).join(' ')).toBe(expected);
});

test("an operator's request is fulfilled by any start of its attempt", () => {
  expect(decide(after('failed', 2), { type: 'operator', force: true, attempt: 2 }).type).toBe('skip');
});

test('a start requires both keys and the lock to be unchanged, and advances the schedule', () => {
  const guard = { compare: [{ key: Buffer.from('lock'), createRevision: 9n }] };
  const runner = { token: 9n, host: 'h', pid: 1, startedAt: timeMs, guard };
  const { change } = startTransaction(new JobKeys('a', new Uint8Array()), decide(blank, requesters[2]), runner);
  const text = (bytes) => Buffer.from(bytes).toString();
  expect(change.compare.map((each) => [text(each.key), each.modRevision ?? each.createRevision])).toEqual([
    ['once:a%schedule', 8n],
    ['once:a:last', 7n],
    ['lock', 9n],
  ]);
  expect(change.success.map(({ requestPut }) => JSON.parse(text(requestPut.value)))).toMatchObject([
    { afterMs: timeMs, nextMs: Date.UTC(2026, 0, 3, 3) },
    { lastRun: { occurrence: occurrence.name, attempt: 1, result: 'running', token: '9' } },
  ]);
});
