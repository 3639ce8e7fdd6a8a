/** How many steps of an entry a turn applies. */
import { expect, test } from 'vitest';
import { applyStepsPerTurnMax, type Steps } from '../../src/base/steps.ts';
import { Applier } from '../../src/node/applier.ts';
import { entryOf } from '../state/commands.ts';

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
