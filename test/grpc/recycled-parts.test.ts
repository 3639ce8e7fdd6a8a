/**
 * Long answers share the memory of their parts, and none of their bytes.
 * @module-tag slow
 */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, test, vi } from 'vitest';
import { answerPartBytes } from '../../src/base/limits.ts';
import { finish } from '../../src/base/steps.ts';
import { type Receiver, sendSlowly } from '../../src/grpc/slow-answers.ts';
import type { Stream } from '../../src/h2/stream.ts';
import { LongAnswer } from '../../src/wire/long-answer.ts';
import { grpcHeadBytes } from '../../src/wire/transport.ts';

const parts = 40;

/** Sends an answer to a stream that copies a piece only when `lag` more have come. Returns whether it arrived as it was. */
async function arrives(first: number, lag: number): Promise<boolean> {
  const bytes = Buffer.concat(Array.from({ length: parts }, (_, at) => Buffer.alloc(answerPartBytes, first + at)));
  const answer = new LongAnswer([bytes]);
  finish(answer.sizing());
  const unsent: Uint8Array[] = [];
  const copies: Buffer[] = [];
  const stream = {
    waitingBytes: 0,
    get unsentMessages(): number {
      return unsent.length;
    },
    framed: (piece: Uint8Array): void => {
      if (unsent.push(piece) > lag) copies.push(Buffer.from(unsent.shift() as Uint8Array));
    },
  };
  const receiver = { peer: `caller ${first}`, over: false, mayKeep: () => true };
  await sendSlowly(answer, receiver as unknown as Receiver, stream as unknown as Stream, false);
  await nextTurn();
  return Buffer.concat([...copies, ...unsent])
    .subarray(grpcHeadBytes)
    .equals(bytes);
}

test('a part is used again only when its stream has copied it', async () => {
  expect(await Promise.all([arrives(0, 0), arrives(50, 1), arrives(100, 3)])).toEqual([true, true, true]);
});

test('an answer takes new memory for a few parts only', async () => {
  const allocating = vi.spyOn(Buffer, 'allocUnsafeSlow');
  await arrives(0, 1);
  expect(allocating.mock.calls.length).toBeLessThan(parts / 4);
  allocating.mockRestore();
});
