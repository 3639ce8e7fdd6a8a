/** `leasectl why`: what all members together know, and the sentence that follows from it. */
import { expect, test } from 'vitest';
import { accountOf, type Witness } from '../../src/why/account.ts';
import type { Explained } from '../../src/why/explained.ts';
import { HoldingReader } from '../../src/why/holdings.ts';
import { inquire } from '../../src/why/inquiry.ts';
import { because } from '../../src/why/sentence.ts';
import { clockText, holderRows, spanText, storyOf } from '../../src/why/story.ts';

type End = NonNullable<Explained['end']>;
type Renewals = NonNullable<Explained['renewals']>;

/** Time of day as `-SECONDS`. */
const clock = (agoMs: number): string => `-${agoMs / 1_000}`;
const states = ['unknown', 'there', 'closed', 'stopped', 'cut', 'silent'];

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
  address: '10.0.0.7:4321',
  user: '',
  client: states.indexOf(client),
  onlyGranted: false,
  backAgoMs: BigInt(backAgoMs),
});
/** `leads`: who led from how long ago, by number; 0: nobody. */
function told(
  number: number,
  leads: readonly (readonly [number, number])[],
  more: Partial<Pick<Explained, 'end' | 'renewals' | 'life' | 'remembersMs'>> = {},
): Witness {
  const incidents = leads.map(([member, agoMs]) => ({
    kind: 0,
    member: BigInt(member),
    agoMs: BigInt(agoMs),
    lastedMs: 0n,
  }));
  const empty = { life: null, end: null, renewals: null, remembersMs: 90_000n };
  return { id: BigInt(number), name: `n${number}`, told: { ...empty, incidents, ...more } };
}
const dead = (number: number): Witness => ({ id: BigInt(number), name: `n${number}`, silence: 'does not answer' });

const steady = [[1, 90_000]] as const;
const says = (witnesses: readonly Witness[]): string => because(accountOf(witnesses), clock);

test.each([
  ['stopped', 4_000, /^the client stood still: its host took what n2 sent.*heard again at -4\./],
  ['stopped', 0, /has not been heard since\. A proxy between them that stops looks the same$/],
  ['cut', 0, /^the client was cut off: nothing that n2 sent arrived at its host/],
  ['closed', 0, /^the client closed its connection to n2, or its process ended/],
  ['there', 0, /^the client was there.*it gave the lease up, or was too late$/],
  ['silent', 0, /stood still or was cut off, and n2 cannot tell which/],
])('a client that was %s', (state, backAgoMs, sentence) => {
  const witnesses = [
    told(1, steady, { end: { ...expired, lateMs: 12n } }),
    // It had been here before.
    told(3, steady, { end: expired, renewals: renewed(33_000, 'closed') }),
    told(2, steady, { end: expired, renewals: renewed(30_100, state, backAgoMs) }),
  ];
  expect(says(witnesses)).toMatch(sentence);
});

test('a leader that died, with a client that knew no other member', () => {
  const after = [
    [1, 90_000],
    [0, 31_000],
    [2, 30_000],
  ] as const;
  const others = [told(2, after, { end: expired }), told(3, after, { end: expired })];
  const sentence = /^the leader died: n1 led until -31 and does not answer.*knew only n1/;
  expect(says([dead(1), ...others])).toMatch(sentence);
  const again = told(1, [[2, 5_000]], { end: { ...expired, agoMs: 5_000n }, remembersMs: 5_000n });
  expect(says([again, ...others])).toMatch(/n1 led until -31 and was started again since/);
  // Somebody else had the last word of the client.
  const heard = told(3, after, { end: expired, renewals: renewed(30_500, 'stopped') });
  expect(says([dead(1), told(2, after, { end: expired }), heard])).toMatch(/^the client stood still/);
});

test('a lease that is shorter than the change after the death of a leader', () => {
  const end = { ...expired, grantedMs: 150n };
  const change = (gapMs: number) => [[1, 90_000] as const, [0, 20_650] as const, [2, 20_650 - gapMs] as const];
  const saysOf = (gapMs: number, renewals: Renewals | null, first = dead(1)): string =>
    says([first, told(2, change(gapMs), { end, renewals })]);
  const died = 'the leader died: n1 led until -20.65 and does not answer. ';
  expect(saysOf(25, null)).toContain(`${died}No renewal reached another member after that: the client gave up a lease`);
  expect(saysOf(25, renewed(20_640, 'there'))).toContain(`${died}The client was there, and gave up a lease`);
  expect(saysOf(200, renewed(20_640, 'there'))).toContain(`${died}No member led from -20.65 to -20.45`);
  const again = told(1, [[2, 20_300]], { end, remembersMs: 20_300n });
  expect(saysOf(25, null, again)).toContain('the leader died: n1 led until -20.65 and was started again since');
  // These went on renewing after it.
  expect(saysOf(200, renewed(20_160, 'stopped'))).toMatch(/^the client stood still/);
  expect(saysOf(25, renewed(20_160, 'there'))).toMatch(/^the client was there/);
});

test('answers that come seconds apart tell of the same times', () => {
  const early = { ...told(1, steady, { end: { ...expired, agoMs: 17_000n } }), toldAtMs: 1_000 };
  const late = { ...told(2, steady, { renewals: renewed(30_100, 'stopped') }), toldAtMs: 4_000 };
  const { end, renewal, backAgoMs } = accountOf([early, late], 5_000);
  expect([end?.agoMs, renewal?.agoMs, backAgoMs]).toEqual([21_000, 31_100, 0]);
});

test('a holder that deleted its key when it gave its lease up; ids as the library prints them', async () => {
  const past = [{ key: 'lock/a/1', lease: 0xabn, from: 2n, to: 3n, cause: 'deleted' as const }];
  const witness = told(1, steady, { end: { ...expired, revision: 0n }, renewals: renewed(30_100, 'cut') });
  const sources = {
    witnessesOf: async (lease: bigint) => [lease === 0xabn ? witness : told(1, steady)],
    pastOf: async () => ({ past, pastCount: 1, present: [], waiting: [] }),
  };
  const { rows } = await inquire('lock/a', sources);
  expect(rows[0]?.[1]).toMatch(/when a client deleted or replaced it; its lease expired later$/);
  expect(rows.at(-1)).toEqual(['  so', expect.stringMatching(/^the client was cut off/)]);
  expect([(await inquire('ab', sources)).type, (await inquire('0xab', sources)).type]).toEqual(['lease', 'lease']);
});

test('a cluster without a leader, a dead follower, a revoke, and what nobody knows', () => {
  const gap = [
    [1, 90_000],
    [0, 40_000],
    [2, 30_500],
  ] as const;
  expect(says([told(2, gap, { end: expired, renewals: renewed(40_100, 'there') })])).toBe(
    'no member led from -40 to -30.5, so nobody could renew it',
  );
  // A member that stood still saw nothing of that.
  const stalled = told(1, [[1, 90_000]], { end: expired });
  const stall = { kind: 1, member: 0n, agoMs: 30_500n, lastedMs: 9_000n };
  const incidents = [...(stalled.told?.incidents ?? []), stall];
  const blind = { ...stalled, told: { ...(stalled.told as Explained), incidents } };
  expect(says([blind, told(2, gap, { end: expired })])).toMatch(/^no member led from -40/);
  expect(says([told(1, steady, { end: expired }), dead(3)])).toMatch(/^n3 does not answer, and no other member had/);
  expect(says([told(1, steady, { end: expired })])).toBe('nobody renewed it');
  const revoked = { ...expired, cause: 2 };
  expect(says([told(1, steady, { end: revoked }), told(2, steady, { end: { ...revoked, revokedBy: 'x:1' } })])).toBe(
    'x:1 revoked it',
  );
  expect(says([told(1, steady, { end: { ...expired, cause: 3 } })])).toMatch(/^it was to end with its last key/);
  const gaveBack = { ...revoked, revokedBy: '10.0.0.7:4321' };
  expect(says([told(1, steady, { end: gaveBack, renewals: renewed(21_000) })])).toBe(
    'the client that renewed it gave it back',
  );
  expect(says([told(1, steady, { end: revoked }), dead(3)])).toMatch(/perhaps through n3, which does not answer$/);
  expect(says([told(1, steady)])).toBe('no member remembers such a lease');
});

test('a lease that nobody renewed, and a client that stood still before it could', () => {
  const granted = (state: string) => ({ ...renewed(30_000, state), onlyGranted: true });
  const saysOf = (state: string): string => says([told(1, steady, { end: expired, renewals: granted(state) })]);
  expect(saysOf('there')).toMatch(/^nobody renewed it, though the client that made it was there/);
  expect([saysOf('unknown'), saysOf('stopped').slice(0, 22)]).toEqual(['nobody renewed it', 'the client stood still']);
});

test('a member that was cut off from the others, and a client that came back elsewhere', () => {
  const apart = told(
    1,
    [
      [1, 90_000],
      [0, 30_000],
      [2, 2_000],
    ],
    { end: { ...expired, agoMs: 2_000n }, renewals: renewed(21_000, 'there') },
  );
  const others = [
    [1, 90_000],
    [0, 31_000],
    [2, 30_900],
  ] as const;
  expect(says([apart, told(2, others, { end: expired }), told(3, others, { end: expired })])).toBe(
    'n1, which the client asked, was cut off from the others from -30 to -20; another member would have renewed it',
  );
  const stopped = told(2, steady, { end: expired, renewals: renewed(30_100, 'stopped') });
  expect(says([stopped, told(3, steady, { end: expired, renewals: renewed(0, 'unknown', 5_000) })])).toMatch(
    /^the client stood still.*heard again at -5\./,
  );
  const waits = told(2, steady, { life: { grantedMs: 0n, leftMs: 0n, keyCount: 0n, key: new Uint8Array() } });
  expect(storyOf(5n, accountOf([waits, dead(1)]), '', clock)[0]?.[1]).toBe(
    'lives, and no leader says for how long, without keys',
  );
});

test('the story has a line for each thing that is known', () => {
  const lives = told(1, steady, { life: { grantedMs: 10_000n, leftMs: 8_200n, keyCount: 0n, key: new Uint8Array() } });
  const rows = (witnesses: readonly Witness[]) => storyOf(0x5n, accountOf(witnesses), 'so it is', clock);
  expect(rows([lives, told(2, steady, { renewals: renewed(1_800) })])).toEqual([
    ['lease 0000000000000005', 'lives: 8.2 s left of 10 s, without keys'],
    ['  last renewed', 'at -1.8 (1.8 s ago) through n2, by 10.0.0.7:4321'],
  ]);
  expect(rows([told(1, steady, { end: { ...expired, lateMs: 36n } }), dead(2)])).toEqual([
    ['lease 0000000000000005', 'of 10 s expired at -20, 36 ms after its time, with 1 key: lock/a (revision 7)'],
    ['  n2', 'does not answer'],
    ['  so', 'so it is'],
  ]);
  const nowMs = new Date(2026, 11, 24, 9, 5, 7).getTime();
  expect([clockText(nowMs, nowMs), clockText(nowMs - 86_400_000, nowMs)]).toEqual(['09:05:07', '2026-12-23 09:05:07']);
  const spans = [36, 8_200, 100_000, 1_020_000, 6_000_000, 7_200_000];
  expect(spans.map(spanText)).toEqual(['36 ms', '8.2 s', '100 s', '17 min', '1.7 h', '2 h']);
});

test('a lock passes from its oldest key to the next, a key from lease to lease', () => {
  const reader = new HoldingReader('lock/a', 2);
  const event = (type: number, key: string, modRevision: number, lease = 0, createRevision = modRevision): void => {
    const kv = { key: Buffer.from(key), value: new Uint8Array(), version: 1n };
    const numbers = { modRevision: BigInt(modRevision), createRevision: BigInt(createRevision), lease: BigInt(lease) };
    reader.take({ type, kv: { ...kv, ...numbers } });
  };
  event(0, 'lock/a/1', 2, 1);
  event(0, 'lock/a/2', 3, 2);
  event(0, 'lock/a/3', 4, 3);
  event(0, 'lock/a-other', 5, 9);
  event(0, 'lock/a/1', 6, 1, 2);
  event(1, 'lock/a/2', 7);
  expect(reader.holdings.past).toEqual([]);
  event(1, 'lock/a/1', 8);
  event(0, 'lock/a/4', 9, 4);
  const holds = { key: 'lock/a/3', lease: 3n, from: 8n, to: undefined };
  const first = { key: 'lock/a/1', lease: 1n, from: 2n, to: 8n, cause: undefined };
  expect(reader.holdings).toEqual({ past: [first], pastCount: 1, present: [holds], waiting: ['lock/a/4'] });
  const story = (cause?: 'expired' | 'deleted') => holderRows({ ...first, cause }, undefined)[0]?.[1];
  expect(story()).toMatch(/^held it from revision 2 to revision 8, when it was deleted; nobody remembers why$/);
  expect([story('expired'), story('deleted')]).toEqual([
    expect.stringMatching(/when its lease expired; members have been started since/),
    expect.stringMatching(/when a client deleted or replaced it$/),
  ]);
  // The key itself needs no queue: whoever wrote it last has it.
  event(0, 'lock/a', 10, 5);
  event(0, 'lock/a', 11, 6, 10);
  event(1, 'lock/a', 12);
  const own = [
    { key: 'lock/a', lease: 5n, from: 10n, to: 11n, cause: 'replaced' },
    { key: 'lock/a', lease: 6n, from: 11n, to: 12n, cause: undefined },
  ];
  expect(reader.holdings).toEqual({ past: own, pastCount: 3, present: [holds], waiting: ['lock/a/4'] });
});

test('a freeze is named if it put the end off, and the renewal before it still counts', () => {
  /** `changes`: kind, how long ago, how long it lasted. */
  const frozen = (witness: Witness, ...changes: (readonly [number, bigint, bigint])[]): Witness => {
    const all = witness.told as Explained;
    const more = changes.map(([kind, agoMs, lastedMs]) => ({ kind, agoMs, lastedMs, member: 0n }));
    return { ...witness, told: { ...all, incidents: [...all.incidents, ...more] } };
  };
  const lines = (witness: Witness) =>
    storyOf(5n, accountOf([witness]), '', clock).flatMap(([what, text]) => (what === '  frozen' ? [text] : []));
  const cut = told(1, steady, { end: expired, renewals: renewed(80_000, 'cut') });
  const ended = frozen(cut, [4, 85_000n, 1_000n], [3, 78_000n, 0n], [4, 28_000n, 50_000n], [3, 5_000n, 0n]);
  expect(lines(ended)).toEqual(['from -78 to -28: no lease ran out for 50 s']);
  expect(says([ended, dead(2)])).toMatch(/^the client was cut off/);
  const life = { grantedMs: 10_000n, leftMs: 8_200n, keyCount: 0n, key: new Uint8Array() };
  expect(lines(frozen(told(1, steady, { life }), [3, 60_000n, 0n]))).toEqual([
    'since -60: no lease runs out, renewed or not',
  ]);
  expect(lines(frozen(told(1, steady), [3, 60_000n, 0n]))).toEqual([]);
});

test.each([
  ['+shared:a +shared:b +c +shared:d', 'shared:a@1 shared:b@2', 'c shared:d'],
  ['+shared:a +shared:b +c +shared:d -shared:b -shared:a', 'c@6', 'shared:d'],
  ['+shared:a +b +shared:c -b', 'shared:a@1 shared:c@4', ''],
  ['+a +shared:b +shared:c -a', 'shared:b@4 shared:c@4', ''],
  ['+limit:2:a +limit:2:b +limit:2:c +limit:2:d -limit:2:b', 'limit:2:a@1 limit:2:c@5', 'limit:2:d'],
  ['+limit:2:a +shared:b +limit:2:c', 'limit:2:a@1', 'shared:b limit:2:c'],
])('holders and waiters after the puts and deletes %s', (history, holders, waiters) => {
  const reader = new HoldingReader('q', 3);
  for (const [at, step] of history.split(' ').entries()) {
    const revision = BigInt(at + 1);
    const kv = { key: Buffer.from(`q/${step.slice(1)}`), lease: 1n, createRevision: revision, modRevision: revision };
    reader.take({ type: step[0] === '+' ? 0 : 1, kv });
  }
  const { present, waiting } = reader.holdings;
  expect(present.map(({ key, from }) => `${key.slice(2)}@${from}`).join(' ')).toBe(holders);
  expect(waiting.map((key) => key.slice(2)).join(' ')).toBe(waiters);
});
