/** Runs checks in this process, and records their results. */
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
