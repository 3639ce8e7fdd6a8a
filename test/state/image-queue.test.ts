import { expect, test } from 'vitest';
import { ImageQueue } from '../../src/state/image-queue.ts';
import type { ImageOps } from '../../src/store/image.ts';

function queued(queue: ImageQueue, mark: number, lengths: readonly number[]): void {
  for (const length of lengths) queue.putRecord({ bytes: Buffer.alloc(length, mark), keyLength: 1 });
}

/** Of each record, without its checksum. */
const marksOf = (ops: ImageOps): number[][] => Array.from(ops, ({ value }) => [...new Set(value?.subarray(0, -4))]);
const memoriesOf = (ops: ImageOps): Set<ArrayBufferLike> => new Set(Array.from(ops, ({ key }) => key.buffer));

test('S1: drained records stay as they are until the next drain, whatever is queued meanwhile; then their memory is used again', () => {
  const queue = new ImageQueue();
  const lengths = [100_000, 200_000, 300_000, 10];
  const seen = new Set<ArrayBufferLike>();
  const fresh: number[] = [];
  queued(queue, 1, lengths);
  for (let mark = 1; mark <= 5; mark++) {
    const ops = queue.drain();
    queued(queue, mark + 1, lengths);
    expect(marksOf(ops)).toEqual(lengths.map(() => [mark]));
    const before = seen.size;
    for (const memory of memoriesOf(ops)) seen.add(memory);
    fresh.push(seen.size - before);
  }
  // A record beyond a chunk's size always gets memory of its own.
  expect(fresh).toEqual([4, 4, 1, 1, 1]);
});
