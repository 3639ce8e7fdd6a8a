/**
 * Answers "is anything wrong?" with the notices at the top of the page. Each `Notice` words one problem, with its
 * effect and its remedy. Those of the cluster come from the members' status reports, and those of the applications from
 * a `Survey` of their locks, jobs and partitions. Performs no I/O.
 */
import { formatParticipant } from '../../client/listing/format.ts';
import { formatIdentity } from '../../client/listing/identity.ts';
import { activePause, needsAttention } from '../../client/listing/job-status.ts';
import { formatPartitions } from '../../client/listing/partitions.ts';
import { decodeUtf8 } from '../../client/listing/text.ts';
import { type DescribedProblem, describeProblems, problemRemedies } from '../diagnosis/health.ts';
import { describeHandover, hasMissedRenewals } from '../diagnosis/missed-renewals.ts';
import { endHolder, endRun, jobCommand, leasectl, resumeJob, runJob } from './actions.ts';
import type { ClusterStatus, ExpiringLeases } from './api.ts';
import { findLeader, type Notice } from './availability.ts';
import {
  capitalize,
  formatCount,
  formatDuration,
  formatList,
  formatOccurrence,
  formatQuantity,
  formatTime,
  memberName,
} from './format.ts';
import { href, type View } from './route.ts';
import { shownName } from './scope.ts';
import { type Group, type Job, type Lock, longHoldMs, type Survey } from './survey.ts';

/** Further problems of the same kind share one notice. */
const noticesPerKindMax = 3;
/** The most ranges of partitions, such as `0-3`, that a notice lists. */
const rangesMax = 6;
const membersLink = { text: 'Open the members', href: href('members') };

/** Every member reports the alarms of all members, in this format. */
export const alarmPattern = /^memberID:(\d+) alarm:(\w+)/;

export function findAlarms({ members }: ClusterStatus): readonly { readonly member: string; readonly kind: string }[] {
  return [...new Set(members.flatMap(({ report }) => report?.errors ?? []))].flatMap((error) => {
    const [, member, kind] = alarmPattern.exec(error) ?? [];
    return member === undefined || kind === undefined ? [] : [{ member, kind }];
  });
}

export function findProblems(status: ClusterStatus): readonly DescribedProblem<string>[] {
  const hasLeader = findLeader(status) !== undefined;
  return describeProblems(
    status.members.map((member) => {
      const { problems: all = [], longest_pause_ms = '0' } = member.report ?? {};
      // The text for `cut_off` says that the member sends its clients to the others. Without a leader, that is untrue.
      const problems = all.filter(({ kind }) => hasLeader || kind !== 'cut_off');
      return {
        id: member.id,
        name: memberName(member),
        report: { problems, longestPauseMs: BigInt(longest_pause_ms) },
      };
    }),
  );
}

/** The problems of a cluster, other than absent members and a missing leader, which `assessCluster` words. */
export function clusterNotices(status: ClusterStatus): readonly Notice[] {
  return [...alarmNotices(status), ...recoveryNotices(status), ...freezeNotices(status), ...healthNotices(status)];
}

function alarmNotices(status: ClusterStatus): readonly Notice[] {
  return [...Map.groupBy(findAlarms(status), ({ kind }) => kind)].map(([kind, alarms]): Notice => {
    const names = alarms.map(({ member }) =>
      memberName(status.members.find(({ id }) => id === member) ?? { id: member }),
    );
    const common = { severity: 'error', cause: `The alarm ${kind} is raised for ${formatList(names)}.` } as const;
    if (kind !== 'NOSPACE') {
      return {
        ...common,
        title: "A member's data may be corrupt",
        effect: 'Writes, and so new locks, can be refused while the alarm lasts.',
        steps: [
          "See that member's log, and docs/operate/troubleshooting.md. If the alarm outlasts its cause, disarm it:",
        ],
        command: leasectl('alarm disarm'),
      };
    }
    return {
      ...common,
      title: 'The cluster is out of space',
      effect:
        'Puts and new locks are refused, except those of teams that have room left. Holders keep their locks, and reads and deletions work.',
      steps: [
        'If live data fills the quota, delete the keys that you no longer need, or restart the members with a larger --quota-backend-bytes.',
        'If a member lacks disk space or memory, free some. The alarm clears by itself within a minute. This shows which it is:',
      ],
      command: leasectl('doctor'),
      link: membersLink,
    };
  });
}

function recoveryNotices({ recovery }: ClusterStatus): readonly Notice[] {
  const leftMs = Number(recovery?.locks_left_ms ?? 0);
  if (leftMs === 0) return [];
  return [
    {
      severity: 'error',
      title: 'Locks wait after a recovery',
      cause: `The wait lasts for another ${formatDuration(leftMs)}, because holders from before the recovery may still rely on their locks.`,
      effect: 'Until then, no lock is granted, no job starts, and no partition is assigned.',
      steps: ['Wait. Only if no holder from before the recovery is running, an operator can end the wait:'],
      command: leasectl('recovery end'),
    },
  ];
}

export function frozenLeftMs({ members }: ClusterStatus): number {
  return Math.max(0, ...members.map(({ report }) => Number(report?.frozen_left_ms ?? 0)));
}

function freezeNotices(status: ClusterStatus): readonly Notice[] {
  if (frozenLeftMs(status) === 0) return [];
  return [
    {
      severity: 'warning',
      title: 'Lease expiry is frozen',
      cause: `An operator has suspended it for another ${formatDuration(frozenLeftMs(status))}.`,
      effect: 'Holders that fail are not replaced until then.',
      steps: ['If the maintenance is over, an operator can end the freeze:'],
      command: leasectl('lease thaw'),
    },
  ];
}

const healthTexts = {
  disks: ['A member has a slow or hung disk', 'Writes may be slow, and the cluster tolerates one failure fewer.'],
  'peer links': ['Members cannot reach each other well', 'Requests may be slow, and another failure may stop them.'],
  'free space': ['A member is short of space', 'It sends its clients to the other members.'],
} as const;

/**
 * Omits a member that is down, which has a notice of its own, and a pause of a process, which is already over. While
 * there is no leader, it returns nothing.
 */
function healthNotices(status: ClusterStatus): readonly Notice[] {
  const isUp = (id: string): boolean => status.members.some((each) => each.id === id && each.report !== undefined);
  const problems = findLeader(status) === undefined ? [] : findProblems(status).filter(({ member }) => isUp(member));
  return [...Map.groupBy(problems, ({ topic }) => topic)].flatMap(([topic, same]): Notice[] => {
    if (topic === 'pauses') return [];
    const [[title, effect], cause] = [healthTexts[topic], same.map(({ text }) => `${text}.`).join(' ')];
    return [
      { severity: 'warning', title, cause, effect, steps: [capitalize(problemRemedies[topic])], link: membersLink },
    ];
  });
}

/** The problems of the applications. */
export function workNotices({ locks, jobs, groups, nowMs }: Survey): readonly Notice[] {
  const longHeld = locks.filter(isHeldLong).sort((a, b) => (b.held?.heldMs ?? 0) - (a.held?.heldMs ?? 0));
  // No alert fires for a paused job, so a pause without an end is easily forgotten.
  const hasNoEnd = ({ pauses }: Job): boolean => !activePause(pauses, nowMs)?.untilMs;
  const paused = jobs.filter((job) => job.status === 'paused' && hasNoEnd(job));
  return [
    ...summarize(jobs.filter(isTroubledJob), (job) => jobNotice(job, nowMs), 'jobs', 'overdue, missed, failed or slow'),
    ...summarize(groups.filter(isTroubledGroup), groupNotice, 'partitions', 'not fully served'),
    ...summarize(longHeld, longHoldNotice, 'locks', 'held for long while others wait'),
    ...summarize(paused, pauseNotice, 'jobs', 'paused without an end'),
  ];
}

/** The holders of locks and jobs that have missed their renewals, among `leases`, which were read at `readAtMs`. */
export function renewalNotices(
  { locks, jobs }: Survey,
  { leases = [] }: ExpiringLeases,
  readAtMs: number,
  isFrozen: boolean,
): readonly Notice[] {
  const byId = new Map(leases.map((lease) => [BigInt(lease.id), lease]));
  const subjects = [
    ...locks.map((lock) => ({ lock, job: undefined })),
    ...jobs.flatMap((job) => (job.lock === undefined ? [] : [{ lock: job.lock, job }])),
  ];
  const late = subjects.flatMap(({ lock, job }) =>
    lock.holders.flatMap((holder) => {
      const lease = byId.get(holder.lease);
      const leftMs = Number(lease?.ttl_ms ?? 0);
      const isLate = lease && hasMissedRenewals(decodeUtf8(holder.key), leftMs, Number(lease.granted_ttl_ms));
      return isLate ? [{ lock, job, holder, leftMs }] : [];
    }),
  );
  const toNotice = ({ lock, job, holder, leftMs }: (typeof late)[number]): Notice => ({
    severity: 'warning',
    title: `${formatParticipant(holder)} holds ${job ? `the job ${shownName(job.fullName)}` : shownName(lock.name)}, but has missed its renewals`,
    cause: 'Its process may be dead, paused or cut off.',
    effect: `${capitalize(describeHandover(isFrozen ? undefined : formatTime(readAtMs + leftMs)))}.`,
    steps: ['Look at that process. If it is gone, you can end its hold now instead of waiting.'],
    actions: [(job && endRun(job)) ?? endHolder(lock, holder)],
    link: job
      ? { text: 'Open the job', href: href('job', job) }
      : { text: 'Open the lock', href: href('lock', { name: lock.name }) },
  });
  const { ofLocks = [], ofJobs = [] } = Object.groupBy(late, ({ job }) => (job ? 'ofJobs' : 'ofLocks'));
  const state = 'held by processes that have missed their renewals';
  return [...summarize(ofLocks, toNotice, 'locks', state), ...summarize(ofJobs, toNotice, 'jobs', state)];
}

export const isHeldLong = ({ held }: Lock): boolean => (held?.heldMs ?? 0) >= longHoldMs;
export const isTroubledJob = ({ status, isRunningLong }: Job): boolean => needsAttention(status) || isRunningLong;
/**
 * A group is the instances that share a set of partitions. `stillUnowned` partitions had no owner in the previous
 * survey either. An instance is `avoided`, and gets no further partitions for now, if its callbacks have failed.
 */
export const isTroubledGroup = ({ stillUnowned, failing, instances }: Group): boolean =>
  stillUnowned.length + failing.length > 0 || instances.some(({ status }) => status === 'avoided');

/** Returns a notice for each item. If there are too many, the last one counts them, and links to their view. */
function summarize<Item>(
  items: readonly Item[],
  toNotice: (item: Item) => Notice,
  view: View,
  state: string,
): Notice[] {
  if (items.length <= noticesPerKindMax) return items.map(toNotice);
  const shown = items.slice(0, noticesPerKindMax - 1).map(toNotice);
  const noun = view === 'partitions' ? 'groups' : view;
  const rest: Notice = {
    severity: items.slice(shown.length).some((item) => toNotice(item).severity === 'error') ? 'error' : 'warning',
    title: `More ${noun} are ${state}`,
    cause: `There are ${formatCount(items.length)} in all.`,
    link: { text: `Open the ${view}`, href: href(view) },
  };
  return [...shown, rest];
}

function jobNotice(job: Job, nowMs: number): Notice {
  const isHeldUp = job.lock !== undefined && (job.isRunningLong || job.status === 'overdue');
  const describe = isHeldUp ? describeLongRun : job.status === 'overdue' ? describeOverdue : describeFailedOrMissed;
  const { title, ...rest } = describe(job, nowMs);
  const link = { text: 'Open the job', href: href('job', job) };
  return { ...rest, title: `The job ${shownName(job.fullName)} ${title}`, link };
}

function describeLongRun(job: Job, nowMs: number): Notice {
  const { status, schedule, runs, lock } = job;
  const [holder, end, isOverdue] = [lock?.holders[0], endRun(job), status === 'overdue'];
  const length = runs[0]?.result === 'running' ? ` after ${formatDuration(nowMs - runs[0].startedAt)}` : '';
  const due = isOverdue ? ` The next one was due at ${formatTime(schedule?.nextMs ?? 0)}.` : '';
  return {
    severity: isOverdue ? 'error' : 'warning',
    title: isOverdue ? 'is overdue' : 'is running for long',
    cause: `The run on ${holder && formatParticipant(holder)} has not ended${length}.${due}`,
    effect: 'No other run starts until it ends.',
    steps: ['If the run hangs, end it. With maxHold, a run that takes too long ends by itself.'],
    actions: end === undefined ? [] : [end],
  };
}

function describeOverdue(job: Job): Notice {
  const [last] = job.runs;
  const common = {
    severity: 'error',
    title: 'is overdue',
    cause: `It was due at ${formatTime(job.schedule?.nextMs ?? 0)}, and no instance has started it.`,
    effect: 'Its work is not being done.',
  } as const;
  // A run that ignores its signal goes on after it was ended, and its instance starts no other.
  if (last?.result === 'lost') {
    const restart = `Restart ${formatIdentity(last)}. Its last run lost the lock, and may still hang there.`;
    return { ...common, steps: [restart, 'Any other instance that has the schedule can run the job too.'] };
  }
  return {
    ...common,
    steps: ['Start an instance that has its schedule. If the job was removed for good, stop expecting it:'],
    command: jobCommand('unschedule', job),
  };
}

function pauseNotice(job: Job): Notice {
  const { fromMs = 0, by, why } = job.pauses.at(-1) ?? {};
  const failure = job.failed === undefined ? '' : ` Its run for ${formatOccurrence(job.failed)} has failed.`;
  return {
    severity: 'warning',
    title: `The job ${shownName(job.fullName)} is paused without an end`,
    cause: `It was paused at ${formatTime(fromMs)} by ${by}${why ? `: "${why}"` : ''}.${failure}`,
    effect: 'It does not run, and raises no alert.',
    steps: ['Resume it once the reason has passed.'],
    actions: [resumeJob(job)],
    link: { text: 'Open the job', href: href('job', job) },
  };
}

/** Describes an occurrence of the job, which the texts call a "time", whose run has failed or that got no run. */
function describeFailedOrMissed(job: Job): Notice {
  const { status, schedule, runs, failed: failedOccurrence = '' } = job;
  const rerun = runJob(job);
  const common = { severity: 'error', actions: rerun === undefined ? [] : [rerun] } as const;
  // Only a job with a schedule can be run from this page. Any other needs a call from the application.
  const how = (occurrence: string): string =>
    rerun === undefined ? `: call "once" with the occurrence ${occurrence}, and with retry` : '';
  if (status === 'missed') {
    const { toMs = 0, isUnknown = false } = schedule?.missed ?? {};
    const fact = isUnknown ? 'Since a recovery, it is not known whether it ran' : 'No instance started it in time';
    return {
      ...common,
      title: 'has missed a time',
      cause: `${fact} for ${formatTime(toMs)}.`,
      effect: 'That time is not made up by itself.',
      steps: [`If its work is still needed, run it now${how(new Date(toMs).toISOString())}.`],
    };
  }
  const run = runs.find(({ occurrence, result }) => occurrence === failedOccurrence && result !== 'running');
  const outcome = run?.result === 'lost' ? 'was lost: it was ended, lost its lock, or crashed' : 'failed';
  const next = schedule === undefined ? '' : ` Its next time is ${formatTime(schedule.nextMs)}.`;
  return {
    ...common,
    title: 'has failed',
    cause: `The run for ${formatOccurrence(failedOccurrence)}${run === undefined ? '' : ` on ${formatIdentity(run)}`} ${outcome}.`,
    error: run?.error,
    effect: `Its work may be incomplete.${next}`,
    steps: [`Remove the cause, and then run it again${how(failedOccurrence)}.`],
  };
}

function groupNotice(group: Group): Notice {
  const { count, stillUnowned, failing, instances } = group;
  const [name, link] = [shownName(group.fullName), { text: 'Open the group', href: href('group', group) }];
  // The survey keeps a group without instances for `desertedMs` (deserted-groups.ts), the ten minutes in this text.
  if (instances.length === 0) {
    return {
      severity: 'error',
      title: `The group ${name} has no instance`,
      cause: `Its last one was seen at ${formatTime(group.seenAtMs)}.`,
      effect: 'The work of all its partitions is not being done.',
      steps: ['Start an instance. If all were stopped on purpose, do nothing: this notice ends after ten minutes.'],
    };
  }
  const avoided = instances.filter(({ status }) => status === 'avoided');
  const share = (partitions: readonly number[], state: string): string | false =>
    partitions.length > 0 &&
    `${formatCount(partitions.length)} of ${formatCount(count)} ${state}: ${formatPartitions(partitions, rangesMax)}.`;
  const causes = [
    share(stillUnowned, stillUnowned.length === 1 ? 'has no owner' : 'have no owner'),
    share(failing, failing.length === 1 ? 'keeps failing' : 'keep failing'),
    avoided.length > 0 && `Callbacks have failed in ${formatList(avoided.slice(0, 3).map(formatParticipant))}.`,
  ];
  const isServed = stillUnowned.length + failing.length === 0;
  const steps = [
    stillUnowned.length > 0 &&
      'That is normal during a rebalanceDelay. If it lasts, look for an instance that is stuck or keeps restarting, and restart it.',
    failing.length + avoided.length > 0 && 'Remove the cause of the error. The instances keep trying by themselves.',
  ];
  const state = stillUnowned.length > 0 ? 'unowned partitions' : isServed ? 'a faulty instance' : 'failing partitions';
  return {
    severity: isServed ? 'warning' : 'error',
    title: `The group ${name} has ${state}`,
    cause: causes.filter(Boolean).join(' '),
    error: instances.find(({ error }) => error !== undefined)?.error,
    effect: isServed ? 'The other instances do its work.' : 'The work of these partitions is not being done.',
    steps: steps.filter((step) => step !== false),
    link,
  };
}

/** Offers to end the holder only if it is the only one. Among several, the oldest need not be the one that is stuck. */
function longHoldNotice(lock: Lock): Notice {
  const { name, holders, waiters, held } = lock;
  const holder = holders[0] as Lock['holders'][number];
  const others = holders.length > 1 ? ` It is the oldest of ${formatCount(holders.length)} holders.` : '';
  return {
    severity: 'warning',
    title: `The lock ${shownName(name)} is held for long while others wait`,
    cause: `${formatParticipant(holder)} has held it for ${formatDuration(held?.heldMs ?? 0)}.${others}`,
    effect:
      holders.length > 1
        ? `${formatQuantity(waiters.length, 'waiter')} must wait longer, or for as long as it holds the lock.`
        : `${formatQuantity(waiters.length, 'waiter')} cannot go on. That is normal for a standby.`,
    steps: [
      "Compare it with the earlier holds in the lock's timeline, and see the holder's log. If it is stuck, end it.",
    ],
    actions: holders.length === 1 ? [endHolder(lock, holder)] : [],
    link: { text: 'Open the lock', href: href('lock', { name }) },
  };
}
