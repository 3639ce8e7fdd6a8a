/** For each way in which a hold ends, `leasectl why` gives the real cause, or says that it does not know. */
import { describe, expect, test } from 'vitest';
import { type Case, endings, explainEnding, subjects } from './support/endings.ts';

type Ending = Case['ending'];

const outages: readonly Ending[] = ['killMajority', 'pauseMajority', 'splitCluster', 'killAll', 'outageThenExit'];
/** The holder could not renew its lease. */
const unrenewed: readonly Ending[] = [...outages, 'pause', 'cutOff', 'loseOnlyMember'];
const all = Object.keys(endings) as Ending[];

/** Each sentence about a cause, with the endings of which it is true. Any other sentence fails the test. */
const claims: readonly (readonly [RegExp, readonly Ending[]])[] = [
  [/^not (known|certain): |for an unknown reason/, all],
  [/when it exceeded its maximum hold time/, ['maxHold']],
  [/when \S+ pid \d+ unlocked it$/, ['unlock']],
  [/but had lost it before: an outage, a partition or a pause/, unrenewed],
  [/when its lease expired$/, [...unrenewed, 'crash', 'closeClient']],
  // A client that has given up a lease revokes it.
  [/when its own client revoked its lease$|^the client that renewed it revoked it$/, [...unrenewed, 'revokeOwn']],
  [/when its lease was revoked$|^a client revoked it;/, [...unrenewed, 'revokeOwn', 'revoke']],
  [/^client1 revoked it$/, [...unrenewed, 'revokeOwn']],
  [/^client2 revoked it$/, ['revoke']],
  [/when a client deleted its key, as a release does; no loss or unlock was recorded$/, ['release', 'delete']],
  [/when a client deleted its key; it is not known whether/, [...unrenewed, 'release', 'delete', 'unlock']],
  [/^no leader was available/, outages],
  [/had closed: its process ended, it closed its client, or it lost/, ['crash', 'closeClient', 'cutOff', 'pause']],
  [/it was paused or cut off/, ['pause', 'cutOff', 'loseOnlyMember']],
  [
    /^the client had stopped renewing, but was reachable|^it was never renewed, although/,
    ['pause', 'cutOff', 'loseOnlyMember'],
  ],
];

/** What the explanation must say if no other fault interferes, and the subject is not an election. */
const expected: Partial<Record<Ending, RegExp>> = {
  release: /as a release does/,
  revokeOwn: /its own client revoked/,
  closeClient: /had closed|as a release does/,
  crash: /had closed/,
  revoke: /client2 revoked it/,
  unlock: /unlocked it/,
  delete: /deleted its key/,
  maxHold: /maximum hold time/,
};

async function check(each: Case): Promise<void> {
  const rows = await explainEnding(each);
  if (rows === undefined) return expect(unrenewed, 'only these can be survived').toContain(each.ending);
  const text = rows.map((row) => row.join('  ')).join('\n');
  const context = `${JSON.stringify(each)}\n${text}\n`;
  const holderRow = rows.find(([label]) => !label.startsWith(' '))?.[1] ?? '';
  const causes = rows.flatMap(([label, cause]) => (label === '  cause' ? [cause] : []));
  // A client also revokes a lease that it no longer needs.
  const isLeaseEnd = /when its (own client|lease)/.test(holderRow);
  for (const sentence of [
    holderRow,
    ...causes.filter((cause) => isLeaseEnd || !/^(a client|client\d|the client that renewed it) revoked/.test(cause)),
  ]) {
    expect.soft(claims.find(([pattern]) => pattern.test(sentence))?.[1] ?? [], context).toContain(each.ending);
  }
  if (each.subject === 'job') expect.soft(text.includes('; succeeded'), context).toBe(each.ending === 'release');
  if (!each.isDistracted && each.subject !== 'election') {
    expect.soft(text, context).toMatch(expected[each.ending] ?? /./);
  }
}

const ttlsMs = [5_000, 15_000, 4_000, 10_000, 6_000];
const subjectNames = Object.keys(subjects) as Case['subject'][];
/** Elections and partitions have no `maxHold`. */
const exists = ({ subject, ending }: Case): boolean =>
  ending !== 'maxHold' || !['election', 'partition'].includes(subject);

test('a loss is recorded even if the outage ends between the attempts to record it and to delete the key', async () => {
  await check({ subject: 'lock', ending: 'killMajority', seed: 5, ttlMs: 5_000, isDistracted: true });
});

test('a leadership that was lost in an outage does not look like a resignation', async () => {
  const rows = await explainEnding({
    subject: 'election',
    ending: 'splitCluster',
    seed: 1,
    ttlMs: 5_000,
    isDistracted: false,
  });
  expect(rows?.join('\n')).toMatch(/it is not known whether it resigned.*cause,no leader was available/s);
});

test.each(all)('the explanation of %s is true', async (ending) => {
  const seed = all.indexOf(ending);
  const subject = subjectNames[seed % subjectNames.length] as Case['subject'];
  await check({ subject, ending, seed, ttlMs: 5_000, isDistracted: false });
});

describe.each(subjectNames)('the explanation for a %s is true', { tags: ['slow'], timeout: 600_000 }, (subject) => {
  const firstSeed = Number(process.env.WHY_FIRST_SEED ?? 1);
  const seeds = Array.from({ length: Number(process.env.WHY_SEEDS ?? 4) }, (_, index) => firstSeed + index);
  test.each(all)('after %s', async (ending) => {
    const cases = seeds.map((seed) => ({
      subject,
      ending,
      seed,
      ttlMs: ttlsMs[seed % ttlsMs.length] as number,
      isDistracted: seed % 4 !== 0,
    }));
    for (const each of cases.filter(exists)) await check(each);
  });
});
