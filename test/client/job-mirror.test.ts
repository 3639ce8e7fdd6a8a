/** An instance's copy of a job's keys, and the watches that keep it. */
import { beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { systemClock } from '../../src/client/clock.ts';
import { JobWatches } from '../../src/client/once/job-watches.ts';
import { JobMirror } from '../../src/client/once/mirror.ts';

const subscriptions = vi.hoisted(() => []);
vi.mock('../../src/client/watch/subscription.ts', () => ({
  Subscription: class {
    constructor(_pool, range, { from }, listener) {
      subscriptions.push({ range, from, ...listener });
    }
    close() {}
  },
}));
beforeEach(() => void subscriptions.splice(0));

const at = (revision) => async () => ({ state: { revision, scheduleRevision: 0n }, nowMs: 0 });

function createMirrors(count) {
  const [pool, stop] = [{ context: { clock: systemClock } }, new AbortController()];
  onTestFinished(() => stop.abort());
  const watches = new JobWatches(pool);
  return Array.from({ length: count }, (_, n) => new JobMirror(pool, watches, `job${n}`, stop.signal));
}

test.each([
  ['a resync', (watch) => watch.onEvent({ type: 'resync' })],
  ['a deletion', (watch) => watch.onEvent({ type: 'delete' })],
  ['the failure of a watch', (watch) => watch.onEnd('failed')],
])('a read that overlaps %s is not trusted afterwards', async (_, disturb) => {
  const [mirror] = createMirrors(1);
  await mirror.refresh(at(4n));
  await mirror.refresh(() => {
    disturb(subscriptions[0]);
    return at(5n)();
  });
  expect(mirror.observe()).toBeUndefined();
  await mirror.refresh(at(5n));
  expect(mirror.observe().state.revision).toBe(5n);
});

test('a copy is read again if the shared watch begins after its read', async () => {
  const [later, earlier, same] = createMirrors(19).slice(16);
  await later.refresh(at(9n));
  await earlier.refresh(at(8n));
  await same.refresh(at(9n));
  expect(subscriptions).toMatchObject([{ range: { prefix: 'once:' }, from: 10n }]);
  expect([later, earlier, same].map((each) => each.observe()?.state.revision)).toEqual([9n, undefined, 9n]);
  subscriptions[0].onEvent({ type: 'resync' });
  expect([later.observe(), same.observe()]).toEqual([undefined, undefined]);
});

test('a put that the shared watch shows during the first read is kept', async () => {
  const [first, second] = createMirrors(18).slice(16);
  await first.refresh(at(5n));
  const bytes = Buffer.from(JSON.stringify({ client: 'leasehold', pauses: [{ fromMs: 1, by: 'b' }] }));
  await second.refresh(() => {
    subscriptions[0].onEvent({ type: 'put', keyText: 'once:job17%schedule', kv: { bytes, modRevision: 7n } });
    return at(6n)();
  });
  expect([first, second].map((each) => each.observe().state.pauses?.length)).toEqual([undefined, 1]);
});
