/** The deadline of a graceful shutdown. */
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { createLogger } from '../../src/server/log/logger.ts';
import type { exitImmediately } from '../../src/server/process/exit.ts';
import { ShutdownDeadline } from '../../src/server/shutdown-deadline.ts';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

test('after five seconds the process exits with 1 and names the pending step', async () => {
  const exits: unknown[] = [];
  const log = createLogger('info', 'json', () => ({ write: () => {}, flushSync: () => {} }));
  const deadline = new ShutdownDeadline(
    log,
    ((code, _, line) => void exits.push([code, line])) as typeof exitImmediately,
  );
  expect(await deadline.waitFor('calls', Promise.resolve(7))).toBe(7);
  void deadline.waitFor('the disk', new Promise(() => {}));
  vi.advanceTimersByTime(4_999);
  expect(exits).toEqual([]);
  vi.advanceTimersByTime(1);
  expect(exits).toEqual([[1, 'leasehold: graceful shutdown timed out after 5 s while waiting for the disk']]);
});
