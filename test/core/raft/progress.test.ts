import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { appendBytesInFlightMax, appendsInFlightMax } from '../../../src/base/limits.ts';
import { Progress } from '../../../src/core/raft/progress.ts';

function replicating(match: number): Progress {
  const progress = new Progress(match + 1);
  progress.maybeUpdate(match);
  progress.becomeReplicate();
  return progress;
}

describe('Progress', () => {
  test('R9: whatever arrives, match only grows and next stays above it', async () => {
    const response = fc.record({
      kind: fc.constantFrom('ack', 'reject', 'send', 'probe'),
      at: fc.integer({ min: 0, max: 30 }),
    });
    await fc.assert(
      fc.property(fc.array(response, { maxLength: 60 }), (responses) => {
        const progress = replicating(3);
        let match = 3;
        for (const { kind, at } of responses) {
          if (kind === 'ack') progress.maybeUpdate(at);
          else if (kind === 'reject') progress.maybeDecrTo(at, at);
          else if (kind === 'probe') progress.becomeProbe(at);
          else if (progress.state === 'replicate') progress.sentEntries(progress.next + (at % 3), 1);
          expect(progress.match).toBeGreaterThanOrEqual(match);
          expect(progress.next).toBeGreaterThan(progress.match);
          match = progress.match;
        }
      }),
    );
  });

  test('stale responses change nothing (M08)', () => {
    const progress = replicating(5);
    expect(progress.maybeUpdate(3)).toBe(false);
    expect(progress.maybeDecrTo(4, 2)).toBe(false);
    expect([progress.match, progress.next, progress.state]).toEqual([5, 6, 'replicate']);
  });

  test('a rejection in the window leads back to one probe, and the rest of the window is ignored', () => {
    const progress = replicating(2);
    progress.sentEntries(3, 1);
    progress.sentEntries(4, 1);
    expect(progress.maybeDecrTo(2, 2)).toBe(false);
    expect(progress.maybeDecrTo(3, 3)).toBe(true);
    expect([progress.state, progress.next]).toEqual(['probe', 3]);
    progress.sentEntries(4, 1);
    expect(progress.maybeDecrTo(4, 3)).toBe(false);
    expect(progress.paused).toBe(true);
  });

  test('the window has a limit of messages and one of bytes, and an acknowledgement frees all below it', () => {
    const many = replicating(0);
    for (let i = 1; i <= appendsInFlightMax; i++) many.sentEntries(i, 1);
    expect(many.isFull).toBe(true);
    many.maybeUpdate(appendsInFlightMax - 1);
    expect([many.isFull, many.inFlight]).toEqual([false, 1]);
    const big = replicating(0);
    big.sentEntries(1, appendBytesInFlightMax);
    expect(big.isFull).toBe(true);
    big.maybeUpdate(1);
    expect(big.isFull).toBe(false);
  });

  test('a snapshot is requested once, and probing resumes after a pause', () => {
    const progress = new Progress(9);
    progress.becomeSnapshot();
    expect(progress.stream).toBe('wanted');
    progress.stream = 'inFlight';
    progress.requestSnapshot();
    expect(progress.stream).toBe('inFlight');
    progress.finishStream(7, 2);
    progress.tickStream();
    expect(progress.state).toBe('snapshot');
    progress.tickStream();
    expect([progress.state, progress.next, progress.stream]).toEqual(['probe', 8, 'none']);
  });
});
