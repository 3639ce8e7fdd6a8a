/** Records which instance works on which partitions. */
import type { Client, PartitionContext, Partitions, PartitionsOptions } from '../../../src/client/client.ts';

export function aborted(signal: AbortSignal): Promise<unknown> {
  return new Promise((resolve) => signal.addEventListener('abort', resolve));
}

export class Owners {
  /** The callbacks that are running, with the names of their instances. */
  readonly running = new Map<PartitionContext, string>();
  starts = 0;

  /** `stop` runs after a callback's signal has aborted, and delays its end. */
  join(
    client: Client,
    name: string,
    options: PartitionsOptions,
    stop?: (context: PartitionContext) => unknown,
  ): Promise<Partitions> {
    return client.partitions('tenants', options, async (context) => {
      this.starts++;
      this.running.set(context, name);
      await aborted(context.signal);
      await stop?.(context);
      this.running.delete(context);
    });
  }

  /** For each partition in order, the names of the instances that work on it. */
  list(count: number): readonly string[] {
    const names = Array.from({ length: count }, () => '');
    for (const [{ partition }, name] of this.running) names[partition] += name;
    return names;
  }

  /** The sorted names of all running callbacks, such as `aaabb`. */
  get shares(): string {
    return [...this.running.values()].sort().join('');
  }
}
