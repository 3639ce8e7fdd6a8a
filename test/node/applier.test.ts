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

/** A leader whose deletion is committed, and for 8 s applied in part. A command, a read and a question wait behind it, each for 5 s. */
function behindLongCommand(): LoneNode {
  const lone = new LoneNode({ steps: { size: 1, perTurn: () => 1 } }).lead().ack();
  for (let n = 0; n < 200; n++) lone.propose(put(`key/${n}`, 'value')).ack();
  lone.said();
  lone.propose(del('key/', 'key0'));
  const { node } = lone;
  const match = node.raft.lastIndex;
  lone.propose(put('other', 'value')).barrier().ask('timeToLive', 7n);
  const reply = { from: 2n, to: 1n, term: node.raft.term, hintIndex: 0, hintTerm: 0, needsSnapshot: false, round: 0 };
  // Time passes in short steps, which are no stall.
  for (let ms = 0; ms < 8_000; ms += 100) {
    node.enqueue({ type: 'message', message: { type: 'appendReply', ...reply, accepted: true, match } });
    node.enqueue({ type: 'tick' });
    lone.nowMs += 100;
    node.turn(lone.nowMs);
  }
  expect([node.machine.isWhole, lone.said()]).toEqual([false, []]);
  return lone;
}

test('V3: neither a long command nor the calls behind it time out while it is applied', () => {
  const lone = behindLongCommand().tick();
  expect(lone.said()).toEqual(['outcome']);
  // The question needs a round of its own.
  expect(lone.ack().echo().tick().echo().said().sort()).toEqual(['gone', 'outcome', 'reached']);
});

test('V3: after a long command those calls have the time that they had before it', () => {
  const lone = behindLongCommand().tick();
  const match = lone.node.machine.appliedIndex;
  const pass = (ms: number): unknown[] => {
    for (const endMs = lone.nowMs + ms; lone.nowMs < endMs; ) lone.ack(match).tick();
    return lone.said();
  };
  expect(pass(4_700)).toEqual(['outcome']);
  expect(pass(300)).toEqual(['timedOut', 'timedOut', 'timedOut']);
});
