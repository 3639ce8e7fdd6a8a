/** Tells the keys of locks, elections, jobs and partitions from data, by the name alone. */
import { hasGeneratedLockName } from './lock-key.ts';

/** These begin the name of a job and of a group of partitions, after any namespace. */
export const jobKeyPrefix = 'once:';
export const partitionKeyPrefix = 'partitions:';

/** Data can have such a name too, so the result must give a key no rights. */
export function isCoordinationKey(key: string): boolean {
  return hasGeneratedLockName(key) || key.includes(jobKeyPrefix) || key.includes(partitionKeyPrefix);
}
