/** Reads one moment of a store through LevelDB's iterator, in chunks of limited size. */
import { imageScanRecordsMax } from '../base/limits.ts';
import type { ImageRecord } from '../store/image.ts';
import type { Moment, Store } from './level-batch.ts';

/** Limit on native memory for one read of the iterator. */
const readBytesMax = 1024 * 1024;

/** Which keys, as LevelDB's options say it. */
type Bounds = Partial<Record<'gt' | 'gte' | 'lt', Uint8Array>>;

/** The records in key order; without `snapshot`, the present ones. */
export async function* readChunks(
  store: Store,
  snapshot: Moment | undefined,
  bounds: Bounds = {},
): AsyncIterable<ImageRecord[]> {
  const iterator = store.iterator({
    ...bounds,
    snapshot,
    fillCache: false,
    highWaterMarkBytes: readBytesMax,
  });
  // LevelDB reads the next ones in a thread of its own while the caller works on these, who hears of a failure when he asks for them.
  const read = () => {
    const entries = iterator.nextv(imageScanRecordsMax);
    entries.catch(() => undefined);
    return entries;
  };
  let reading = read();
  try {
    for (;;) {
      const entries = await reading;
      if (entries.length === 0) return;
      reading = read();
      yield entries.map(([key, value]) => ({ key, value }));
    }
  } finally {
    await reading.catch(() => undefined);
    await forgotten(iterator);
    await iterator.close();
  }
}

/**
 * Releases the iterator's read buffer. A reader that stops early leaves up to 1 MiB of native memory to the garbage collector, which does
 * not hurry for it: a leader that kept sending a snapshot to an unreachable member grew by 300 MB a minute. Reading one more record
 * replaces the buffer. Its result does not matter.
 */
async function forgotten(iterator: { nextv(size: number): Promise<unknown> }): Promise<void> {
  await iterator.nextv(1).catch(() => undefined);
}
