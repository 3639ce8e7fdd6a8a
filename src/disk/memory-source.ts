/** Presents a snapshot of the state in memory as an image, so that it is verified, sent and saved like the one on disk. */
import type { StateSnapshot } from '../state/state-snapshot.ts';
import type { ImagePiece } from '../store/image.ts';
import type { ImageSource } from './snapshot-read.ts';
import { TimeSlice } from './time-slice.ts';

/** For one reader, which closes the snapshot. `damaged` is called if the records do not match the digest. */
export function memorySource(snapshot: StateSnapshot, damaged: () => void): ImageSource {
  return {
    directory: 'memory',
    isOpen: true,
    owner: { damaged },
    snapshot: () => ({ chunks: () => chunksOf(snapshot), close: async () => snapshot.close() }),
  };
}

async function* chunksOf(snapshot: StateSnapshot): AsyncGenerator<ImagePiece[]> {
  const slice = new TimeSlice();
  for (const chunk of snapshot.chunks()) {
    if (chunk.length > 0) yield chunk;
    if (slice.isOver(Number.POSITIVE_INFINITY)) await slice.next();
  }
}
