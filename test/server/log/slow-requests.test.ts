/** Rate-limited logging of slow RPCs, except for those that block by design. */
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { SlowRequestLog } from '../../../src/server/log/slow-requests.ts';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

test('logs at most one line in ten seconds, with the number of slow requests', () => {
  const lines: unknown[] = [];
  const calls = new SlowRequestLog(300, { warn: (line, fields) => lines.push([line, fields]) });
  const range = calls.observerFor('etcdserverpb.KV', 'Range');
  range?.('OK', 0.3);
  expect(lines).toEqual([]);
  range?.('OK', 0.4);
  for (let i = 0; i < 5; i++) range?.('Unavailable', 1);
  const type = { 'response type': '/etcdserverpb.KV/Range' };
  expect(lines).toEqual([['request stats', { ...type, 'time spent': '400ms', code: 'OK', slowCalls: 1 }]]);
  vi.advanceTimersByTime(10_000);
  range?.('Unavailable', 2);
  expect(lines[1]).toEqual(['request stats', { ...type, 'time spent': '2000ms', code: 'Unavailable', slowCalls: 6 }]);
  expect(calls.observerFor('v3lockpb.Lock', 'Lock')).toBeUndefined();
});
