/**
 * Defines the actions that a user can take on the page, such as ending a holder or pausing a job. An `Action` has the
 * texts of its confirmation, the equivalent command of `leasectl`, and the function that performs it.
 * `views/dialog.tsx` shows it. The work is done by the client library's own code, which `library.ts` connects to the
 * JSON API.
 */
import { formatCommand, type Suggestion, shellWord } from '../../base/shell.ts';
import { LeaseError } from '../../client/errors.ts';
import { formatParticipant } from '../../client/listing/format.ts';
import { encodeIdentity, formatIdentity } from '../../client/listing/identity.ts';
import { activePause } from '../../client/listing/job-status.ts';
import { jobScheduleKey, parseTimeMs } from '../../client/listing/jobs.ts';
import type { LockParticipant, LockQueue } from '../../client/listing/queues.ts';
import { decodeUtf8 } from '../../client/listing/text.ts';
import { Cleanup } from '../../client/lock/cleanup.ts';
import { JobControl } from '../../client/once/control.ts';
import { administrative } from '../../proto/administrative.ts';
import { mayBeData } from '../../proto/lock-key.ts';
import { connectionFlags } from './api.ts';
import { capitalize, formatDelay, formatError, formatOccurrence, formatUser, withLocalOccurrence } from './format.ts';
import { libraryContext } from './library.ts';
import { commandName, currentScope, isDenial, shownName } from './scope.ts';
import type { Job } from './survey.ts';

/** What the user has entered in the confirmation. */
export interface Input {
  /** The length of a pause, such as `1h`. Empty for a pause without an end. */
  readonly length: string;
  readonly why: string;
  readonly force: boolean;
}

export interface Action {
  /** The text of the button that opens the confirmation, and of the button that confirms. */
  readonly label: string;
  readonly question: string;
  readonly effect: string;
  /** The key that `perform` writes, with its namespace. The dialog checks first whether the user may write it. */
  readonly key: Uint8Array;
  readonly isDestructive?: boolean;
  readonly fields?: readonly (keyof Input)[];
  /** Shown while `perform` is pending. */
  readonly progress?: string;
  command(input: Input): string;
  /** Resolves to a sentence about the result. */
  perform(input: Input, signal: AbortSignal): Promise<string>;
}

type Flags = Readonly<Record<string, string | boolean | undefined>>;

/** A complete command. Flags with the value `true` are switches, and those without a value are left out. */
export function leasectl(command: string, target: Suggestion = {}, flags: Flags = {}): string {
  const given = Object.entries(flags).flatMap(([flag, value]) =>
    value ? [value === true ? `--${flag}` : `--${flag}=${shellWord(value)}`] : [],
  );
  return formatCommand([command, ...given].join(' '), { ...target, connection: connectionFlags() });
}

/** The name under which the cluster records this user's unlocks and pauses. */
function caller(): string {
  const { user } = currentScope();
  return user === '' ? 'a user of the console' : `${formatUser(user)} in the console`;
}

/** Ends one hold, identified by its token. `noun` is the word for it in the result: `hold` or `run`. */
export function endHolder(lock: Pick<LockQueue, 'name' | 'waiters'>, holder: LockParticipant, noun = 'hold'): Action {
  const { key, token, lease, host, pid, label, slot } = holder;
  const [who, next] = [formatParticipant(holder), lock.waiters[0]];
  const effects = [
    `Only the acquisition with the token ${token} ends. If it has already ended, nothing happens.`,
    next === undefined
      ? 'The lock can be acquired at once, possibly before this holder has stopped its work.'
      : `${formatParticipant(next)} is next, and may get the lock before this holder has stopped its work.`,
    host === undefined && label === undefined && "etcd's clients do not notice that their lock has ended.",
    mayBeData(decodeUtf8(key), lease) && `Its key ${decodeUtf8(key)} is not named after its lease, and may be data.`,
  ];
  return {
    label: 'End holder',
    question: `End the hold of ${who} on ${shownName(lock.name)}?`,
    effect: effects.filter(Boolean).join(' '),
    key,
    isDestructive: true,
    command: () => leasectl('unlock', { token, name: commandName(lock.name) }),
    async perform() {
      // Before the key is deleted, its value records who unlocked it. Only the library's locks, which have a `host`,
      // are marked so. The value of any other key belongs to the application.
      const lastValue =
        host === undefined ? undefined : encodeIdentity({ host, pid, label, slot, unlockedBy: caller() });
      const hasEnded = await new Cleanup(libraryContext('')).delete({ key, token, lastValue }, {}, administrative);
      return hasEnded
        ? `The ${noun} of ${who} with the token ${token} has ended.`
        : `The ${noun} with the token ${token} had already ended. Nothing was changed.`;
    },
  };
}

/** The actions that the job's state allows. */
export function jobActions(job: Job, nowMs: number): readonly Action[] {
  const isPaused = activePause(job.pauses, nowMs) !== undefined;
  return [endRun(job), runJob(job), isPaused ? resumeJob(job) : pauseJob(job)].filter((each) => each !== undefined);
}

/** Returns undefined unless the job's lock is held. */
export function endRun({ fullName, lock }: Job): Action | undefined {
  const holder = lock?.holders[0];
  if (lock === undefined || holder === undefined) return undefined;
  return {
    ...endHolder(lock, holder, 'run'),
    label: 'End run',
    question: `End the run of ${shownName(fullName)} on ${formatParticipant(holder)}?`,
    effect: `Only the run with the token ${holder.token} ends, and counts as lost. Its signal aborts, and another instance can start the next run at once. If the code ignores the signal, it goes on, and its instance starts no further run of this job until you restart it.`,
  };
}

/**
 * Runs the job for one "time", a moment of its cron expression: the one that has failed or was missed, or else the
 * latest. Only processes that have called `client.schedule` take such a request, and only they record `attempts`. So
 * without `attempts`, this returns undefined.
 */
export function runJob(job: Job): Action | undefined {
  if (job.schedule?.attempts === undefined) return undefined;
  const missed = job.status === 'missed' ? new Date(job.schedule.missed?.toMs ?? 0).toISOString() : undefined;
  // `job.failed` is the name of an occurrence, which need not be a time.
  const repeatsFailure = job.status === 'failed' && parseTimeMs(job.failed ?? '') !== undefined;
  // An undefined `at` requests the latest time.
  const at = repeatsFailure ? job.failed : missed;
  const time =
    at === undefined
      ? 'its latest time'
      : `${formatOccurrence(at)}, the time that ${repeatsFailure ? 'has failed' : 'was missed'}`;
  return {
    label: repeatsFailure ? 'Run again' : 'Run now',
    question: `Run ${shownName(job.fullName)} now?`,
    effect: `One of its instances makes one attempt for ${time}, after any run in progress, and even during a pause.`,
    key: controlKey(job),
    fields: ['force'],
    progress: 'Waiting for the result. Closing this withdraws the request, but a run that has started goes on.',
    command: ({ force }) => jobCommand('job run', job, { at, force }),
    async perform({ force }, signal) {
      const { occurrence, duration, ...where } = await control(job).run({ at, force, signal });
      const details = duration === undefined ? '' : ` on ${formatIdentity(where)}, in ${formatDelay(duration)}`;
      return `The run for ${formatOccurrence(occurrence)} has succeeded${details}.`;
    },
  };
}

function pauseJob(job: Job): Action {
  return {
    label: 'Pause',
    question: `Pause ${shownName(job.fullName)}?`,
    effect:
      'No further run starts, on any host. A run in progress goes on. The times within the pause are not made up.',
    key: controlKey(job),
    fields: ['length', 'why'],
    command: ({ length, why }) => jobCommand('job pause', job, { for: length, why }),
    async perform({ length, why }, signal) {
      await control(job).pause({
        for: (length || undefined) as `${number}h` | undefined,
        why: why || undefined,
        signal,
      });
      return `${shownName(job.fullName)} is paused ${length === '' ? 'until it is resumed' : `for ${length}`}.`;
    },
  };
}

export function resumeJob(job: Job): Action {
  return {
    label: 'Resume',
    question: `Resume ${shownName(job.fullName)}?`,
    effect: 'It runs again at its next time. The times within the pause are not made up.',
    key: controlKey(job),
    command: () => jobCommand('job resume', job),
    async perform(_input, signal) {
      return `${shownName(job.fullName)} ${(await control(job).resume({ signal })) ? 'is resumed' : 'was not paused'}.`;
    },
  };
}

function control({ namespace, name }: Job): JobControl {
  return new JobControl(libraryContext(namespace), name, caller());
}

/** Pauses and requests for a run are stored in the schedule's key. */
function controlKey({ namespace, name }: Job): Uint8Array {
  return new TextEncoder().encode(namespace + jobScheduleKey(name));
}

/** Omits the namespace if it is that of the user's team, which `leasectl` adds by itself. */
export function jobCommand(command: string, { namespace, name }: Job, flags: Flags = {}): string {
  return leasectl(command, { namespace: commandName(namespace) === '' ? undefined : namespace, name }, flags);
}

/** Words the error of `perform`, with its times in the page's zone. */
export function describeRefusal(error: unknown): string {
  if (isDenial(error)) return 'Your user may not do this, because it may not write these keys. Nothing was changed.';
  const cause = formatError(error).replace(
    /^etcdserver: no leader$/,
    'the cluster has no leader; try again once it has',
  );
  // The library's advice to use `force` (`forceAdvice` in client/once/requested-time.ts) means a dialog option here.
  const text = capitalize(withLocalOccurrence(cause)).replace(/use force$/, 'select the option above');
  const isInDoubt = error instanceof LeaseError && error.code === 'unavailable' && error.mayHaveApplied;
  return `${text}.${isInDoubt ? ' It is not known whether the action has taken effect.' : ''}`;
}
