import { expect, test } from 'vitest';
import { waitingRequestsMax } from '../../../../src/base/limits.ts';
import { ReadBarriers } from '../../../../src/core/node/requests/read-barriers.ts';
import type { BarrierResponse } from '../../../../src/core/node/requests/response.ts';

test('the limit counts queued, in-flight and confirmed barriers', () => {
  const reads = new ReadBarriers(1_000);
  const responses: BarrierResponse[] = [];
  const submit = (count: number): void => {
    for (let i = 0; i < count; i++) reads.submit(5_000, (response) => responses.push(response), 0);
  };
  const third = Math.floor(waitingRequestsMax / 3);
  submit(third);
  reads.assignTicket(1);
  reads.confirmRound({ upTo: 1, index: 10, term: 2 });
  submit(third);
  reads.assignTicket(2);
  submit(waitingRequestsMax - 2 * third);
  expect(reads.count).toBe(waitingRequestsMax);
  expect(responses).toEqual([]);
  submit(1);
  expect(responses).toEqual([{ type: 'unavailable', reason: 'overloaded' }]);
  // Completion, timeout and shutdown each free capacity.
  reads.appliedTo(10, 2);
  expect(reads.count).toBe(waitingRequestsMax - third);
  reads.onRoundsLost(0);
  reads.expire(5_000, true);
  expect(reads.count).toBe(0);
  submit(waitingRequestsMax);
  reads.failAll('stopped');
  expect(reads.count).toBe(0);
});
