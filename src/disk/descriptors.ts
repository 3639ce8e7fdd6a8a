/** Waits for a free descriptor. Connections of strangers, for example, are closed within seconds. */
import { setTimeout as pause } from 'node:timers/promises';
import { levelTrouble } from './level-trouble.ts';

const triesMax = 300;
const pauseMs = 100;

/** The process or the system has reached its limit of open files, as Node or LevelDB says it. */
export function lacksDescriptor(error: unknown): boolean {
  const code = error instanceof Error && 'code' in error ? error.code : undefined;
  return code === 'EMFILE' || code === 'ENFILE' || /too many open files/i.test(levelTrouble(error).text);
}

/** Repeats `work` for a while as long as it fails for that reason. Such a failure must have no effect. */
export async function withDescriptor<T>(work: () => Promise<T>): Promise<T> {
  for (let tries = 1; ; tries++) {
    try {
      return await work();
    } catch (error) {
      if (tries === triesMax || !lacksDescriptor(error)) throw error;
      await pause(pauseMs);
    }
  }
}
