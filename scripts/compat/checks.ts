/** Runs checks in this process, and records their results. */
import { setTimeout as pause } from 'node:timers/promises';
import type { Check } from './client.ts';

export class Checks {
  readonly all: Check[] = [];

  /** The result of `run` must be the same on etcd. */
  async check(name: string, run: () => Promise<unknown>): Promise<void> {
    try {
      this.all.push({ name, observed: JSON.stringify(await run()) ?? '' });
    } catch (error) {
      this.all.push({ name, failed: error instanceof Error ? error.message : String(error) });
    }
  }
}

/** Polls until `poll` returns a value other than undefined, and returns that value. Errors count as undefined. */
export async function until<T>(
  description: string,
  poll: () => Promise<T | undefined>,
  timeoutMs = 60_000,
): Promise<T> {
  const deadlineMs = performance.now() + timeoutMs;
  for (let lastError = ''; ; ) {
    try {
      const found = await poll();
      if (found !== undefined) return found;
    } catch (error) {
      lastError = `: ${error instanceof Error ? error.message : String(error)}`;
    }
    if (performance.now() > deadlineMs) throw new Error(`timed out waiting until ${description}${lastError}`);
    await pause(100);
  }
}
