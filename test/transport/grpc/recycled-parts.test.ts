/**
 * Checks that large responses reuse part buffers without corrupting each other.
 * @module-tag slow
 */

import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, test, vi } from 'vitest';
import { responsePartBytes } from '../../../src/base/limits.ts';
import { runToCompletion } from '../../../src/base/steps.ts';
import { Scheduler } from '../../../src/platform/scheduler.ts';
import { LargeResponse } from '../../../src/server/api/wire/encode/large-response.ts';
import { type ResponseTarget, sendLargeResponse } from '../../../src/transport/grpc/large-response.ts';
import type { Stream } from '../../../src/transport/http2/stream.ts';
import { grpcPrefixBytes } from '../../../src/transport/rpc/service.ts';

const parts = 40;

/**
 * Sends a response to a stream that copies each piece only after `lag` more are queued. Returns whether it arrived
 * intact.
 */
async function arrivesIntact(first: number, lag: number): Promise<boolean> {
  const bytes = Buffer.concat(Array.from({ length: parts }, (_, i) => Buffer.alloc(responsePartBytes, first + i)));
  const response = new LargeResponse([bytes]);
  runToCompletion(response.measure());
  const unsent: Uint8Array[] = [];
  const copies: Buffer[] = [];
  const stream = {
    bufferedBytes: 0,
    get unsentMessages(): number {
      return unsent.length;
    },
    sendRaw: (piece: Uint8Array): void => {
      if (unsent.push(piece) > lag) copies.push(Buffer.from(unsent.shift() as Uint8Array));
    },
  };
  const receiver = {
    peer: `caller ${first}`,
    hasEnded: false,
    connection: { options: { scheduler: new Scheduler() }, tryReserveResponse: () => true },
  };
  await sendLargeResponse(response, receiver as unknown as ResponseTarget, stream as unknown as Stream, false);
  await nextTurn();
  return Buffer.concat([...copies, ...unsent])
    .subarray(grpcPrefixBytes)
    .equals(bytes);
}

test('a part is reused only after its stream has copied it', async () => {
  expect(await Promise.all([arrivesIntact(0, 0), arrivesIntact(50, 1), arrivesIntact(100, 3)])).toEqual([
    true,
    true,
    true,
  ]);
});

test('a response allocates only a few parts', async () => {
  const allocating = vi.spyOn(Buffer, 'allocUnsafeSlow');
  await arrivesIntact(0, 1);
  expect(allocating.mock.calls.length).toBeLessThan(parts / 4);
  allocating.mockRestore();
});
