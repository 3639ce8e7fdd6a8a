/**
 * Hands the records of a staged image to the node, which cannot wait for a disk, while only a few of them are in memory. Knows nothing of
 * their meaning.
 */
import type { ImagePiece, RecordsAsRead } from '../store/image.ts';

/** Chunks that are read and not yet taken, at most. */
const aheadMax = 2;

export interface ReadNews {
  /** There is more to take, after the records had a gap. */
  more(): void;
  /** The records end early for this reason. */
  failed(error: unknown): void;
}

/** Reading begins with the first record taken. Whoever owns `chunks` ends a reading that is abandoned. */
export function* readAhead(chunks: AsyncIterable<readonly ImagePiece[]>, news: ReadNews): RecordsAsRead {
  const reader = chunks[Symbol.asyncIterator]();
  const ahead: (readonly ImagePiece[])[] = [];
  let state = 'idle' as 'idle' | 'reading' | 'ended';
  let isAwaited = false;
  const read = async (): Promise<void> => {
    state = 'reading';
    while (state === 'reading') {
      const next = await reader.next().catch((error: unknown) => void news.failed(error));
      if (next === undefined || next.done === true) state = 'ended';
      else if (ahead.push(next.value) === aheadMax) state = 'idle';
      if (isAwaited) news.more();
      isAwaited = false;
    }
  };
  while (ahead.length > 0 || state !== 'ended') {
    const chunk = ahead.shift();
    if (state === 'idle') void read();
    isAwaited = chunk === undefined;
    yield* chunk ?? [undefined];
  }
}
