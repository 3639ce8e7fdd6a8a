import { expect, test } from 'vitest';
import { Prng } from '../../../../src/base/prng.ts';
import { StateMachine } from '../../../../src/core/state/state-machine.ts';
import { covers, toInterval } from '../../../../src/core/store/mvcc/key-index.ts';
import { ENDS, KEYS, randomLog } from '../../state/support/commands.ts';

test('W3: the index lists the same revisions as a scan, through compactions, sweeps and gaps', () => {
  let listedCount = 0;
  for (let seed = 1; seed <= 20; seed++) {
    const prng = new Prng(seed, 'history');
    const machine = new StateMachine();
    for (const _ of randomLog(prng, machine, 300)) {
      const { history } = machine;
      const interval = toInterval(prng.pick(KEYS), prng.pick(ENDS));
      const first = Math.max(1, history.compactRevision, history.subtract(history.revision, prng.below(40)));
      const last = history.subtract(history.revision, prng.below(3));
      const scanned: number[] = [];
      for (let revision = history.roundUp(first); revision <= last; revision = history.roundUp(revision + 1)) {
        if (history.eventsAt(revision).some(({ key }) => covers(interval, key))) scanned.unshift(revision);
      }
      expect(history.revisionsThatChanged(interval, first, last, 1_000), `seed ${seed}`).toEqual(scanned);
      if (scanned.length > 0) {
        expect(history.revisionsThatChanged(interval, first, last, scanned.length - 1)).toBeUndefined();
      }
      listedCount += scanned.length;
    }
  }
  expect(listedCount).toBeGreaterThan(2_000);
});
