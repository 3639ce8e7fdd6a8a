/**
 * Retries operations that fail for lack of file descriptors. That is often temporary, because a flood of connections
 * can use them up, and unauthenticated ones are closed within seconds.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { classifyBackendError } from '../backend/errors.ts';
import { hasErrorCode } from './errors.ts';

const attemptsMax = 300;
const retryDelayMs = 100;

/** Whether a Node or LevelDB error means that the limit on open files was reached. */
export function isOutOfDescriptors(error: unknown): boolean {
  return hasErrorCode(error, 'EMFILE', 'ENFILE') || /too many open files/i.test(classifyBackendError(error).text);
}

/** Retries `work` for up to 30 s while there are no free descriptors. A failed attempt must have no side effects. */
export async function withDescriptorRetry<T>(work: () => Promise<T>): Promise<T> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await work();
    } catch (error) {
      if (attempt === attemptsMax || !isOutOfDescriptors(error)) throw error;
      await sleep(retryDelayMs);
    }
  }
}
