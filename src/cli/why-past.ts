/** Reads all that happened to a key, and to the queue of that name, since the last compaction. */
import { Lanes } from '../client/watch/lanes.ts';
import { headerOf } from '../client/wire/codec.ts';
import { HoldingReader, type Holdings } from '../why/holdings.ts';
import type { Context } from './context.ts';
import { Exit, exitCodes } from './exit.ts';
import { isProgress, Watching } from './watching.ts';

const askEveryMs = 50;

export async function pastOf(context: Context, name: string, pastMax: number): Promise<Holdings> {
  // From the key itself to the end of its queue: `0` follows `/`.
  const range = { key: Buffer.from(name), rangeEnd: Buffer.from(`${name}0`) };
  const newest = headerOf(await context.call('range', { ...range, countOnly: true }, 'read')).revision;
  const lanes = new Lanes((await context.client()).core);
  const reader = new HoldingReader(name, pastMax);
  // A member says how far it is once no event is under way.
  const asking = setInterval(() => lanes.requestProgress(), askEveryMs);
  try {
    for (let startRevision = 1n; ; ) {
      const watching = new Watching(lanes, { ...range, startRevision });
      let compacted = 0n;
      try {
        for await (const answer of watching.answers()) {
          for (const event of answer.events) reader.take(event);
          if (isProgress(answer) && headerOf(answer).revision >= newest) return reader.holdings;
          if (!answer.canceled) continue;
          compacted = answer.compactRevision;
          if (compacted === 0n) throw new Exit(exitCodes.error, answer.cancelReason);
        }
      } finally {
        watching.close();
      }
      // What is older is gone, but not the keys that were there at that time.
      const { kvs } = await context.call(
        'range',
        { ...range, revision: compacted, sortTarget: 2, sortOrder: 1 },
        'read',
      );
      for (const kv of kvs) reader.take({ type: 0, kv }, 0n);
      startRevision = compacted + 1n;
    }
  } finally {
    clearInterval(asking);
  }
}
