import { expect, test } from 'vitest';
import { sleep } from '../../../src/client/clock.ts';
import { Worker } from '../../../src/client/partitions/worker.ts';
import { FakeClock } from '../fake-members.ts';

test('the failures of a partition in earlier owners count, until an attempt lasts a minute', async () => {
  const [clock, stop] = [new FakeClock(), new AbortController()];
  const [durationsMs, starts, failures] = [[59_999, 60_000], [], []];
  const run = async () => {
    starts.push(clock.monotonicMs());
    if (durationsMs.length === 0) stop.abort();
    else await sleep(clock, durationsMs.shift());
  };
  const parts = {
    context: { clock },
    locks: { run },
    request: { name: 'group', count: 1, options: {} },
    health: { hasFailed: true, recordFailure: (_partition, count) => failures.push(count) },
  };
  const running = new Worker(parts, 0, undefined, stop.signal).run(2);
  await clock.advance(200_000);
  await running;
  expect(failures).toEqual([3, 1]);
  expect(starts).toEqual([2_000, 65_999, 126_999]);
});
