/** The watches that locks open, and the requests that they queue. */
import { expect, test, vi } from 'vitest';
import { WatchStream } from '../../../src/client/watch/stream.ts';
import { simulated } from '../simulated.ts';

test('a short hold opens no watch, and a longer one notices a deletion from before its watch', () =>
  simulated(async ({ cluster, client, other }) => {
    using create = vi.spyOn(WatchStream.prototype, 'create');
    for (const method of ['lock', 'tryLock', 'readLock']) await client[method]('job', () => cluster.advance(200));
    await cluster.advance('1s');
    expect(create).not.toHaveBeenCalled();
    for (const isCompacted of [false, true]) {
      const held = await client.lock('job');
      await other.delete(held.key);
      if (isCompacted) await other.compact((await other.put('k', '')).revision);
      await cluster.advance(300);
      expect(held.signal.reason?.code).toBe('not_held');
    }
  }));

test('a full stream never sends the requests of watches that have left meanwhile', async () => {
  const stream = new WatchStream(vi.fn(), vi.fn());
  const write = vi.fn(() => true).mockReturnValueOnce(false);
  stream.attach({ write, whenWritable: async () => {} });
  const watch = (key) => ({ request: () => ({ key: Buffer.from(key) }) });
  stream.create(watch('first'));
  for (let count = 0; count < 1_000; count++) {
    const brief = watch('brief');
    stream.create(brief);
    stream.leave(brief);
  }
  stream.create(watch('last'));
  await Promise.resolve();
  expect(write.mock.calls.map(([bytes]) => /[a-z]+/.exec(Buffer.from(bytes))[0])).toEqual(['first', 'last']);
});

test('many locks spread their watches over a bounded number of streams, which close with them', () =>
  simulated(async ({ cluster, client }) => {
    using attach = vi.spyOn(WatchStream.prototype, 'attach');
    using close = vi.spyOn(WatchStream.prototype, 'close');
    const locks = await Promise.all(Array.from({ length: 300 }, (_, index) => client.lock(`job/${index}`)));
    await cluster.advance('1s');
    expect(attach.mock.calls.length).toSatisfy((streams) => streams > 8 && streams <= 32);
    await Promise.all(locks.map((held) => held.release()));
    expect(close.mock.calls.length).toBe(attach.mock.calls.length);
  }));
