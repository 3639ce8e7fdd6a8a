/**
 * Adapts the asynchronous read of a snapshot, received from a peer and staged on disk, to a synchronous iterator for
 * the node, which cannot wait for the disk. The iterator yields undefined while the next chunk is still being read.
 * Only a few chunks are buffered.
 */
import type { RecordOrPack, RecordStream } from '../../core/store/backend.ts';

const bufferedChunksMax = 2;

export interface ReadListener {
  /** Called when reading has progressed after the iterator yielded undefined. */
  onReadable(): void;
  /** Called when a read fails. The iterator then ends early. */
  onError(error: unknown): void;
}

/** Starts reading at the first request. If the iterator is abandoned, the owner of `chunks` must close it. */
export function* readAhead(chunks: AsyncIterable<readonly RecordOrPack[]>, listener: ReadListener): RecordStream {
  const reader = chunks[Symbol.asyncIterator]();
  const buffered: (readonly RecordOrPack[])[] = [];
  let state = 'idle' as 'idle' | 'reading' | 'ended';
  let isAwaited = false;
  const read = async (): Promise<void> => {
    state = 'reading';
    while (state === 'reading') {
      const next = await reader.next().catch((error: unknown) => void listener.onError(error));
      if (next === undefined || next.done === true) state = 'ended';
      else if (buffered.push(next.value) === bufferedChunksMax) state = 'idle';
      if (isAwaited) listener.onReadable();
      isAwaited = false;
    }
  };
  while (buffered.length > 0 || state !== 'ended') {
    const chunk = buffered.shift();
    if (state === 'idle') void read();
    isAwaited = chunk === undefined;
    yield* chunk ?? [undefined];
  }
}
