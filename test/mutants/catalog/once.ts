/** Planted bugs in `client.once` and `client.schedule`, which the simulations in `test/sim/once` find. */
import { edit, type Mutant } from '../mutant.ts';

const rule = 'src/client/once/start-rule.ts';
const jobTime = 'src/client/once/job-time.ts';
const etcdTime = 'src/client/once/etcd-time.ts';
const keys = 'src/client/once/job-keys.ts';
const history = 'src/client/once/history.ts';
const plan = 'src/client/once/plan.ts';
const turns = 'src/client/once/turns.ts';
const requestedRun = 'src/client/once/requested-run.ts';
const occurrences = 'src/client/once/occurrences.ts';
const schedule = 'src/client/once/schedule.ts';
const turnTaker = 'src/client/once/turn-taker.ts';
const cron = 'src/client/once/cron.ts';
const due = 'src/client/once/due.ts';
const clusterTime = 'src/client/once/cluster-time.ts';

function mutant(id: string, what: string, caughtBy: readonly string[], ...edits: Mutant['edits']): Mutant {
  return { id, what, edits, caughtBy, searches: ['once'] };
}

function scheduleMutant(id: string, what: string, caughtBy: readonly string[], ...edits: Mutant['edits']): Mutant {
  return { id, what, edits, caughtBy, searches: ['schedule'] };
}

function operationMutant(id: string, what: string, caughtBy: readonly string[], ...edits: Mutant['edits']): Mutant {
  return { id, what, edits, caughtBy, searches: ['operation'] };
}

export const onceMutants: readonly Mutant[] = [
  mutant(
    'J1',
    'only the last period is remembered, so a call for an earlier one runs it again',
    ['F11'],
    edit(history, "'succeeded' : 'superseded';", "'succeeded' : 'new';"),
  ),
  mutant(
    'J2',
    'a timer that fires early belongs to the period before',
    ['V16'],
    edit(occurrences, 'Math.min(earlyMsMax, intervalMs * tolerance)', '0 * earlyMsMax'),
  ),
  mutant(
    'J3',
    'on etcd, a clock that is behind is not corrected',
    ['V16'],
    edit(etcdTime, 'correctionMs = periods * everyMs;', ''),
  ),
  mutant(
    'J4',
    'the correction of a clock is rounded up',
    ['F11'],
    edit(etcdTime, 'Math.max(0, Math.floor(', 'Math.max(0, Math.ceil('),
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
    edit(keys, "[keyHas(key, 'modRevision', modRevision)]", '[]'),
  ),
  mutant(
    'J7',
    'a failed run is repeated without retry',
    ['F11'],
    edit(rule, 'requester.retry && isUnfinished', 'isUnfinished'),
  ),
  mutant(
    'J8',
    'a call with retry does not wait for the result of a run',
    ['V16'],
    edit(rule, 'mayStartLater: isWanted', 'mayStartLater: false'),
  ),
  mutant(
    'J9',
    'a call skips its period if the lock is held',
    ['V16'],
    edit(rule, "'busy', mayStartLater: true", "'busy', mayStartLater: false"),
  ),
  mutant(
    'J10',
    'a crashed run counts as running',
    ['V16'],
    edit('src/client/listing/jobs.ts', "run.result === 'running' && lockTokens?.includes(token) === false", 'false'),
  ),
  mutant(
    'J11',
    'each period has a lock of its own',
    ['F12'],
    edit(
      'src/client/once/start.ts',
      'lockOptions },\n      jobLockName(name),',
      'lockOptions },\n      jobLockName(name) + start.request.occurrence.name,',
    ),
  ),
  mutant(
    'J12',
    'a success is not remembered',
    ['F11'],
    edit('src/client/once/run.ts', 'period && { ...period, succeeded }', 'period'),
    edit(history, "succeeded: result === 'succeeded'", 'succeeded: false'),
  ),
  scheduleMutant(
    'J13',
    'a time that summer time skips does not run',
    ['V18'],
    edit(cron, 'changeMs === fromMs ? reachedMs : Math.max(localMs, reachedMs)', 'Math.max(localMs, reachedMs)'),
  ),
  scheduleMutant(
    'J14',
    'a time that the end of summer time repeats runs twice',
    ['F14'],
    edit(
      cron,
      'changeMs === fromMs ? reachedMs : Math.max(localMs, reachedMs)',
      'changeMs === fromMs ? Math.min(localMs, reachedMs) : localMs',
    ),
  ),
  scheduleMutant(
    'J15',
    'a missed time is skipped without a record',
    ['V18', 'F14'],
    edit(plan, 'missedBetween(cron, afterMs,', 'missedBetween(cron, dueMs,'),
  ),
  scheduleMutant(
    'J16',
    'catchUp makes up only the latest time',
    ['V18'],
    edit(
      due,
      'if (catchUpMs === undefined) return latestMs;',
      'if (catchUpMs === undefined || nowMs - latestMs < catchUpMs) return latestMs;',
    ),
  ),
  scheduleMutant(
    'J17',
    'a run starts however late it is',
    ['F14'],
    edit(due, 'Math.max(afterMs, nowMs - catchUpMs)', 'afterMs'),
  ),
  scheduleMutant(
    'J18',
    'a new instance forgets what was due before its start',
    ['V18'],
    edit(due, 'Math.max(storedMs, seenMs,', 'Math.max(storedMs, sinceMs, seenMs,'),
  ),
  scheduleMutant(
    'J19',
    'a changed expression forgets what the old one owed',
    ['V18'],
    edit(due, 'if (owedMs <= deployedMs) return stored;', 'if (owedMs <= deployedMs) return undefined;'),
  ),
  scheduleMutant(
    'J20',
    'an occurrence gets one attempt too many',
    ['F14'],
    edit(rule, 'attemptsMade) < requester.attempts', 'attemptsMade) <= requester.attempts'),
  ),
  scheduleMutant(
    'J21',
    'a success is repeated while attempts are left',
    ['F14'],
    edit(plan, 'period?.succeeded !== false', 'period === undefined'),
    edit(rule, 'return isUnfinished && Math.max', 'return Math.max'),
  ),
  scheduleMutant(
    'J22',
    'the delay between attempts does not grow',
    ['F14'],
    edit(plan, 'retryMsMin * 2 ** (start.attempt - 2)', 'retryMsMin'),
  ),
  scheduleMutant(
    'J23',
    'no instance notices that the holder of the lock has crashed',
    ['V18'],
    edit(schedule, 'this.#mirror.untilUnlocked(position)', 'this.#mirror.untilChange(Infinity)'),
  ),
  scheduleMutant(
    'J24',
    "an instance's own clock decides",
    ['F14', 'V18'],
    edit(clusterTime, 'Math.abs(nowMs - ownMs) <= agreementMs', 'nowMs - ownMs <= agreementMs'),
  ),
  operationMutant(
    'J31',
    'an instance that has failed keeps its turn',
    ['V21'],
    edit(turns, ' + windowsSkipped[failedOn] * this.#windowMs', ''),
  ),
  operationMutant(
    'J32',
    'a new process on the host of a crash keeps its turn',
    ['V21'],
    edit(turnTaker, 'hasFailedOnHost ? ', 'false ? '),
    edit(turnTaker, "(run.pid === pid || run.result === 'lost')", "run.pid === pid && run.result !== 'lost'"),
  ),
  operationMutant(
    'J33',
    'a busy instance keeps its turn',
    ['V21'],
    edit(turns, '(count + this.#fraction', '(this.#fraction'),
  ),
  operationMutant(
    'J41',
    "an instance that has failed the job's last run keeps its turn",
    ['V21'],
    edit(turns, ' * scale) + this.#addedLoad;', ' * scale);'),
  ),
  operationMutant(
    'J34',
    'the times within a pause are made up',
    ['F17', 'V18'],
    edit('src/client/once/pauses.ts', 'return positionMs;', 'return afterMs;'),
  ),
  operationMutant(
    'J35',
    'a pause does not hold back further attempts',
    ['F17'],
    edit(rule, "if (requester.type === 'operator') return false;", "if (requester.type !== 'once') return false;"),
  ),
  operationMutant(
    'J36',
    'a start overwrites a pause that was stored since its read',
    ['F17'],
    edit(keys, "[keyHas(key, 'modRevision', scheduleRevision)]", '[]'),
  ),
  operationMutant(
    'J37',
    "an operator's run repeats a time that has left the last five runs",
    ['F14'],
    edit(history, 'timeMs !== undefined && isInSpan(timeMs, span)', 'false'),
  ),
  operationMutant(
    'J38',
    "an operator's run that has failed counts as a success",
    ['F17'],
    edit(requestedRun, "run?.result === 'succeeded') return run;", 'Boolean(run)) return run;'),
  ),
  operationMutant(
    'J39',
    'a recorded start that never ran is not reported',
    ['V18'],
    edit(schedule, 'if (hasCrashed &&', 'if (Boolean(false) && hasCrashed &&'),
  ),
  operationMutant(
    'J40',
    'missed times are reported only if the response to their record arrives',
    ['V18'],
    edit(
      schedule,
      '    this.#reportLosses(plan, position);',
      "    if (plan.type === 'run') this.#reportLosses(plan, position);",
    ),
    edit(
      schedule,
      '    return isDone ?',
      "    if (isDone && plan.type === 'store') this.#reportLosses(plan, position);\n    return isDone ?",
    ),
  ),
];
