/** How the chaos test of an application sorts locks into kinds, and rotates its faults over them. */
import { expect, test } from 'vitest';
import { addPoint, describeKind, Kinds, subjectOf } from '../../../../cluster/chaos/application/kinds.ts';
import { patternOf } from '../../../../cluster/chaos/application/names.ts';
import { holderFaults, memberFaults } from '../../../../cluster/chaos/application/options.ts';
import { Plan } from '../../../../cluster/chaos/application/plan.ts';

const lock = (name) => subjectOf(name, 'exclusive', false);

function createKinds(names, { only = [], skipped = [] } = {}) {
  const kinds = new Kinds({ only, skipped });
  for (const name of names) kinds.of(lock(name));
  return kinds;
}

const patterns = (...args) => createKinds(...args).all.map(({ pattern }) => pattern);

function hit(plan, turn, kind, target) {
  plan.addAttempt(turn, kind);
  plan.addHit(turn, kind, target);
}

/** A plan for one kind that has points at these places. */
function planPoints(places, hasCheck = true) {
  const kinds = createKinds(['a']);
  const [kind] = kinds.all;
  for (const place of places) addPoint(kind, { id: place, place, isRepeated: false, isHit: false });
  return { kind, plan: new Plan(holderFaults, kinds, 1n, hasCheck) };
}

/** Returns the turns as `fault pattern`. The kinds in `absent` are never held. */
function play(plan, turns, absent = []) {
  return Array.from({ length: turns }, () => {
    const turn = plan.next();
    const targets = [...plan.targets(turn).keys()];
    const held = targets.find(({ pattern }) => !absent.includes(pattern));
    if (held) hit(plan, turn, held);
    else for (const kind of targets) plan.addAbsence(turn, kind, [], 'long');
    return `${turn.fault} ${held?.pattern ?? '-'}`;
  });
}

test.each([
  ['customer/1', 'customer/*'],
  ['customer42', 'customer*'],
  ['order:6f1c2d3e-abcd-4bcd-8fab-0123456789ab:pay', 'order:*:pay'],
  ['doc/507f1f77bcf86cd799439011', 'doc/*'],
  ['doc/01ARZ3NDEKTSV4RRFFQ69G5FAV', 'doc/*'],
  ['day/2027-01-04', 'day/*'],
  ['user/ann.lee@example.com/cart', 'user/*/cart'],
  ['s3-sync', 's*-sync'],
  ['cafe/feed', 'cafe/feed'],
])('the pattern of %s is %s', (name, pattern) => expect(patternOf(name)).toBe(pattern));

test('each type of lock is a kind of its own, under the name that the application uses', () => {
  const kinds = createKinds(['a', 'ns/once:a%2Fb', 'partitions:a/8/0', 'partitions:a/8/7', 'once:a']);
  for (const mode of ['shared', 'semaphore']) kinds.of(subjectOf('a', mode, false));
  kinds.of(subjectOf('a', 'exclusive', true));
  expect(kinds.all.map(describeKind)).toEqual([
    'the lock "a"',
    'the job "ns/a/b"',
    'the partitions "a"',
    'the job "a"',
    'the read lock "a"',
    'the semaphore "a"',
    'the election "a"',
  ]);
});

test('names that differ in a word are one kind only if there are many, and keep their hits', () => {
  const names = [...'ghijklmnopqrstuvwxyz'].map((letter) => `app/user-${letter}`);
  const kinds = createKinds(['app/ledger', ...names]);
  expect(kinds.all).toHaveLength(21);
  const first = lock(names[0]);
  kinds.of(first).hits['pause-holder'] = 1;
  for (const name of ['app/user-ann', 'app/user-bob']) kinds.of(lock(name));
  expect(kinds.all.map(({ pattern }) => pattern)).toEqual(['app/ledger', 'app/user-*']);
  expect(kinds.of(first)).toMatchObject({ pattern: 'app/user-*', hits: { 'pause-holder': 1 } });
  expect(kinds.merged).toEqual([kinds.of(first)]);
});

test('prefixes select and skip locks, and a prefix with * is one kind', () => {
  const names = ['user/ann', 'user/bob', 'once:report', 'order/1', 'order/1/pay'];
  expect(patterns(names, { only: ['user/', 'rep'] })).toEqual(['user/ann', 'user/bob', 'report']);
  expect(patterns(names, { only: ['user/*'] })).toEqual(['user/*']);
  expect(patterns(names, { skipped: ['user', 'order/*/pay', 'once:'] })).toEqual(['order/*']);
});

test('the first fault hits every kind before any other fault, and the others rotate over the kinds', () => {
  const plan = new Plan(holderFaults, createKinds(['a', 'b', 'c']), 1n);
  const turns = play(plan, 6);
  expect(turns.slice(0, 3)).toEqual(['pause-holder a', 'pause-holder b', 'pause-holder c']);
  expect(turns.slice(3).map((turn) => turn.at(-1))).toEqual(['a', 'b', 'c']);
  expect(plan.describeGap()).toBeUndefined();
  expect(new Set([...turns, ...play(plan, 12)]).size).toBe(12);
});

test('a kind that appears later has the next turn', () => {
  const kinds = createKinds(['a']);
  const plan = new Plan(holderFaults, kinds, 1n);
  play(plan, 2);
  kinds.of(lock('late'));
  expect(plan.describeGap()).toContain('"late"');
  expect(play(plan, 1)).toEqual(['pause-holder late']);
});

test('a kind that is never held again fails the run with a remedy, and does not stop the other faults', () => {
  const kinds = createKinds(['migrate/1', 'a']);
  kinds.all[0].acquisitions = 1;
  const plan = new Plan([...holderFaults, ...memberFaults], kinds, 1n);
  expect(new Set(play(plan, 18, ['migrate/*']).map((turn) => turn.split(' ')[0])).size).toBe(9);
  expect(plan.describeGap()).toBe(
    'no pause-holder hit the lock "migrate/*" (held once); raise --minutes, make the application take it more often, ' +
      "or use --skip-lock='migrate/*'",
  );
});

test('only the first selected fault of holders counts, or any fault if there is none', () => {
  const gap = (faults, fault) => {
    const kinds = createKinds(['a']);
    kinds.all[0].hits[fault] = 1;
    return new Plan(faults, kinds, 1n).describeGap();
  };
  expect(gap(holderFaults, 'kill-holder')).toContain('no pause-holder hit');
  expect(gap(['kill-holder', 'kill-member'], 'kill-holder')).toBeUndefined();
  expect(gap(memberFaults, 'lose-quorum')).toBeUndefined();
});

test('with a check, a pause must hit each point', () => {
  const { kind, plan } = planPoints(['read', 'write']);
  hit(plan, plan.next(), kind, { point: kind.points[0] });
  expect(plan.describeGap()).toMatch(/^pause-holder has yet to hit the lock "a" .*1 of 2 hits/);
  const turn = plan.next();
  expect(plan.targets(turn).get(kind)).toMatchObject([{ place: 'write' }]);
  hit(plan, turn, kind, { point: kind.points[1] });
  expect([plan.describeGap(), plan.hitsLeft]).toEqual([undefined, 0]);
  expect(planPoints(['read', 'write'], false).plan.hitsLeft).toBe(1);
});

test('a point that is not reached again is no longer required, but its kind is, and so is a point in a loop', () => {
  const { kind, plan } = planPoints(['start']);
  plan.addAbsence(plan.next(), kind, kind.points, 'briefly');
  const turn = plan.next();
  expect([turn.isRequired, plan.targets(turn).get(kind)]).toEqual([true, []]);
  hit(plan, turn, kind);
  expect(plan.describeGap()).toBeUndefined();
  addPoint(kind, { id: 'start', isRepeated: true });
  expect(plan.hitsLeft).toBe(1);
  plan.addAbsence(plan.next(), kind, kind.points, 'long');
  expect(plan.describeGap()).toBeUndefined();
});

test('a kind needs hits at 20 points at most, and the result says that it has more', () => {
  const { kind, plan } = planPoints(Array.from({ length: 30 }, (_, line) => `app.js:${line}`));
  expect(plan.hitsLeft).toBe(20);
  for (const point of kind.points.slice(0, 20)) hit(plan, plan.next(), kind, { point });
  expect(plan.describeGap()).toBeUndefined();
  expect(plan.describeExcess()).toEqual([expect.stringContaining('"a" was paused at only 20 of its points')]);
});

test('a kind that a client without a probe takes often needs five hits', () => {
  const { kind, plan } = planPoints([]);
  hit(plan, plan.next(), kind, { isProbed: false });
  expect(plan.hitsLeft).toBe(0);
  kind.acquisitions = 10;
  expect(plan.hitsLeft).toBe(4);
  expect(plan.describeGap()).toContain('1 of 5 hits');
});

test('a kind that five turns in a row have missed does not prolong the run, and fails it', () => {
  const { kind, plan } = planPoints(['write']);
  const left = Array.from({ length: 5 }, () => {
    plan.addAttempt(plan.next(true), kind);
    return plan.hitsLeft;
  });
  expect(left).toEqual([1, 1, 1, 1, 0]);
  expect(plan.describeGap()).toContain('no pause-holder hit');
});

test('a prefix of --lock that matches nothing fails the run', () => {
  const plan = new Plan(holderFaults, createKinds(['a'], { only: ['a', 'custmer'] }), 1n);
  play(plan, 1);
  expect(plan.describeGap()).toContain('no lock matched --lock=custmer');
});

test('a seed gives the other faults the same order and choices, whatever the number of kinds', () => {
  const others = (names) => {
    const plan = new Plan([...holderFaults, ...memberFaults], createKinds(names), 7n);
    play(plan, names.length);
    return Array.from({ length: 12 }, () => plan.next()).map(({ fault, prng }) => [fault, prng.below(1_000)]);
  };
  expect(others(['a', 'b', 'c'])).toEqual(others(['a']));
});
