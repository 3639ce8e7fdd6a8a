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

/** Waits until `holds` returns a value other than undefined, and returns it. Errors count as undefined. */
export async function until<T>(what: string, holds: () => Promise<T | undefined>, limitMs = 60_000): Promise<T> {
  const endMs = performance.now() + limitMs;
  for (let last = ''; ; ) {
    try {
      const found = await holds();
      if (found !== undefined) return found;
    } catch (error) {
      last = `: ${error instanceof Error ? error.message : String(error)}`;
    }
    if (performance.now() > endMs) throw new Error(`timed out waiting until ${what}${last}`);
    await pause(100);
  }
}
