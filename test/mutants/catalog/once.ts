/** Planted bugs in `client.once`, which the simulation in `test/sim/once` finds. */
import { edit, type Mutant } from '../mutant.ts';

const once = 'src/client/once/once.ts';
const jobTime = 'src/client/once/job-time.ts';
const record = 'src/client/once/record.ts';
const schedule = 'src/client/once/schedule.ts';

function mutant(id: string, what: string, caughtBy: readonly string[], ...edits: Mutant['edits']): Mutant {
  return { id, what, edits, caughtBy, searches: ['once'] };
}

export const onceMutants: readonly Mutant[] = [
  mutant(
    'J1',
    'only the last period is remembered, so a call for an earlier one runs it again',
    ['F11'],
    edit(schedule, "'succeeded' : 'superseded';", "'succeeded' : 'new';"),
  ),
  mutant(
    'J2',
    'a timer that fires early belongs to the period before',
    ['V16'],
    edit(schedule, 'Math.min(earlyMsMax, everyMs * tolerance)', '0 * earlyMsMax'),
  ),
  mutant(
    'J3',
    'on etcd, a clock that is behind is not corrected',
    ['V16'],
    edit(jobTime, 'return periods * everyMs;', 'return 0;'),
  ),
  mutant(
    'J4',
    'the correction of a clock is rounded up',
    ['F11'],
    edit(jobTime, 'Math.max(0, Math.floor(', 'Math.max(0, Math.ceil('),
  ),
  mutant(
    'J5',
    "a clock that is ahead is preferred to the cluster's",
    ['F11'],
    edit(jobTime, 'Math.abs(clusterMs - ownMs) <=', 'clusterMs - ownMs <='),
  ),
  mutant(
    'J6',
    'a start is recorded although the record has changed since it was read',
    ['F11'],
    edit(record, "[keyHas(key, 'modRevision', modRevision), ...", '[...'),
  ),
  mutant(
    'J7',
    'a failed run is repeated without retry',
    ['F11'],
    edit(once, "state === 'failed' && options.retry === true", "state === 'failed'"),
  ),
  mutant(
    'J8',
    'a call with retry does not wait for the result of a run',
    ['V16'],
    edit(once, "outcome.reason === 'running' && options.retry === true", 'false'),
  ),
  mutant('J9', 'a call skips its period if the lock is held', ['V16'], edit(once, "outcome.reason === 'busy' || ", '')),
  mutant(
    'J10',
    'a crashed run counts as running',
    ['V16'],
    edit('src/client/listing/jobs.ts', "result === 'running' && !lockTokens.includes(token)", 'false'),
  ),
  mutant(
    'J11',
    'each period has a lock of its own',
    ['F12'],
    edit(
      once,
      'lockOptions },\n      jobLockName(name),',
      'lockOptions },\n      jobLockName(name) + occurrence.name,',
    ),
  ),
  mutant(
    'J12',
    'a success is not remembered',
    ['F11'],
    edit('src/client/once/run.ts', 'period && { ...period, succeeded }', 'period'),
  ),
];
