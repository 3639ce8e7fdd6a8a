import { expect, test } from 'vitest';
import type { BackendOps } from '../../../../src/core/store/backend.ts';
import { WriteQueue } from '../../../../src/core/store/records/write-queue.ts';

function enqueue(queue: WriteQueue, fill: number, lengths: readonly number[]): void {
  for (const length of lengths) queue.putRecord({ bytes: Buffer.alloc(length, fill), keyLength: 1 });
}

/** Returns the distinct byte values of each record, excluding its checksum. */
const fillBytes = (ops: BackendOps): number[][] => Array.from(ops, ({ value }) => [...new Set(value?.subarray(0, -4))]);
const backingBuffers = (ops: BackendOps): Set<ArrayBufferLike> => new Set(Array.from(ops, ({ key }) => key.buffer));

test('S1: drained records stay intact until the next drain, after which their memory is reused', () => {
  const queue = new WriteQueue();
  const lengths = [100_000, 200_000, 300_000, 10];
  const seen = new Set<ArrayBufferLike>();
  const fresh: number[] = [];
  enqueue(queue, 1, lengths);
  for (let fill = 1; fill <= 5; fill++) {
    const ops = queue.drain();
    enqueue(queue, fill + 1, lengths);
    expect(fillBytes(ops)).toEqual(lengths.map(() => [fill]));
    const before = seen.size;
    for (const memory of backingBuffers(ops)) seen.add(memory);
    fresh.push(seen.size - before);
  }
  // A record larger than a chunk always gets a new buffer.
  expect(fresh).toEqual([4, 4, 1, 1, 1]);
});
