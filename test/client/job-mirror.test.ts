import { expect, test, vi } from 'vitest';
import { systemClock } from '../../src/client/clock.ts';
import { JobMirror } from '../../src/client/once/mirror.ts';

const listeners = vi.hoisted(() => []);
vi.mock('../../src/client/watch/subscription.ts', () => ({
  Subscription: class {
    constructor(_pool, _key, _options, listener) {
      listeners.push(listener);
    }
  },
}));

test('a read that overlaps a resync of the watch is not trusted afterwards', async () => {
  const mirror = new JobMirror({ context: { clock: systemClock } }, 'job', new AbortController().signal);
  const observation = { state: { revision: 5n }, nowMs: 0 };
  mirror.follow();
  await mirror.refresh(async () => {
    listeners[0].onEvent({ type: 'resync' });
    return observation;
  });
  expect(mirror.observe()).toBeUndefined();
  await mirror.refresh(async () => observation);
  expect(mirror.observe().state).toEqual({ revision: 5n });
});

test('a watch that fails during a read causes another read', async () => {
  const stop = new AbortController();
  const mirror = new JobMirror({ context: { clock: systemClock } }, 'job', stop.signal);
  mirror.follow();
  await mirror.refresh(async () => {
    listeners.at(-1).onEnd('failed');
    return { state: { revision: 5n }, nowMs: 0 };
  });
  stop.abort();
  expect(mirror.observe()).toBeUndefined();
});
