/** Tests how `leasectl why` merges the members' reports and infers why a lease ended. */
import { expect, test } from 'vitest';
import { inferCause } from '../../../src/tools/diagnosis/conclusion.ts';
import { explain } from '../../../src/tools/diagnosis/explain.ts';
import type { ExplainResponse } from '../../../src/tools/diagnosis/explain-response.ts';
import { holderRows } from '../../../src/tools/diagnosis/holder-rows.ts';
import { HolderTracker } from '../../../src/tools/diagnosis/holders.ts';
import { formatDuration, formatTimestamp, timelineRows } from '../../../src/tools/diagnosis/rows.ts';
import { buildTimeline, type MemberReport } from '../../../src/tools/diagnosis/timeline.ts';

type End = NonNullable<ExplainResponse['end']>;
type Renewals = NonNullable<ExplainResponse['renewals']>;

/** Formats a time as `-SECONDS`. */
const formatTime = (agoMs: number): string => `-${agoMs / 1_000}`;
const states = ['unknown', 'responsive', 'closed', 'stopped', 'cut', 'silent', 'refused', 'closedOrRefused'];

const expired: End = {
  cause: 1,
  agoMs: 20_000n,
  grantedMs: 10_000n,
  lateMs: 0n,
  revision: 7n,
  keyCount: 1n,
  key: Buffer.from('lock/a'),
  revokedBy: '',
};
const renewed = (lastAgoMs: number, client = 'unknown', backAgoMs = 0): Renewals => ({
  lastAgoMs: BigInt(lastAgoMs),
  firstAgoMs: 0n,
  heardAgoMs: 0n,
  address: '10.0.0.7:4321',
  user: '',
  client: states.indexOf(client),
  onlyGranted: false,
  backAgoMs: BigInt(backAgoMs),
});
/** `leaderChanges` are pairs of member number (0 for no leader) and milliseconds ago. */
function report(
  number: number,
  leaderChanges: readonly (readonly [number, number])[],
  extra: Partial<Pick<ExplainResponse, 'end' | 'renewals' | 'life' | 'remembersMs'>> = {},
): MemberReport {
  const incidents = leaderChanges.map(([member, agoMs]) => ({
    kind: 0,
    member: BigInt(member),
    agoMs: BigInt(agoMs),
    lastedMs: 0n,
  }));
  const empty = { life: null, end: null, renewals: null, remembersMs: 90_000n };
  return { id: BigInt(number), name: `n${number}`, response: { ...empty, incidents, ...extra } };
}
const dead = (number: number): MemberReport => ({
  id: BigInt(number),
  name: `n${number}`,
  failure: 'is not responding',
});

const stableLeader = [[1, 90_000]] as const;
const conclude = (reports: readonly MemberReport[]): string => inferCause(buildTimeline(reports), formatTime);

test.each([
  ['stopped', 4_000, /^the client was paused: its host acknowledged a ping from n2.*reappeared at -4\./],
  ['stopped', 0, /has not reappeared\. A paused proxy would look the same$/],
  ['cut', 0, /^the client was cut off: packets from n2 did not reach its host/],
  ['closed', 0, /^the client's connection to n2 had closed: its process ended/],
  ['responsive', 0, /^the client had stopped renewing, but was reachable from n2/],
  ['closedOrRefused', 0, /closed its connection to n2 and had lost its access, and n2 cannot tell which/],
  ['silent', 0, /was paused or cut off, and n2 cannot tell which/],
])('describes a client in the state %s', (state, backAgoMs, expected) => {
  const reports = [
    report(1, stableLeader, { end: { ...expired, lateMs: 12n } }),
    // The client used this member earlier.
    report(3, stableLeader, { end: expired, renewals: renewed(33_000, 'closed') }),
    report(2, stableLeader, { end: expired, renewals: renewed(30_100, state, backAgoMs) }),
  ];
  expect(conclude(reports)).toMatch(expected);
});

test('does not guess what became of a client whose member has failed', () => {
  const after = [
    [1, 90_000],
    [0, 31_000],
    [2, 30_000],
  ] as const;
  const others = [report(2, after, { end: expired }), report(3, after, { end: expired })];
  expect(conclude([dead(1), ...others])).toMatch(
    /^not known: no member has a record of its last.*n1 is not responding$/,
  );
  const restarted = report(1, [[2, 5_000]], { end: { ...expired, agoMs: 5_000n }, remembersMs: 5_000n });
  expect(conclude([restarted, ...others])).toMatch(/^not known: .*n1 has no records from before its start at -5$/);
  // The client may have moved on from this member to the one that has failed.
  const earlier = report(3, stableLeader, { end: expired, renewals: renewed(33_400, 'closed') });
  expect(conclude([dead(1), report(2, stableLeader, { end: expired }), earlier])).toMatch(
    /^not certain: the client's connection to n3 had closed.*: n1 is not responding$/,
  );
  // Here another member received the last renewal.
  const withRenewal = report(3, after, { end: expired, renewals: renewed(30_500, 'stopped') });
  expect(conclude([dead(1), report(2, after, { end: expired }), withRenewal])).toMatch(/^the client was paused/);
});

test('a member that has run since the last renewal is not called restarted, however long the TTL', () => {
  const end = { ...expired, cause: 2, agoMs: 1_000n, grantedMs: 600_000n };
  const missing = (remembersMs: bigint) =>
    buildTimeline([
      report(1, [], { end, remembersMs: 9_000n, renewals: renewed(5_000) }),
      report(2, [], { end, remembersMs }),
    ]).missing;
  expect(missing(9_000n)).toEqual([]);
  expect(missing(3_000n)).toEqual([{ name: 'n2', startedAgoMs: 3_000 }]);
});

test('names a TTL that is too short for a leader change', () => {
  const end = { ...expired, grantedMs: 150n };
  const change = [
    [1, 90_000],
    [0, 20_650],
    [2, 20_625],
  ] as const;
  expect(conclude([dead(1), report(2, change, { end }), report(3, change, { end })])).toMatch(
    /^not known: .*its TTL is too short for a leader change$/,
  );
});

test('aligns the times of responses that arrive seconds apart', () => {
  const early = { ...report(1, stableLeader, { end: { ...expired, agoMs: 17_000n } }), receivedAtMs: 1_000 };
  const late = { ...report(2, stableLeader, { renewals: renewed(30_100, 'stopped') }), receivedAtMs: 4_000 };
  const { end, renewal, reappearedAgoMs } = buildTimeline([early, late], 5_000);
  expect([end?.agoMs, renewal?.agoMs, reappearedAgoMs]).toEqual([21_000, 31_100, 0]);
});

test('accepts lease IDs with and without 0x', async () => {
  const sources = {
    nowMs: () => 0,
    fetchReports: async (lease: bigint) => [report(1, stableLeader, { end: lease === 0xabn ? expired : null })],
    replay: () => Promise.reject(new Error('it is not a key')),
  };
  expect([(await explain('ab', sources)).type, (await explain('0xab', sources)).type]).toEqual(['lease', 'lease']);
});

const outage = [
  [1, 90_000],
  [0, 40_000],
  [2, 29_500],
] as const;

test.each([
  ['closed', 41_000n, /^not known: no responding member had a leader from -40 .*Besides, .* had closed/],
  ['stopped', 41_000n, /^not known: .*Besides, the client was paused/],
  ['closed', 35_000n, /^no leader was available/],
  ['responsive', 41_000n, /^no leader was available/],
])('an outage is not blamed for a client that was gone before it (%s, heard %d ms ago)', (state, heardAgoMs, text) => {
  const renewals = { ...renewed(42_000, state), heardAgoMs };
  expect(conclude([report(2, outage, { end: expired, renewals })])).toMatch(text);
});

test('an outage that ended just before the grant is not mentioned', () => {
  const renewals = { ...renewed(29_000, 'closed'), onlyGranted: true };
  const end = { ...expired, grantedMs: 9_000n };
  expect(conclude([report(2, outage, { end, renewals })])).toMatch(/^the client's connection to n2 had closed/);
});

test('explains a leaderless cluster, a failed follower, a revocation and an unknown lease', () => {
  expect(conclude([report(2, outage, { end: expired, renewals: renewed(40_100, 'responsive') })])).toBe(
    'no leader was available from -40 to -29.5, so it could not be renewed in time',
  );
  // A stalled member did not observe the outage.
  const stalled = report(1, [[1, 90_000]], { end: expired });
  const stall = { kind: 1, member: 0n, agoMs: 29_500n, lastedMs: 11_000n };
  const incidents = [...(stalled.response?.incidents ?? []), stall];
  const stalledReport = { ...stalled, response: { ...(stalled.response as ExplainResponse), incidents } };
  const witness = report(2, outage, { end: expired, renewals: renewed(40_100) });
  expect(conclude([stalledReport, witness])).toMatch(/^no leader was available from -40/);
  // Without a record, the lease may have been granted after the outage.
  expect(conclude([stalledReport, report(2, outage, { end: expired })])).toMatch(
    /^not known: .* had a leader from -40/,
  );
  expect(conclude([report(1, stableLeader, { end: expired }), dead(3)])).toMatch(/^not known: .*n3 is not responding$/);
  const revokedLater = buildTimeline([report(2, outage, { end: { ...expired, cause: 2, grantedMs: 60_000n } })]);
  expect(timelineRows(5n, revokedLater, '', formatTime)).toContainEqual([
    '  outage',
    'no responding member had a leader from -40 to -29.5',
  ]);
  // One member of three may merely have been cut off.
  expect(conclude([dead(1), report(2, outage, { end: expired }), dead(3)])).toMatch(
    /^not known: .*no responding member had a leader from -40/,
  );
  const revoked = { ...expired, cause: 2 };
  expect(
    conclude([
      report(1, stableLeader, { end: revoked }),
      report(2, stableLeader, { end: { ...revoked, revokedBy: 'x:1' } }),
    ]),
  ).toBe('x:1 revoked it');
  expect(conclude([report(1, stableLeader, { end: { ...expired, cause: 3 } })])).toMatch(/^it ended with its last key/);
  const selfRevoked = { ...revoked, revokedBy: '10.0.0.7:4321' };
  expect(conclude([report(1, stableLeader, { end: selfRevoked, renewals: renewed(21_000) })])).toBe(
    'the client that renewed it revoked it',
  );
  const otherPort = { ...revoked, revokedBy: '10.0.0.7:43210' };
  expect(conclude([report(1, stableLeader, { end: otherPort, renewals: renewed(21_000) })])).toBe(
    '10.0.0.7:43210 revoked it',
  );
  expect(conclude([report(1, stableLeader, { end: revoked }), dead(3)])).toMatch(/^a client revoked it; no responding/);
  expect(conclude([report(1, stableLeader)])).toBe('no member has a record of this lease');
});

test('explains a lease that was never renewed', () => {
  const granted = (state: string) => ({ ...renewed(30_000, state), onlyGranted: true });
  const concludeWith = (state: string): string =>
    conclude([report(1, stableLeader, { end: expired, renewals: granted(state) })]);
  expect(concludeWith('responsive')).toMatch(
    /^it was never renewed, although the client that created it was reachable/,
  );
  expect([concludeWith('unknown'), concludeWith('stopped').slice(0, 21)]).toEqual([
    'it was never renewed',
    'the client was paused',
  ]);
});

test('explains an isolated member, and a client that reappeared on another member', () => {
  const isolated = report(
    1,
    [
      [1, 90_000],
      [0, 30_000],
      [2, 2_000],
    ],
    { end: { ...expired, agoMs: 2_000n }, renewals: renewed(21_000, 'responsive') },
  );
  const others = [
    [1, 90_000],
    [0, 31_000],
    [2, 30_900],
  ] as const;
  expect(conclude([isolated, report(2, others, { end: expired }), report(3, others, { end: expired })])).toMatch(
    /^not known: n1, which the client used, was cut off or paused from -30 to -2\. Besides, the client had stopped/,
  );
  const stopped = report(2, stableLeader, { end: expired, renewals: renewed(30_100, 'stopped') });
  expect(
    conclude([stopped, report(3, stableLeader, { end: expired, renewals: renewed(0, 'unknown', 5_000) })]),
  ).toMatch(/^the client was paused.*reappeared at -5\./);
  const leaderless = report(2, stableLeader, {
    life: { grantedMs: 0n, leftMs: 0n, keyCount: 0n, key: new Uint8Array() },
  });
  expect(timelineRows(5n, buildTimeline([leaderless, dead(1)]), '', formatTime)[0]?.[1]).toBe(
    'active, remaining TTL unknown (no leader), without keys',
  );
});

test('prints one row for each known fact', () => {
  const liveReport = report(1, stableLeader, {
    life: { grantedMs: 10_000n, leftMs: 8_200n, keyCount: 0n, key: new Uint8Array() },
  });
  const rows = (reports: readonly MemberReport[]) =>
    timelineRows(0x5n, buildTimeline(reports), 'the conclusion', formatTime);
  expect(rows([liveReport, report(2, stableLeader, { renewals: renewed(1_800) })])).toEqual([
    ['lease 0000000000000005', 'active: 8.2 s left of 10 s, without keys'],
    ['  last renewed', 'at -1.8 (1.8 s ago) through n2, by 10.0.0.7:4321'],
  ]);
  expect(rows([report(1, stableLeader, { end: { ...expired, lateMs: 36n } }), dead(2)])).toEqual([
    ['lease 0000000000000005', '(TTL 10 s) expired at -20, 36 ms after its deadline, with 1 key: lock/a (revision 7)'],
    ['  n2', 'is not responding'],
    ['  cause', 'the conclusion'],
  ]);
  const nowMs = new Date(2026, 11, 24, 9, 5, 7).getTime();
  expect([formatTimestamp(nowMs, nowMs), formatTimestamp(nowMs - 86_400_000, nowMs)]).toEqual([
    '09:05:07',
    '2026-12-23 09:05:07',
  ]);
  const spans = [36, 8_200, 100_000, 1_020_000, 6_000_000, 7_200_000];
  expect(spans.map(formatDuration)).toEqual(['36 ms', '8.2 s', '100 s', '17 min', '1.7 h', '2 h']);
});

test('a lock passes from its oldest key to the next, a key from lease to lease', () => {
  const tracker = new HolderTracker('lock/a', 2);
  const event = (type: number, key: string, modRevision: number, lease = 0, createRevision = modRevision): void => {
    const kv = { key: Buffer.from(key), value: new Uint8Array(), version: 1n };
    const numbers = { modRevision: BigInt(modRevision), createRevision: BigInt(createRevision), lease: BigInt(lease) };
    tracker.apply({ type, kv: { ...kv, ...numbers } });
  };
  event(0, 'lock/a/1', 2, 1);
  event(0, 'lock/a/2', 3, 2);
  event(0, 'lock/a/3', 4, 3);
  event(0, 'lock/a-other', 5, 9);
  event(0, 'lock/a/1', 6, 1, 2);
  event(1, 'lock/a/2', 7);
  expect(tracker.history.past).toEqual([]);
  event(1, 'lock/a/1', 8);
  event(0, 'lock/a/4', 9, 4);
  const currentHolder = {
    key: 'lock/a/3',
    lease: 3n,
    token: 4n,
    identity: {},
    fromRevision: 8n,
    toRevision: undefined,
    hasWaited: true,
  };
  const first = {
    key: 'lock/a/1',
    lease: 1n,
    token: 2n,
    identity: {},
    fromRevision: 2n,
    toRevision: 8n,
    cause: undefined,
    hasWaited: false,
  };
  expect(tracker.history).toEqual({
    past: [first],
    pastCount: 1,
    present: [currentHolder],
    waiting: [{ key: 'lock/a/4', lease: 4n, token: 9n, identity: {} }],
    others: [],
  });
  const describeHolder = (cause?: 'expired' | 'deleted') => holderRows({ ...first, cause }, 0)[0]?.[1];
  expect(describeHolder()).toMatch(
    /^held it from revision 2 to revision 8, when it was deleted for an unknown reason$/,
  );
  expect([describeHolder('expired'), describeHolder('deleted')]).toEqual([
    expect.stringMatching(/when its lease expired$/),
    expect.stringMatching(/when a client deleted its key; it is not known whether/),
  ]);
  // The key itself has no queue, so its last writer holds it.
  event(0, 'lock/a', 10, 5);
  event(0, 'lock/a', 11, 6, 10);
  event(1, 'lock/a', 12);
  const own = [
    { key: 'lock/a', lease: 5n, token: 10n, fromRevision: 10n, toRevision: 11n, cause: 'replaced', hasWaited: false },
    { key: 'lock/a', lease: 6n, token: 10n, fromRevision: 11n, toRevision: 12n, cause: undefined, hasWaited: false },
  ];
  expect(tracker.history).toEqual({
    past: own,
    pastCount: 3,
    present: [currentHolder],
    waiting: [{ key: 'lock/a/4', lease: 4n, token: 9n, identity: {} }],
    others: [],
  });
});

test('reports a freeze that postponed expiry, and still uses the renewal before it', () => {
  /** Each change is a tuple of kind, age and duration. */
  const frozen = (memberReport: MemberReport, ...changes: (readonly [number, bigint, bigint])[]): MemberReport => {
    const all = memberReport.response as ExplainResponse;
    const extra = changes.map(([kind, agoMs, lastedMs]) => ({ kind, agoMs, lastedMs, member: 0n }));
    return { ...memberReport, response: { ...all, incidents: [...all.incidents, ...extra] } };
  };
  const lines = (memberReport: MemberReport) =>
    timelineRows(5n, buildTimeline([memberReport]), '', formatTime).flatMap(([label, text]) =>
      label === '  frozen' ? [text] : [],
    );
  const cut = report(1, stableLeader, { end: expired, renewals: renewed(80_000, 'cut') });
  const ended = frozen(cut, [4, 85_000n, 1_000n], [3, 78_000n, 0n], [4, 28_000n, 50_000n], [3, 5_000n, 0n]);
  expect(lines(ended)).toEqual(['from -78 to -28: lease expiry was suspended for 50 s']);
  expect(conclude([ended, dead(2)])).toMatch(/^the client was cut off/);
  const life = { grantedMs: 10_000n, leftMs: 8_200n, keyCount: 0n, key: new Uint8Array() };
  expect(lines(frozen(report(1, stableLeader, { life }), [3, 60_000n, 0n]))).toEqual([
    'since -60: lease expiry is suspended',
  ]);
  expect(lines(frozen(report(1, stableLeader), [3, 60_000n, 0n]))).toEqual([]);
});

test.each([
  ['+shared:a +shared:b +c +shared:d', 'shared:a@1 shared:b@2', 'c shared:d'],
  ['+shared:a +shared:b +c +shared:d -shared:b -shared:a', 'c@6', 'shared:d'],
  ['+shared:a +b +shared:c -b', 'shared:a@1 shared:c@4', ''],
  ['+a +shared:b +shared:c -a', 'shared:b@4 shared:c@4', ''],
  ['+limit:2:a +limit:2:b +limit:2:c +limit:2:d -limit:2:b', 'limit:2:a@1 limit:2:c@5', 'limit:2:d'],
  ['+limit:2:a +shared:b +limit:2:c', 'limit:2:a@1', 'shared:b limit:2:c'],
  ['+1/a +2/b +c', 'c@3', ''],
  ['+1/a +b +2/c +state -1/a', 'b@2', ''],
])('holders and waiters after the puts and deletes %s', (history, holders, waiters) => {
  const tracker = new HolderTracker('q', 3);
  for (const [at, step] of history.split(' ').entries()) {
    const revision = BigInt(at + 1);
    const kv = {
      key: Buffer.from(`q/${step.slice(1)}`),
      value: new Uint8Array(),
      lease: BigInt(`0x${step.at(-1)}`),
      createRevision: revision,
      modRevision: revision,
    };
    tracker.apply({ type: step[0] === '+' ? 0 : 1, kv });
  }
  const { present, waiting } = tracker.history;
  expect(present.map(({ key, fromRevision }) => `${key.slice(2)}@${fromRevision}`).join(' ')).toBe(holders);
  expect(waiting.map(({ key }) => key.slice(2)).join(' ')).toBe(waiters);
});

test('after a compaction during the replay, only the keys that then existed hold the lock', () => {
  const tracker = new HolderTracker('q', 3);
  const kv = (lease) => ({
    key: Buffer.from(`q/${lease}`),
    value: new Uint8Array(),
    lease,
    createRevision: lease,
    modRevision: lease,
  });
  tracker.addExisting(kv(1n));
  tracker.forgetKeys();
  tracker.addExisting(kv(2n));
  expect(tracker.history).toMatchObject({ present: [{ key: 'q/2' }], waiting: [] });
});

test('an outage during a freeze does not make a renewal of an earlier lease seem recent', () => {
  const leaders = [
    [1, 200_000],
    [0, 60_000],
    [1, 30_000],
  ] as const;
  const renewalAt = (agoMs: number) => {
    const { response, ...member } = report(1, leaders, {
      end: expired,
      renewals: renewed(agoMs),
      remembersMs: 200_000n,
    });
    const thawed = { kind: 4, agoMs: 25_000n, lastedMs: 40_000n, member: 0n };
    return buildTimeline([{ ...member, response: { ...response, incidents: [...response.incidents, thawed] } }])
      .renewal;
  };
  // The lease ended 20 s ago, can have survived 26 s, and was frozen for 40 s.
  expect([renewalAt(86_000)?.agoMs, renewalAt(87_000)?.agoMs]).toEqual([86_000, undefined]);
});

test("a lock's name with a final slash is not read as a lease ID", async () => {
  const sources = {
    nowMs: () => 0,
    fetchReports: async () => [report(1, stableLeader, { end: expired })],
    replay: async () => ({ isLocal: false, readValue: async () => undefined, readHoldTimes: async () => [] }),
  };
  expect((await explain('ab/', sources, { isLock: true })).type).toBe('nothing');
});

test('the records of an earlier lease with the same ID do not show since when this one existed', () => {
  const timeline = buildTimeline([report(1, stableLeader, { end: expired, renewals: renewed(80_000) })]);
  expect(timeline).toMatchObject({ renewal: undefined, existedAgoMs: 0 });
});

test('the wait for a dead member does not make the last renewal seem older than the remaining TTL shows', async () => {
  const life = { grantedMs: 15_000n, leftMs: 12_800n, keyCount: 0n, key: new Uint8Array() };
  const reports = [{ ...report(1, stableLeader, { life, renewals: renewed(2_200) }), receivedAtMs: 1_000 }, dead(2)];
  const sources = { nowMs: () => 6_000, fetchReports: async () => reports, replay: () => Promise.reject() };
  expect((await explain('ab', sources)).rows.join()).toMatch(/12\.8 s left of 15 s.*\(2\.2 s ago\)/);
});

test('a closed connection comes before the gap in the records, and a harmless election is left out', () => {
  const election = [
    [2, 90_000],
    [0, 30_020],
    [1, 30_000],
  ] as const;
  const survivor = report(1, election, { end: expired, renewals: renewed(33_400, 'closed') });
  expect(conclude([survivor, report(2, [[1, 5_000]], { remembersMs: 5_000n })])).toMatch(
    /^not certain: the client's connection to n1 had closed.* another member: n2 has no records from before its start at -5$/,
  );
});
