/** What a chaos test advises after a failed check. */
import { expect, test } from 'vitest';
import { advise } from '../../../../cluster/chaos/application/advice.ts';

const points = ['audit', 'read', 'update', 'notify'].map((place, order) => ({
  place,
  order,
  mayWrite: place !== 'read',
}));
const hit = { kind: { points: points.toReversed() }, point: points[1] };

test.each([
  ['pause-holder', hit, 'Fence the writes among the calls at update; notify. '],
  ['isolate-holder', hit, 'Fence the writes among the calls at audit; update; notify. '],
  ['lose-quorum', {}, 'Fence each write that the lock protects. '],
  ['kill-holder', hit, 'Make the writes of one hold atomic'],
])('after a lock was lost to %s, it names the remedy', (fault, where, text) => {
  expect(advise({ fault }, true, where).text).toContain(text);
});

test('it does not blame a fence if no lock was lost', () => {
  expect(advise({ fault: 'kill-member' }, false, {})).toBeUndefined();
});
