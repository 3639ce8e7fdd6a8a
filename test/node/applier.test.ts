/** How many steps of an entry a turn applies, and what their callers hear. */
import { expect, test } from 'vitest';
import { applyStepsPerTurnMax, type Steps } from '../../src/base/steps.ts';
import { Applier } from '../../src/node/applier.ts';
import { del, entryOf, put } from '../state/commands.ts';
import { LoneNode } from './lone-node.ts';

test.each([
  { host: 'has no clock', longFrom: undefined, steps: applyStepsPerTurnMax },
  { host: 'finds the turn long after three steps', longFrom: 3, steps: 3 },
  { host: 'finds it long from the start', longFrom: 0, steps: 1 },
])('where the host $host, a turn makes $steps', ({ longFrom, steps }) => {
  let made = 0;
  const applier = new Applier(function* (): Steps<void> {
    while (++made < 100) yield true;
  });
  applier.add([entryOf(1, 1, [])]);
  applier.run(longFrom === undefined ? {} : { turnIsLong: () => made >= longFrom });
  expect([made, applier.busy]).toEqual([steps, true]);
});

test('V3: a command that is being applied gets its outcome after its deadline, and one behind it times out', () => {
  const lone = new LoneNode({ steps: { size: 1, perTurn: () => 1 } }).lead().ack();
  for (let n = 0; n < 200; n++) lone.propose(put(`key/${n}`, 'value')).ack();
  lone.said();
  lone.propose(del('key/', 'key0'));
  const deletion = lone.node.raft.lastIndex;
  lone.propose(put('other', 'value'));
  const { node } = lone;
  const reply = { from: 2n, to: 1n, term: node.raft.term, hintIndex: 0, hintTerm: 0, needsSnapshot: false, round: 0 };
  node.enqueue({ type: 'message', message: { type: 'appendReply', ...reply, accepted: true, match: deletion } });
  // Time passes in short steps, which are no stall.
  for (let ms = 0; ms < 5_100; ms += 100) node.turn(lone.nowMs + ms);
  lone.nowMs += 5_100;
  expect(node.machine.isWhole).toBe(false);
  lone.tick();
  expect(lone.said()).toEqual(['timedOut', 'outcome']);
  expect(node.machine.appliedIndex).toBe(deletion);
});
